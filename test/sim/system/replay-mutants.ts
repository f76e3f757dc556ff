/** Each rule that guards a replay is left out once. */
import type { SystemMutant } from './mutants.ts';

export const REPLAY_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'a replay is not compared with the checkpoints',
    scenario: 'divergedReplay',
    caughtBy: 'silent-divergence',
    seed: 1,
    patches: [
      { file: 'node/worker/replay/replay-guard.js', find: 'differenceOf(logged, this.marked)', replace: 'null' },
    ],
  },
  {
    name: 'a skipped checkpoint leaves the later ones in force',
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
    patches: [{ file: 'node/worker/replay/replay-guard.js', find: 'thread.restoredNodeMajor', replace: '0' }],
  },
  {
    name: 'the last worker of a version leaves no snapshot',
    scenario: 'divergedReplay',
    caughtBy: 'state-not-rebuilt',
    seed: 1,
    patches: [{ file: 'node/worker/replay/checkpointer.js', find: 'this.#options.takeSnapshot()', replace: 'null' }],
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
    patches: [{ file: 'node/worker/replay/checkpointer.js', find: 'witness !== null', replace: 'false' }],
  },
  {
    name: 'a leader answers commands after its last snapshot',
    scenario: 'nodeUpgrade',
    caughtBy: 'answer-not-rebuilt',
    seed: 1,
    patches: [{ file: 'node/worker/replay/checkpointer.js', find: 'this.#holds > 0', replace: 'false' }],
  },
  {
    name: 'a checkpoint leads to another',
    scenario: 'nodeUpgrade',
    caughtBy: 'idle-log-grows',
    seed: 1,
    patches: [
      {
        file: 'node/worker/replay/checkpointer.js',
        find: 'this.#guard.changedAt > this.#guard.verifiedThrough',
        replace: 'true',
      },
    ],
  },
];
