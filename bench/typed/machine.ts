/** The typed state machine that `npm run bench -- typed` measures. */
import { defineMachine } from 'scriptorium/machine';
import { z } from 'zod';

const DAY_MILLIS = 86_400_000;

const initialState = () => ({
  total: 0,
  map: new Map<string, { visits: number }>(),
  object: {} as Record<string, number>,
  set: new Set<string>(),
  queue: [] as { visits: number }[],
  shops: [{ stock: new Map<string, number>() }],
});

type Put = (state: ReturnType<typeof initialState>, key: string) => unknown;

/** For each shape of state, `add` adds an entry and `change` changes an entry without altering the size. */
export const SHAPES = {
  'Map, entry changed': {
    add: (state, key) => state.map.set(key, { visits: 0 }),
    change: (state, key) => state.map.get(key)!.visits++,
  },
  'Map, entry replaced': {
    add: (state, key) => state.map.set(key, { visits: 0 }),
    change: (state, key) => state.map.set(key, { visits: ++state.total }),
  },
  object: { add: (state, key) => (state.object[key] = 0), change: (state, key) => state.object[key]!++ },
  'Set, delete and add': {
    add: (state, key) => state.set.add(key),
    change: (state, key) => state.set.delete(key) && state.set.add(key),
  },
  'array, push and shift': {
    add: (state) => state.queue.push({ visits: 0 }),
    change: (state) => state.queue.push({ visits: 1 }) && state.queue.shift(),
  },
  'nested Map': {
    add: (state, key) => state.shops[0]!.stock.set(key, 0),
    change: (state, key) => state.shops[0]!.stock.set(key, ++state.total),
  },
} satisfies Record<string, { add: Put; change: Put }>;

export type Shape = keyof typeof SHAPES;
export const keyOf = (position: number): string => `key-${position}`;

const shape = z.enum(Object.keys(SHAPES) as Shape[]);

export default defineMachine({
  name: 'bench',
  state: initialState,
  commands: (command) => ({
    add: command(z.number(), (state, amount) => (state.total += amount)),
    fill: command(z.object({ shape, from: z.number(), count: z.number() }), (state, { shape, from, count }) => {
      for (let position = from; position < from + count; position++) SHAPES[shape].add(state, keyOf(position));
    }),
    change: command(
      z.object({ shape, key: z.string() }),
      (state, { shape, key }) => void SHAPES[shape].change(state, key),
    ),
    setTimers: command(z.number(), (_state, count, context) => {
      for (let done = 0; done < count; done++) context.after(DAY_MILLIS + done, 'add', 1);
    }),
  }),
  queries: (query) => ({ total: query((state) => state.total) }),
});
