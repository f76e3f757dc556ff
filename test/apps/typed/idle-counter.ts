/** A machine without events, which sets a timer only when it is told to. */
import { defineMachine } from 'scriptorium/machine';

export default defineMachine({
  name: 'counter',
  state: () => ({ count: 0 }),
  commands: (command) => ({
    add: command((state) => ++state.count),
    addSoon: command((_state, _input, { after }) => void after(1, 'add')),
  }),
  queries: (query) => ({ count: query(({ count }) => count) }),
});
