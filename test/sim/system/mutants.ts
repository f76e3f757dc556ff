/** The mutants of the whole-system simulation: bugs in the code around the log, at least one for each guarantee. */

import type { Patch } from '../mutants/patched-core.ts';
import { BODY_MUTANTS } from './body-scenario.ts';
import { BURST_MUTANTS } from './burst-scenario.ts';
import { CATCH_UP_MUTANTS } from './catch-up-scenarios.ts';
import { CHUNK_MUTANTS } from './chunk-scenarios.ts';
import { CLOCK_MUTANTS } from './clock-scenarios.ts';
import { CONTRACT_MUTANTS } from './contract-scenario.ts';
import { EPOCH_MUTANTS } from './epoch-scenarios.ts';
import { FLEET_MUTANTS } from './fleet-mutants.ts';
import { FROZEN_MUTANTS } from './frozen-scenario.ts';
import { GATHERING_MUTANTS } from './gathering-scenario.ts';
import { HISTORY_MUTANTS } from './history-scenarios.ts';
import { HOLD_MUTANTS } from './hold-scenarios.ts';
import { IDLE_MUTANTS } from './idle-scenario.ts';
import { NODE_MUTANTS } from './node-mutants.ts';
import { QUEUE_MUTANTS } from './queue-scenario.ts';
import { REPLAY_MUTANTS } from './replay-mutants.ts';
import { RESTART_MUTANTS } from './restart-scenarios.ts';
import { ROLLBACK_MUTANTS } from './rollback-scenario.ts';
import { ROLLOUT_MUTANTS } from './rollout-scenario.ts';
import type { ScenarioName } from './scenarios.ts';
import { SHARD_MUTANTS } from './shard-mutants.ts';
import { SMALL_STATE_MUTANTS } from './small-state-scenario.ts';
import { START_MUTANTS } from './start-scenarios.ts';
import { TIMER_MUTANTS } from './timer-scenarios.ts';
import { TYPED_DEPLOY_MUTANTS } from './typed-deploy-scenario.ts';
import { ZONE_MUTANTS } from './zone-mutants.ts';

export interface SystemMutant {
  readonly name: string;
  readonly scenario: ScenarioName;
  /** The invariant that must catch the mutant. */
  readonly caughtBy: string;
  /** A seed that has caught the mutant. It is tried first, but a change to the code may spoil it. */
  readonly seed: number;
  readonly patches: readonly Patch[];
}

export const SYSTEM_MUTANTS: readonly SystemMutant[] = [
  ...HISTORY_MUTANTS,
  ...ZONE_MUTANTS,
  ...SHARD_MUTANTS,
  ...NODE_MUTANTS,
  ...FLEET_MUTANTS,
  ...REPLAY_MUTANTS,
  ...EPOCH_MUTANTS,
  ...QUEUE_MUTANTS,
  ...BURST_MUTANTS,
  ...BODY_MUTANTS,
  ...TIMER_MUTANTS,
  ...ROLLBACK_MUTANTS,
  ...TYPED_DEPLOY_MUTANTS,
  ...START_MUTANTS,
  ...HOLD_MUTANTS,
  ...GATHERING_MUTANTS,
  ...IDLE_MUTANTS,
  ...CONTRACT_MUTANTS,
  ...FROZEN_MUTANTS,
  ...SMALL_STATE_MUTANTS,
  ...ROLLOUT_MUTANTS,
  ...RESTART_MUTANTS,
  ...CATCH_UP_MUTANTS,
  ...CLOCK_MUTANTS,
  ...CHUNK_MUTANTS,
  {
    name: 'a worker replays the log with its own code, whichever the log names',
    scenario: 'deploys',
    caughtBy: 'answer-not-rebuilt',
    seed: 6,
    patches: [{ file: 'node/machine/host.js', find: 'if (!isSameCode(this.#loaded, code))', replace: 'if (false)' }],
  },
  {
    name: 'entries after a code upgrade are applied together with those before it',
    scenario: 'deploys',
    caughtBy: 'answer-not-rebuilt',
    seed: 5,
    patches: [
      {
        file: 'node/worker/apply/applier.js',
        find: 'if (batches.length > 0 && batch.codeUpgrade !== undefined)',
        replace: 'if (false)',
      },
    ],
  },
  {
    name: 'a state machine that has stopped is not built anew when the entry is skipped',
    scenario: 'poison',
    caughtBy: 'apply-order',
    seed: 1,
    patches: [{ file: 'node/worker/apply/admin-commands.js', find: '(poison.stuckAt ?? 0) >= index ||', replace: '' }],
  },
  {
    name: 'a worker that has stopped takes over from another one that has stopped',
    scenario: 'missingCode',
    caughtBy: 'served-by-nobody',
    seed: 3,
    patches: [{ file: 'node/worker/driver.js', find: 'if (isOffer && !this.isServing)', replace: 'if (false)' }],
  },
  {
    name: 'a deploy passes the state through a snapshot that was never verified',
    scenario: 'lossy',
    caughtBy: 'answer-not-rebuilt',
    seed: 1,
    patches: [{ file: 'node/worker/code/deploys.js', find: 'await verifyOldCode(this.#snapshots, to);', replace: '' }],
  },
  {
    name: 'a snapshot counts although its verification has failed',
    scenario: 'lossy',
    caughtBy: 'answer-not-rebuilt',
    seed: 1,
    patches: [{ file: 'node/worker/snapshots/take-snapshot.js', find: 'if (fault !== null)', replace: 'if (false)' }],
  },
  {
    name: 'a worker does not tell that its snapshots fail',
    scenario: 'lossy',
    caughtBy: 'healthy-while-snapshots-fail',
    seed: 1,
    patches: [{ file: 'node/worker/snapshots/snapshots.js', find: 'this.#failed = { error', replace: 'void { error' }],
  },
  {
    name: 'a scribe leaves damaged blocks as they are',
    scenario: 'rot',
    caughtBy: 'rot-never-repaired',
    seed: 10,
    patches: [{ file: 'node/scribe/blobs/repair.js', find: 'if (!labels.isWhole(object))', replace: 'if (false)' }],
  },
  {
    name: 'a scribe keeps no history behind a snapshot',
    scenario: 'feed',
    caughtBy: 'feed-has-gap',
    seed: 1,
    patches: [
      {
        file: 'node/scribe/retention/plan.js',
        find: 'return logBytes >= retention.bytes || ageMillis >= retention.millis;',
        replace: 'return true;',
      },
    ],
  },
  {
    name: 'the log for a snapshot is read from a scribe with a slow disk',
    scenario: 'straggler',
    caughtBy: 'log-unbounded',
    seed: 1,
    patches: [{ file: 'net/rpc/log-reader.js', find: 'Math.min(commitIndex, durableIndex)', replace: 'commitIndex' }],
  },
  {
    name: 'each step of a snapshot waits anew for a silent scribe',
    scenario: 'straggler',
    caughtBy: 'log-unbounded',
    seed: 1,
    patches: [{ file: 'net/rpc/peers.js', find: 'stragglers.has(address)', replace: 'false' }],
  },
  {
    name: 'an upload waits for every scribe',
    scenario: 'sick',
    caughtBy: 'log-unbounded',
    seed: 1,
    patches: [
      {
        file: 'net/rpc/blobs.js',
        find: 'PIECES_TO_WRITE).length < quorum',
        replace: 'PIECES_TO_WRITE).length < going().length',
      },
    ],
  },
  {
    name: 'the log takes the room of the snapshot that would free the disk',
    scenario: 'smallDisks',
    caughtBy: 'no-way-out',
    seed: 1,
    patches: [{ file: 'node/scribe/retention/log-start.js', find: 'this.#reserve(this.#disk());', replace: '' }],
  },
  {
    name: 'a client forgets which cluster has answered it',
    scenario: 'restore',
    caughtBy: 'another-history',
    seed: 1,
    patches: [{ file: 'net/rpc/connection.js', find: 'options.keepTo?.(welcome.clusterId);', replace: '' }],
  },
  {
    name: 'a restored cluster gives out indexes a second time',
    scenario: 'restore',
    caughtBy: 'another-history',
    seed: 1,
    patches: [
      {
        file: 'ops/operator/archive/restore.js',
        find: 'indexJump(millis, cluster.createdMillis)',
        replace: '1',
      },
    ],
  },
  {
    name: 'a recovery ends where the archive does',
    scenario: 'survivorAhead',
    caughtBy: 'record-lost',
    seed: 1,
    patches: [
      {
        file: 'ops/operator/offline/surviving-history.js',
        find: 'yield* this.#fromDisks(Number.POSITIVE_INFINITY);',
        replace: '',
      },
    ],
  },
  {
    name: 'a recovery takes only the data blobs that a disk has',
    scenario: 'survivorAhead',
    caughtBy: 'record-lost',
    seed: 1,
    patches: [
      {
        file: 'ops/operator/offline/surviving-history.js',
        find: '[...found.keys(), ...named]',
        replace: '[...found.keys()]',
      },
    ],
  },
  {
    name: 'a recovery takes no entries from the archive',
    scenario: 'survivorBehind',
    caughtBy: 'record-lost',
    seed: 1,
    patches: [
      { file: 'ops/operator/offline/surviving-history.js', find: 'this.archive?.segments() ?? []', replace: '[]' },
    ],
  },
  {
    name: 'an export leaves out the data blobs that only the archive has',
    scenario: 'coldExport',
    caughtBy: 'record-lost',
    seed: 1,
    patches: [{ file: 'ops/operator/control/snapshots.js', find: ', ...lost.map((id) => [id, null])', replace: '' }],
  },
  {
    name: 'a data blob is committed before a quorum has it',
    scenario: 'namedLogs',
    caughtBy: 'record-lost',
    seed: 12,
    patches: [
      {
        file: 'apps/logs/server/tiers/data-blob-builder.js',
        find: 'await this.#host.dataBlobs.write(dataBlob, contents, this.#compactions.length > 0, pace);',
        replace: 'this.#host.dataBlobs.write(dataBlob, contents, this.#compactions.length > 0, pace).catch(() => {});',
      },
    ],
  },
  {
    name: 'a scribe acknowledges a data blob without an fsync',
    scenario: 'namedLogs',
    caughtBy: 'record-lost',
    seed: 3,
    patches: [{ file: 'storage/blobs/new-file.js', find: 'await syncData(file);', replace: ';' }],
  },
  {
    name: 'nobody checks what is read with a read token',
    scenario: 'bulkLogs',
    caughtBy: 'record-changed',
    seed: 1,
    patches: [
      { file: 'wire/blob.js', find: 'Buffer.compare(summed(piece.data).sums, piece.sums) === 0', replace: 'true' },
    ],
  },
  {
    name: 'a segment with out-of-line values is not marked, so the journal reuses it',
    scenario: 'keptSegments',
    caughtBy: 'record-lost',
    seed: 1,
    patches: [
      {
        file: 'storage/blobs/kept-segments.js',
        find: "await (await making(path, open(path, 'a', 0o600))).close();",
        replace: '',
      },
    ],
  },
  {
    name: 'the log is dropped before the index of a kept segment is saved',
    scenario: 'keptSegments',
    caughtBy: 'record-lost',
    seed: 1,
    patches: [
      { file: 'node/scribe/blobs/bulk-scanner.js', find: 'await this.#options.files.kept.save();', replace: '' },
    ],
  },
  {
    name: 'a segment is deleted while a few out-of-line values in it live',
    scenario: 'keptSegments',
    caughtBy: 'record-lost',
    seed: 2,
    patches: [
      {
        file: 'storage/blobs/kept-segments.js',
        find: 'segment.runs.length > 0',
        replace: 'segment.runs.length > ((await this.#disk.measure(number)) > 0 ? 2 : 0)',
      },
    ],
  },
  {
    name: 'kept segments are never compacted',
    scenario: 'keptSegments',
    caughtBy: 'never-compacted',
    seed: 1,
    patches: [
      { file: 'storage/blobs/segment-victims.js', find: 'MAX_SPACE_FACTOR = 1.2', replace: 'MAX_SPACE_FACTOR = 100' },
    ],
  },
  {
    name: 'a scribe that has skipped log does not fetch its out-of-line values',
    scenario: 'keptSegments',
    caughtBy: 'record-lost',
    seed: 2,
    patches: [
      {
        file: 'node/scribe/blobs/repair.js',
        find: 'return copy === undefined ||',
        replace: 'return copy !== undefined &&',
      },
    ],
  },
  {
    name: 'the archived log waits for a data blob that the scribes have lost',
    scenario: 'unarchivedLoss',
    caughtBy: 'archive-stalls',
    seed: 1,
    patches: [{ file: 'ops/archive/service/prerequisites.js', find: 'if (isCorrupt(error) ||', replace: 'if (' }],
  },
  {
    name: 'an archive with a gap waits for a snapshot without lost data blobs',
    scenario: 'lossAndGap',
    caughtBy: 'archive-stalls',
    seed: 1,
    patches: [{ file: 'ops/archive/service/uploader.js', find: 'acceptsLoss ? await', replace: 'false ? await' }],
  },
  {
    name: 'a scribe drops log that is not archived',
    scenario: 'archive',
    caughtBy: 'hole-in-archive',
    seed: 3,
    patches: [{ file: 'node/scribe/retention/plan.js', find: 'if (index > awaited)', replace: 'if (false)' }],
  },
  {
    name: 'a scribe that has restarted takes everything for archived',
    scenario: 'archive',
    caughtBy: 'hole-in-archive',
    seed: 3,
    patches: [
      {
        file: 'node/scribe/retention/archive-mark.js',
        find: 'this.#report.index : 0',
        replace: 'this.#report.index : Infinity',
      },
    ],
  },
  {
    name: 'a scribe waits for the archive without a bound',
    scenario: 'archiveGaps',
    caughtBy: 'log-unbounded',
    seed: 2,
    patches: [
      {
        file: 'node/scribe/retention/plan.js',
        find: 'facts.unarchivedBytes > facts.maxUnarchivedBytes',
        replace: 'false',
      },
    ],
  },
  {
    name: 'a scribe deletes data blobs that are not archived',
    scenario: 'archivedDataBlobs',
    caughtBy: 'hole-in-archive',
    seed: 1,
    patches: [
      {
        file: 'node/scribe/blobs/data-blob-retention.js',
        find: 'catalog.index <= this.#options.archive.archived',
        replace: 'true',
      },
    ],
  },
  {
    name: 'the archiver takes only the data blobs that are live when it looks',
    scenario: 'archivedDataBlobs',
    caughtBy: 'not-archived',
    seed: 1,
    patches: [
      { file: 'ops/archive/service/prerequisites.js', find: '[...found, ...catalog.live', replace: '[...catalog.live' },
    ],
  },
  {
    name: 'a data blob leaves the scribes without being compared',
    scenario: 'tiering',
    caughtBy: 'copy-given-up',
    seed: 1,
    patches: [{ file: 'ops/archive/service/tiering.js', find: 'if (this.#copiesOf(id) === 0)', replace: 'if (true)' }],
  },
  {
    name: 'a data blob that was verified once may leave any scribe later',
    scenario: 'tiering',
    caughtBy: 'copy-given-up',
    seed: 1,
    patches: [
      { file: 'ops/archive/service/tiering.js', find: 'id <= through && verified.has(id)', replace: 'id <= through' },
    ],
  },
  {
    name: 'data blobs leave the scribes although a worker cannot read the store',
    scenario: 'tiering',
    caughtBy: 'copy-given-up',
    seed: 1,
    patches: [{ file: 'ops/archive/service/tiering.js', find: '!(await mayEvict())', replace: 'false' }],
  },
  {
    name: 'data blobs leave the scribes for a folder that only the leader sees',
    scenario: 'unsharedFolder',
    caughtBy: 'record-lost',
    seed: 1,
    patches: [{ file: 'ops/archive/service/access-check.js', find: 'marks.has(worker.incarnation)', replace: 'true' }],
  },
  {
    name: 'the leader checks the archive only against the workers that are connected now',
    scenario: 'unsharedFolder',
    caughtBy: 'record-lost',
    seed: 1,
    patches: [{ file: 'ops/archive/service/access-check.js', find: 'listed ?? []', replace: '[]' }],
  },
  {
    name: "data blobs leave the scribes for a folder that no other host than the lone worker's has seen",
    scenario: 'changingArchiveWorkers',
    caughtBy: 'record-lost',
    seed: 1,
    patches: [
      { file: 'ops/archive/service/access-check.js', find: 'if (!isFolder(setting) ||', replace: 'if (true ||' },
    ],
  },
  {
    name: 'data blobs leave for a store that lacks those that have left before',
    scenario: 'unmountedShare',
    caughtBy: 'copy-given-up',
    seed: 1,
    patches: [{ file: 'ops/archive/service/tiering.js', find: 'await this.#checkSameStore();', replace: '' }],
  },
  {
    name: "a copy of a cluster reads the original's data blobs as its own",
    scenario: 'foreignDataBlobs',
    caughtBy: 'record-changed',
    seed: 1,
    patches: [{ file: 'ops/archive/service/archiver.js', find: 'id <= coldThrough', replace: 'true' }],
  },
  {
    name: "a copy of a cluster exports the original's data blobs as its own",
    scenario: 'foreignDataBlobs',
    caughtBy: 'record-changed',
    seed: 1,
    patches: [{ file: 'ops/operator/archive/export.js', find: 'await isLockedBy', replace: 'true || isLockedBy' }],
  },
  {
    name: 'an export trusts the last scribe with a cold data blob to have its end',
    scenario: 'unmountedShare',
    caughtBy: 'record-lost',
    seed: 1,
    patches: [{ file: 'ops/operator/archive/export.js', find: 'scribes.length - quorum', replace: '0' }],
  },
  {
    name: 'a snapshot is archived without one of its data blobs',
    scenario: 'tiering',
    caughtBy: 'not-archived',
    seed: 1,
    patches: [{ file: 'ops/archive/service/maintenance.js', find: 'new Set(doubtful)', replace: '[]' }],
  },
  {
    name: 'a data blob counts as archived by its name',
    scenario: 'repairedDataBlobs',
    caughtBy: 'not-archived',
    seed: 1,
    patches: [{ file: 'ops/archive/service/prerequisites.js', find: 'this.#unread.has(id)', replace: 'false' }],
  },
  {
    name: 'a data blob that is damaged on all scribes stays so',
    scenario: 'repairedDataBlobs',
    caughtBy: 'never-repaired',
    seed: 1,
    patches: [{ file: 'ops/archive/service/tiering.js', find: 'await this.#bringBack();', replace: '' }],
  },
  {
    name: 'the loss of one new segment begins the archive anew',
    scenario: 'lostSegments',
    caughtBy: 'needless-gap',
    seed: 1,
    patches: [{ file: 'ops/archive/service/maintenance.js', find: 'if (name === null)', replace: 'if (true)' }],
  },
  {
    name: 'the scrubber reads only what is listed',
    scenario: 'repairedHistory',
    caughtBy: 'never-repaired',
    seed: 1,
    patches: [{ file: 'ops/archive/scrub/scrubber.js', find: 'await this.#hole(piece, effort);', replace: '' }],
  },
  {
    name: 'the loss of the oldest objects is taken for retention',
    scenario: 'repairedHistory',
    caughtBy: 'never-repaired',
    seed: 1,
    patches: [
      { file: 'ops/archive/service/maintenance.js', find: 'await this.#scrubber.starts(effort);', replace: '' },
    ],
  },
  {
    name: 'a snapshot counts as archived without its code',
    scenario: 'repairedHistory',
    caughtBy: 'not-archived',
    seed: 1,
    patches: [
      { file: 'ops/archive/service/maintenance.js', find: 'this.#scrubber.isNewestCodeFaulty', replace: 'false' },
    ],
  },
  {
    name: 'the scrubber reads at full speed',
    scenario: 'repairedDataBlobs',
    caughtBy: 'scrub-unbounded',
    seed: 1,
    patches: [{ file: 'ops/archive/service/maintenance.js', find: 'paidAt > now', replace: 'false' }],
  },
  {
    name: 'a scribe leaves with the last good copy of a cold data blob',
    scenario: 'lastHolder',
    caughtBy: 'copy-given-up',
    seed: 1,
    patches: [{ file: 'node/worker/change-members.js', find: 'ids.length === 0', replace: 'true' }],
  },
  {
    name: 'no snapshot covers log that cannot be repaired',
    scenario: 'repairedHistory',
    caughtBy: 'never-repaired',
    seed: 1,
    patches: [{ file: 'ops/archive/service/maintenance.js', find: 'await worker.takeSnapshot();', replace: '' }],
  },
  {
    name: 'the archive is turned off while data blobs are cold',
    scenario: 'tiering',
    caughtBy: 'copy-given-up',
    seed: 1,
    patches: [{ file: 'node/worker/change-members.js', find: 'throw stillNeeded(current().archive);', replace: ';' }],
  },
  {
    name: 'the archiver believes that the store keeps what was put',
    scenario: 'archiveLosses',
    caughtBy: 'archive-stalls',
    seed: 1,
    patches: [
      { file: 'ops/archive/service/uploader.js', find: 'if (key !== null)', replace: 'if (false)' },
      { file: 'ops/archive/service/maintenance.js', find: '() => pass(effort)', replace: 'async () => {}' },
    ],
  },
];
