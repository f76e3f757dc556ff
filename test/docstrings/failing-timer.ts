/** A state machine whose timer always throws, for the examples of `failedTimers`. */
import { defineMachine } from 'scriptorium/machine';
import { z } from 'zod';

export default defineMachine({
  name: 'failing-timer',
  state: () => ({}),
  timers: (command) => ({
    ring: command(z.null(), () => {
      throw new Error('the bell is broken');
    }),
  }),
  commands: (command) => ({
    set: command(z.null(), (_state, _input, context) => void context.after(1000, 'ring', null)),
  }),
  queries: () => ({}),
});
