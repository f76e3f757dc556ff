/**
 * A typed state machine with timers. The loader uses it in place of a module, with the thread's own copy of the code.
 */
import { z } from 'zod';
import type { Process } from './process.ts';

/** The value for a worker's `machine` option. */
export const ALARMS = { name: 'alarms', version: 1, module: new URL('file:///simulated/alarms.js') };

export const alarmsIn = (thread: Process) =>
  thread.load('machine.js').defineMachine({
    name: ALARMS.name,
    state: () => ({ rung: 0, isJammed: true }),
    events: { chimes: 'bytes' },
    timers: (command) => ({
      ring: command((state) => state.rung++),
      chime: command(z.string(), ({ isJammed }, id, { emit }) => {
        emit('chimes', Buffer.from(id));
        if (isJammed) throw new Error('jammed');
      }),
    }),
    commands: (command) => ({
      set: command((_state, _input, context) => context.after(5000, 'ring')),
      jam: command((_state, _input, { after }) => {
        for (const id of 'abcd') after(0, 'chime', id, { id });
      }),
      unjam: command((state, _input, { cancel }) => {
        state.isJammed = false;
        cancel('a');
      }),
      count: command(({ rung }) => rung),
    }),
    queries: (query) => ({ rung: query(({ rung }) => rung) }),
  });
