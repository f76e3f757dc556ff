/**
 * A state machine with two awkward timers. `step` reschedules itself without delay a given number of times, and
 * `stumble` throws until `step` has run.
 */
import { defineMachine } from 'scriptorium/machine';
import * as v from 'valibot';

export default defineMachine({
  name: 'restless',
  state: () => ({ steps: 0 }),
  commands: (command) => ({
    hurry: command((_state, _input, context) => context.after(10, 'stumble')),
    stumble: command(({ steps }) => {
      if (steps === 0) throw new Error('too early');
    }),
    step: command(v.number(), (state, left, context) => {
      state.steps++;
      if (left > 0) context.after(0, 'step', left - 1);
    }),
  }),
  queries: (query) => ({ steps: query((state) => state.steps) }),
});
