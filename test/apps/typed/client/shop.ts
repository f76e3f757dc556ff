/** The state machine that the tests of the typed client call. */

import { defineMachine, Refusal } from 'scriptorium/machine';
import * as z from 'zod';

export const shop = (label: string) =>
  defineMachine({
    name: 'shop',
    state: () => ({ count: 0, notes: [] as string[], seats: new Map<string, string>() }),
    events: { held: z.string() },
    commands: (command) => ({
      tick: command((state) => ++state.count),
      note: command(z.string(), (state, note) => state.notes.push(note)),
      hold: command(z.object({ seat: z.string(), user: z.string() }), (state, { seat, user }, context) => {
        if (state.seats.has(seat)) throw new Refusal('FULL', { by: state.seats.get(seat) });
        state.seats.set(seat, user);
        context.emit('held', seat);
        return { at: new Date(context.now) };
      }),
      large: command(z.number(), (_state, bytes) => new Uint8Array(bytes)),
      failLater: command((_state, _input, context) => context.after(0, 'fail')),
      fail: command((state): void => {
        state.count++;
        throw new Error('a bug');
      }),
    }),
    queries: (query) => ({
      count: query((state) => state.count),
      notes: query((state) => state.notes),
      label: query(() => label),
      holder: query(z.string(), (state, seat) => state.seats.get(seat)),
      kinds: query(() => ({
        names: new Map([['a', 1n]]),
        pairs: new Map([[1, new Set(['x'])]]),
        at: new Date(0),
        bytes: Uint8Array.of(104, 105),
      })),
    }),
  });

export default shop('first');
