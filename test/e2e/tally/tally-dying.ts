/** Code that accepts the state, but exits on every command. */
import { createTally } from './tally.ts';

export default () => ({
  ...createTally(4),
  apply(): never {
    process.exit(7);
  },
});
