/** Bugs of workers that swap their state machines, or stop before an entry that ends them (M07, R33). */
import { runMissingCode } from '../missing-code.ts';
import { seedsOf } from '../run.ts';
import type { Mutant } from './mutant.ts';

const run = seedsOf('swaps');

export const SWAP_MUTANTS: readonly Mutant[] = [
  {
    name: 'entries after the order to swap are applied together with those before it',
    rule: 'M07',
    caughtBy: 'answer-of-other-code',
    run,
    patches: [
      {
        file: 'node/worker/apply/applier.js',
        find: 'if (batches.length > 0 && batch.swap !== undefined)',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'a state machine that has stopped is not built anew when the entry is skipped',
    rule: 'R33',
    caughtBy: 'stopped-with-code',
    run,
    patches: [{ file: 'node/worker/apply/orders.js', find: '|| !hasMet', replace: '|| hasMet' }],
  },
  {
    name: 'what follows an entry is applied once it is skipped, by a state machine that has stopped before it',
    rule: 'R33',
    caughtBy: 'apply-order',
    run,
    patches: [{ file: 'node/worker/apply/applier.js', find: 'batch.firstIndex !== this.#taken + 1 ||', replace: '' }],
  },
  {
    name: 'a worker that has stopped takes over from another one that has stopped',
    rule: 'R33',
    caughtBy: 'served-by-nobody',
    run: runMissingCode,
    patches: [
      {
        file: 'node/worker/driver.js',
        find: 'if (isOffer && !this.isServing)',
        replace: 'if (false)',
      },
    ],
  },
];
