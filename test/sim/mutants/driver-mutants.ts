/** Bugs in the drivers, which carry out what the machines decide, and answer the callers. */
import type { Mutant } from './mutant.ts';

export const DRIVER_MUTANTS: readonly Mutant[] = [
  {
    name: 'a write counts as durable when the one before it is',
    rule: 'R3',
    caughtBy: 'acknowledged-before-durable',
    patches: [{ file: 'node/scribe/driver.js', find: '.ticket <= ticket)', replace: '.ticket <= ticket + 1)' }],
  },
  {
    name: 'records reach the disk in another order than the machine made them in',
    rule: 'R3',
    caughtBy: 'log-matching',
    patches: [
      {
        file: 'node/scribe/driver.js',
        find: 'this.#space.write(persists);',
        replace: 'this.#space.write(persists.toReversed());',
      },
    ],
  },
  {
    name: 'a proposal that was answered is answered again when the worker stops',
    rule: 'C12',
    caughtBy: 'settled-twice',
    patches: [{ file: 'node/worker/proposals/proposals.js', find: 'this.#committed.shift();', replace: '' }],
  },
  {
    name: 'all proposals of a batch are told the index of the first',
    rule: 'C12',
    caughtBy: 'acknowledged-lost',
    patches: [{ file: 'node/worker/proposals/proposals.js', find: 'firstIndex += proposal.count;', replace: '' }],
  },
  {
    name: 'a proposal that may still be committed is called not executed',
    rule: 'C12',
    caughtBy: 'refused-executed',
    patches: [
      { file: 'node/worker/proposals/proposals.js', find: '&& entry.batch.term >= batch.term', replace: '&& false' },
    ],
  },
  {
    name: 'a read is answered before the state machine has applied what the read must see',
    rule: 'R19',
    caughtBy: 'stale-read',
    patches: [
      { file: 'node/worker/apply/applier.js', find: '(query.index <= this.#applied && ready', replace: '(ready' },
    ],
  },
];
