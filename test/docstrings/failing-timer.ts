/** A state machine whose timer always throws, for the examples of `failedTimers`. */
import { defineMachine } from 'scriptorium/machine';
import * as v from 'valibot';

export default defineMachine({
  name: 'failing-timer',
  state: () => ({}),
  timers: (command) => ({
    ring: command(v.null(), () => {
      throw new Error('the bell is broken');
    }),
  }),
  commands: (command) => ({
    set: command(v.null(), (_state, _input, context) => void context.after(1000, 'ring', null)),
  }),
  queries: () => ({}),
});
