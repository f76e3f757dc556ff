/** Tests that a handler leaves no trace that outlives it or depends on the host, however the handler ends. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers';
import { setTimeout as sleep } from 'node:timers/promises';
import { decodeOutcomes, encodeCalls, TYPED_COMMAND } from '../../../../src/apps/typed/format/calls.ts';
import { decodeValue, encodeValue } from '../../../../src/apps/typed/values/index.ts';
import { type CommandContext, defineMachine } from '../../../../src/machine.ts';
import { Running } from './running.ts';

const state = () => ({
  map: new Map<number, unknown>([[-1, 0]]),
  list: [0],
  /** This Map has pages and an index, and its objects are records. */
  large: new Map(Array.from({ length: 300 }, (_, index) => [index, { count: 0 }])),
});
type Work = (given: ReturnType<typeof state>, context: CommandContext) => unknown;

const doing = (work: Work): Running =>
  new Running(
    defineMachine({
      name: 'doing',
      state,
      commands: (command) => ({
        run: command((state, _, context) => work(state, context)),
        later: command((_state, _, { after }) => after(1, 'run', undefined, { id: 'kept' })),
        draw: command(() => Math.random()),
      }),
      queries: (query) => ({ size: query(({ map }) => map.size) }),
    }),
  );

const all = ({ machine }: Running) => [machine.digest?.(), Buffer.concat([...(machine.snapshot?.() ?? [])])];

/** Calls `work` with `words` extra arguments on the stack, which moves the point at which the stack overflows. */
const deeperBy = (words: number, work: () => unknown): unknown => Reflect.apply(work, null, new Array(words).fill(0));

const STEPS: Record<string, (depth: number, ...given: Parameters<Work>) => unknown> = {
  'adds entries': (depth, { map }) => map.set(depth, depth),
  'deletes entries': (_, { map }) => map.delete(-1) && map.set(-1, 0),
  'changes a large Map': (depth, { large }) =>
    ++large.get(depth % 300)!.count && large.delete(7) && large.set(7, { count: 0 }),
  'shifts items': (depth, { list }) => list.push(depth) && list.shift(),
  'replaces a timer': (_, __, { after }) => after(5, 'draw', undefined, { id: 'kept' }),
};
for (const [what, step] of Object.entries(STEPS))
  test(`a command that ${what} until the stack overflows changes nothing`, () => {
    let words = 0;
    const running = doing((state, context) => {
      const recurse = (depth: number): number => {
        step(depth, state, context);
        return recurse(depth + 1) + 1;
      };
      return deeperBy(words, () => recurse(0));
    });
    running.call('later');
    const before = all(running);
    // Most of the stack is used up beforehand, which keeps the recursion short.
    for (words = 110_000; words < 110_040; words++) {
      assert.match(String(running.call('run')[1]), /Maximum call stack/);
      assert.deepEqual(all(running), before);
    }
  });

test('the random numbers of a call do not depend on how many a failed call has drawn', () => {
  const drawnAfter = (draws: number): unknown[] => {
    const running = doing(() => {
      throw new Error(Array.from({ length: draws }, Math.random).join());
    });
    const calls = ['run', 'draw', 'run', 'draw'].map((name) => ({ name, key: '', input: encodeValue(undefined) }));
    const outcomes = decodeOutcomes(running.apply(encodeCalls(TYPED_COMMAND.calls, calls))!, calls.length);
    const values = outcomes.map(({ value }) => decodeValue(value));
    assert.equal(new Set(values).size, calls.length);
    return [values[1], values[3]];
  };
  assert.deepEqual(drawnAfter(1), drawnAfter(7));
});

test('a timer takes effect whatever it returns', () => {
  const running = doing(({ map }) => map.set(0, new Uint8Array(2 * 1024 * 1024)));
  running.call('later');
  running.nowMillis++;
  running.apply(Uint8Array.of(TYPED_COMMAND.fire));
  assert.deepEqual(running.query('size'), ['returned', 2]);
});

test('a handler cannot schedule asynchronous work', () => {
  const escapes: Work[] = [
    ({ map }) => void setImmediate(() => map.clear()),
    ({ map }) => void sleep(1).then(() => map.clear()),
    () => void fetch('http://127.0.0.1:1'),
  ];
  for (const work of escapes) {
    const [status, message] = doing(work).call('run');
    assert.equal(status, 'failed');
    assert.match(String(message), /is not available in a command; .* \(traces\.test\.[jt]s:\d+\)$/);
  }
});
