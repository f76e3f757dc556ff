/** The state machine of the smallest service: one number. server.ts serves it. */
import { defineMachine } from 'scriptorium/machine';

export default defineMachine({
  name: 'counter',
  state: () => ({ count: 0 }),
  commands: (command) => ({
    add: command((state) => ++state.count),
  }),
  queries: (query) => ({
    count: query((state) => state.count),
  }),
});
