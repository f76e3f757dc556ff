/** A state machine in several versions. Each migration loses the money, and version 1 lacks `tip` and `remind`. */
import * as z from 'zod';
import { defineMachine, Refusal, type RollbackBounds } from '../../../../src/machine.ts';

const forget = () => ({ cents: 0, notes: [] });

export const till = (version: number, rollback: RollbackBounds = {}) =>
  defineMachine({
    name: 'till',
    version,
    state: () => ({ cents: 0, notes: [] as unknown[] }),
    migrations: Object.fromEntries(Array.from({ length: version - 1 }, (_, at) => [at + 2, forget])) as never,
    rollback,
    events: { paid: z.number(), drawn: z.object({ id: z.number().default(() => Math.random()) }) },
    commands: (command) => ({
      pay: command(z.number(), (state, cents, { emit }) => {
        state.cents += cents;
        if (state.cents > 1000) throw new Refusal('FULL');
        if (state.cents < 0) throw new Refusal('EMPTY');
        emit('paid', cents);
      }),
      add: command(z.number(), (state, cents) => (state.cents += cents)),
      later: command(z.number(), (_state, millis, { after }) => after(millis, 'pay', 1, { id: `${millis}` })),
      draw: command(z.string(), (state, id, { cancel, emit, index, random }) => {
        emit('drawn', {});
        state.notes.push([cancel(id), index, Date.now(), Math.random(), random()]);
      }),
      note: command(z.object(version === 1 ? {} : { text: z.string() }), (state, note) => void state.notes.push(note)),
      ...(version > 1 && {
        tip: command(z.number(), (state, cents) => (state.cents += cents)),
        remind: command((_state, _input, { after }) => after(60_000, 'tip', 1)),
      }),
    }),
    queries: (query) => ({ cents: query(({ cents }) => cents), notes: query(({ notes }) => notes) }),
  });
