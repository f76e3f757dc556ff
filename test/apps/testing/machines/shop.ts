/** Builds the releases of a correct state machine with timers and events. */
import { defineMachine, Refusal } from 'scriptorium/machine';
import * as z from 'zod';

const Seat = z.object({ seat: z.string().regex(/^[A-Z]\d+$/) });

export const shop = (version: number, migrations = {}) =>
  defineMachine({
    name: 'shop',
    version,
    migrations,
    state: () => ({ held: new Map<string, number>() }),
    timers: (command) => ({
      expire: command(Seat, (state, { seat }) => void state.held.delete(seat)),
    }),
    commands: (command) => ({
      hold: command(Seat.extend({ millis: z.int().positive() }), (state, { seat, millis }, context) => {
        if (state.held.has(seat)) throw new Refusal('TAKEN', { seat });
        state.held.set(seat, Math.random());
        context.after(millis, 'expire', { seat }, { id: seat });
        context.emit('holds', { seat });
        return Date.now() + millis;
      }),
    }),
    queries: (query) => ({
      held: query((state) => [...state.held.keys()]),
      version: query(() => version),
    }),
  });
