/** Bugs of scribes that drop their logs, and of workers that start from snapshots (R24, R25, P37, S49). */

import { seedsOf } from '../run.ts';
import type { Mutant } from './mutant.ts';

const run = seedsOf('snapshots');

export const SNAPSHOT_MUTANTS: readonly Mutant[] = [
  {
    name: 'a scribe keeps entries of its own under a snapshot that contradicts them',
    rule: 'R24',
    caughtBy: 'snapshot-of-another-log',
    run,
    patches: [
      {
        file: 'core/scribe/log.js',
        find: 'if (against !== null)',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'a scribe that took a snapshot still obeys the leader of an earlier term',
    rule: 'R24',
    caughtBy: 'halted-without-loss',
    run,
    patches: [
      {
        file: 'core/scribe/core.js',
        find: 'if (id.term > this.#hardState.current.term)',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'a worker waits for ever for entries that every scribe has dropped',
    rule: 'R25',
    caughtBy: 'not-converged-after-heal',
    run,
    patches: [
      {
        file: 'core/worker/state.js',
        find: 'if (start.index > this.#commit && !this.log.terms.holds(start))',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'a scribe forgets who its members are with the entry that said so',
    rule: 'R24',
    caughtBy: 'no-leader-after-heal',
    run,
    patches: [
      {
        file: 'core/scribe/log.js',
        find: 'this.#configurations = [configuration, ...',
        replace: 'this.#configurations = [...',
      },
    ],
  },
];
