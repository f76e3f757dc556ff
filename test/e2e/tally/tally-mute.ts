/** Code that accepts the state, but throws when it is asked for a snapshot. */
import { createTally } from './tally.ts';

export default () => ({
  ...createTally(5),
  snapshot(): never {
    throw new Error('I keep it');
  },
});
