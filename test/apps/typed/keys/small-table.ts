/** A machine whose table of idempotency keys is quickly full. The window of `sell` is long, and that of `browse` short. */
import { defineMachine } from 'scriptorium/machine';

export default defineMachine({
  name: 'shop',
  state: () => ({ calls: 0 }),
  idempotency: { maxKeys: 900, windowMillis: 3_600_000, commands: { browse: { windowMillis: 1 } } },
  commands: (command) => ({ sell: command((state) => ++state.calls), browse: command((state) => ++state.calls) }),
});
