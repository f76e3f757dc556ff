/** A typed state machine with one timer. It stands in for a module, and runs on its thread's copy of the code. */
import type { Process } from './process.ts';

/** As an option of a worker. */
export const ALARMS = { name: 'alarms', version: 1, module: new URL('file:///simulated/alarms.js') };

export const alarmsIn = (thread: Process) =>
  thread.load('machine.js').defineMachine({
    name: ALARMS.name,
    state: () => ({ rung: 0 }),
    timers: (command) => ({ ring: command((state) => state.rung++) }),
    commands: (command) => ({
      set: command((_state, _input, context) => context.after(5000, 'ring')),
      count: command(({ rung }) => rung),
    }),
    queries: (query) => ({ rung: query(({ rung }) => rung) }),
  });
