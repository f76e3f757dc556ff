/** The state machine of bench/tracing.ts: the cheapest possible command, with and without a log line. */
import { defineMachine } from 'scriptorium/machine';

export default defineMachine({
  name: 'logging',
  state: () => ({ count: 0 }),
  commands: (command) => ({
    add: command((state) => ++state.count),
    addAndLog: command((state, _input, { log }) => {
      log.info({ count: state.count }, 'adding');
      return ++state.count;
    }),
  }),
});
