/** Mutants that each remove one of the safeguards against a replay that computes different results. */
import type { SystemMutant } from './mutants.ts';

export const REPLAY_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'a replay is not compared with the state hashes',
    scenario: 'divergedReplay',
    caughtBy: 'silent-divergence',
    seed: 1,
    patches: [{ file: 'node/worker/replay/replay-guard.js', find: 'difference === null', replace: 'true' }],
  },
  {
    name: 'a skipped state hash leaves the later ones in force',
    scenario: 'divergedReplay',
    caughtBy: 'no-progress-after-faults',
    seed: 1,
    patches: [
      {
        file: 'node/worker/apply/poison-entries.js',
        find: 'skipped <= index && index < order',
        replace: 'skipped === index',
      },
    ],
  },
  {
    name: 'a snapshot forgets which version has answered',
    scenario: 'divergedReplay',
    caughtBy: 'silent-divergence',
    seed: 1,
    patches: [{ file: 'node/worker/replay/replay-guard.js', find: 'thread?.restoredNodeMajor', replace: 'undefined' }],
  },
  {
    name: 'the last worker of a version leaves no snapshot',
    scenario: 'divergedReplay',
    caughtBy: 'state-not-rebuilt',
    seed: 1,
    patches: [
      { file: 'node/worker/replay/state-hash-writer.js', find: 'this.#options.takeSnapshot()', replace: 'null' },
    ],
  },
  {
    name: 'a worker of another version asks for no snapshot',
    scenario: 'nodeUpgrade',
    caughtBy: 'replayed-on-other-version',
    seed: 1,
    patches: [
      { file: 'node/worker/snapshots/state-recovery.js', find: 'leaderLive && leader !== null', replace: 'false' },
    ],
  },
  {
    name: 'a new version leads although an old one knows the last answers',
    scenario: 'nodeUpgrade',
    caughtBy: 'answer-not-rebuilt',
    seed: 1,
    patches: [{ file: 'node/worker/replay/state-hash-writer.js', find: 'successor === undefined', replace: 'true' }],
  },
  {
    name: 'a leader answers commands after its last snapshot',
    scenario: 'nodeUpgrade',
    caughtBy: 'answer-not-rebuilt',
    seed: 9,
    patches: [{ file: 'node/worker/replay/state-hash-writer.js', find: 'this.#holds > 0', replace: 'false' }],
  },
  {
    name: 'a state hash leads to another',
    scenario: 'nodeUpgrade',
    caughtBy: 'idle-log-grows',
    seed: 1,
    patches: [
      {
        file: 'node/worker/replay/state-hash-writer.js',
        find: 'this.#guard.changedAt > this.#guard.verifiedThrough',
        replace: 'true',
      },
    ],
  },
  {
    name: 'a new leader gives its unchecked state to a worker of the old version',
    scenario: 'uncheckedTail',
    caughtBy: 'answer-not-rebuilt',
    seed: 1,
    patches: [
      {
        file: 'node/worker/replay/node-version.js',
        find: 'leader.status.answeringNodeMajor === NODE_MAJOR',
        replace: 'false',
      },
      { file: 'node/worker/replay/replay-guard.js', find: '!this.isUnconfirmed', replace: 'true' },
      { file: 'node/worker/snapshots/snapshots.js', find: 'this.#guard.isUnconfirmed', replace: 'false' },
    ],
  },
  {
    name: 'only a snapshot that covers the state hash ends a halt',
    scenario: 'uncheckedTail',
    caughtBy: 'state-not-rebuilt',
    seed: 1,
    patches: [{ file: 'node/worker/apply/poison-entries.js', find: 'this.#divergedFrom < index', replace: 'false' }],
  },
  {
    name: 'the lead moves to another version in the preferred zone',
    scenario: 'hiddenDifference',
    caughtBy: 'replayed-on-other-version',
    seed: 1,
    patches: [
      { file: 'node/worker/placement/leader-watch.js', find: 'computesAlike(worker.host, status)', replace: 'true' },
      { file: 'node/worker/replay/state-hash-writer.js', find: '.includes(to)', replace: '' },
    ],
  },
  {
    name: 'equal results are taken for equal states',
    scenario: 'hiddenDifference',
    caughtBy: 'silent-divergence',
    seed: 1,
    patches: [{ file: 'node/worker/replay/replay-guard.js', find: 'logged.digest !== null', replace: 'true' }],
  },
  {
    name: 'a new version prefers its replay to a snapshot',
    scenario: 'hiddenDifference',
    caughtBy: 'silent-divergence',
    seed: 1,
    patches: [{ file: 'node/worker/replay/state-hash-writer.js', find: 'index > 0 && stillLeads()', replace: 'false' }],
  },
  {
    name: 'the archive is flushed before the last state hash',
    scenario: 'restoredReplay',
    caughtBy: 'silent-divergence',
    seed: 1,
    patches: [
      {
        file: 'node/worker/background-jobs.js',
        find: 'this.stateHashWriter?.logStateHashNow()',
        replace: 'Promise.resolve()',
      },
    ],
  },
  {
    name: 'code that stands in must have every earlier digest',
    scenario: 'replayedCodeUpgrade',
    caughtBy: 'no-progress-after-faults',
    seed: 1,
    patches: [{ file: 'node/worker/replay/replay-guard.js', find: 'logged.index < index', replace: 'false' }],
  },
];
