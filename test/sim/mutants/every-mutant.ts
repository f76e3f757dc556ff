/** The list of all mutants of the cores and their drivers. The simulator must catch every one. */

import { seedsOf } from '../run.ts';
import { runDeposedReader, type Variant } from '../scenarios/deposed-reader.ts';
import { PAUSE_MUTANTS } from '../scenarios/pauses.ts';
import { RESTORED_MUTANTS } from '../scenarios/restored.ts';
import { MOVE_MUTANTS } from './members-mutants.ts';
import type { Mutant } from './mutant.ts';
import { MUTANTS } from './mutants.ts';
import type { Patch } from './patched-core.ts';
import { ROT_MUTANTS } from './rot-mutants.ts';

/** Bugs in catching up from scribes. Ordinary seeds find them, because half of the seeds have tiny windows. */
const CATCH_UP_MUTANTS: readonly Mutant[] = [
  {
    name: 'a donor serves without looking whether it holds what the reader reads towards',
    rule: 'R16',
    caughtBy: 'read-not-vouched-for',
    patches: [
      { file: 'core/scribe/donor.js', find: 'read.asOf !== null && !this.#holdsDurably(read.asOf)', replace: 'false' },
    ],
  },
  {
    name: 'a leader names to learners what is not committed',
    rule: 'R17',
    caughtBy: 'commit-not-chosen',
    patches: [
      { file: 'core/worker/followers.js', find: 'if (commit > 0)', replace: 'if (true)' },
      { file: 'core/worker/followers.js', find: 'log.terms.idAt(commit)', replace: 'log.tail' },
    ],
  },
  {
    name: "a scribe's hint counts before its log is known to be the reader's",
    rule: 'R17',
    caughtBy: 'applied-not-chosen',
    patches: [
      {
        file: 'core/worker/catch-up.js',
        find: 'if (piece === undefined)',
        replace: 'this.#state.advanceCommitWith(reply.commit);\n        if (piece === undefined)',
      },
    ],
  },
];

/** Bugs in the drivers, which carry out the effects of the cores and answer the callers. */
const DRIVER_MUTANTS: readonly Mutant[] = [
  {
    name: 'a write counts as durable when the one before it is',
    rule: 'R3',
    caughtBy: 'acknowledged-before-durable',
    patches: [
      {
        file: 'node/scribe/driver.js',
        find: '.writeSequence <= writeSequence)',
        replace: '.writeSequence <= writeSequence + 1)',
      },
    ],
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

const run = seedsOf('leases');

const leaseMutant = (rule: string, name: string, patch: Patch): Mutant => ({
  name,
  rule,
  caughtBy: 'stale-read',
  patches: [patch],
  run,
});

const sceneMutant = (rule: string, name: string, variant: Variant, patches: readonly Patch[]): Mutant => ({
  name,
  rule,
  caughtBy: 'stale-read',
  patches,
  run: (seed, cores) => runDeposedReader(seed, cores, variant),
});

/** Bugs in lease reads (R9, R10, R22), and a clock that drifts beyond its bound. Each must cause a stale read. */
const LEASE_MUTANTS: readonly Mutant[] = [
  leaseMutant('R22', 'a transfer does not revoke the lease', {
    file: 'core/worker/leadership.js',
    find: ' < this.#firstOfTerm || this.#transfer.wasOffered',
    replace: ' < this.#firstOfTerm',
  }),
  leaseMutant('P34', 'the clock of a leader is slower than the bound on drift allows', {
    file: 'core/worker/lease.js',
    find: '(leaseMillis * (1 - clockDrift)) / (1 + clockDrift)',
    replace: 'leaseMillis * 2',
  }),
  sceneMutant('R9', 'a closed connection ends a promise', 'connections-close', [
    {
      file: 'core/scribe/current-leader.js',
      find: 'this.#leader.linked = false;',
      replace: 'this.#leader.linked = false; this.#promise.end();',
    },
    {
      file: 'core/scribe/current-leader.js',
      find: 'get until() {',
      replace: 'end() { this.#until = Number.NEGATIVE_INFINITY; }\n    get until() {',
    },
  ]),
  sceneMutant('R10', 'no wait after a start', 'scribes-restart', [
    { file: 'core/scribe/current-leader.js', find: 'this.#until = now + presumedLeaseMillis;', replace: ';' },
  ]),
  sceneMutant('R22', 'a lease counts from when the answer came', 'answers-late', [
    {
      file: 'core/worker/followers.js',
      find: 'progress.promisedRound = Math.max(progress.promisedRound, reply.round);',
      replace: 'progress.promisedAt = now;',
    },
    {
      file: 'core/worker/followers.js',
      find: '?.promisedRound ?? 0',
      replace: '?.promisedAt ?? Number.NEGATIVE_INFINITY',
    },
    {
      file: 'core/worker/lease.js',
      find: 'return newest !== undefined && now < newest.sentAt + this.#spanMillis;',
      replace: 'return now < round + this.#spanMillis;',
    },
  ]),
];

/** Bugs that show only on a full disk (S27). */
const SPACE_MUTANTS: readonly Mutant[] = [
  {
    name: 'an append refused for want of space counts as durable',
    rule: 'S27',
    caughtBy: 'acknowledged-before-durable',
    patches: [
      {
        file: 'core/scribe/core.js',
        find: `    #onUnstored(from, message) {
        const leader = this.#acceptLeaderOf(from, message);
        if (leader !== null)
            this.#reply(leader);
    }`,
        replace: `    #onUnstored(from, message) {
        const leader = this.#acceptLeaderOf(from, message);
        if (leader === null) return;
        const last = message.batches.at(-1);
        const through = last === undefined ? message.prev : { index: lastIndex(last), term: last.term };
        this.#sendDurably(from, this.#appendReply(leader.identity.incarnation, through, null, leader.round));
    }`,
      },
    ],
  },
  {
    name: 'a scribe that was full once never asks its disk again',
    rule: 'S27',
    caughtBy: 'no-write-after-heal',
    patches: [
      {
        file: 'node/scribe/space-queue.js',
        find: 'if (this.#skipping && !mayUseHeadroom && (isAtQuota || this.#journal.stats().noSpace))',
        replace: 'if (this.#skipping)',
      },
    ],
  },
  {
    name: 'an append reaches the machine of a scribe whether it fits its disk or not',
    rule: 'S27',
    caughtBy: 'wrote-without-room',
    patches: [
      {
        file: 'node/scribe/space-queue.js',
        find: "return this.#admits(0, 0) ? 'unstored' : 'lost';",
        replace: "return 'whole';",
      },
    ],
  },
];

const runSnapshots = seedsOf('snapshots');

/** Bugs of scribes that drop their logs, and of workers that start from snapshots (R24, R25, P37, S49). */
const SNAPSHOT_MUTANTS: readonly Mutant[] = [
  {
    name: 'a scribe keeps entries of its own under a snapshot that contradicts them',
    rule: 'R24',
    caughtBy: 'snapshot-of-another-log',
    run: runSnapshots,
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
    run: runSnapshots,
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
    run: runSnapshots,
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
    run: runSnapshots,
    patches: [
      {
        file: 'core/scribe/log.js',
        find: 'this.#configurations = [configuration, ...',
        replace: 'this.#configurations = [...',
      },
    ],
  },
];

export const EVERY_MUTANT: readonly Mutant[] = [
  ...MUTANTS,
  ...CATCH_UP_MUTANTS,
  ...LEASE_MUTANTS,
  ...ROT_MUTANTS,
  ...SPACE_MUTANTS,
  ...SNAPSHOT_MUTANTS,
  ...PAUSE_MUTANTS,
  ...MOVE_MUTANTS,
  ...RESTORED_MUTANTS,
  ...DRIVER_MUTANTS,
];
