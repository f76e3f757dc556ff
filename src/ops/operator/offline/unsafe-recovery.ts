/**
 * Implements `unsafe-recover`, the last resort after a quorum of scribes is permanently lost. It builds a new cluster
 * with one scribe from the surviving disks and the archive, which it only reads. Entries that only the lost scribes
 * held are gone. `planRecovery` first reports what would be lost, the operator confirms that plan, and `recover`
 * carries it out.
 *
 * The new cluster has a new id, so that no old server can join it. Its term is higher than that of any survivor. The
 * recovered log ends before the first entry that cannot be read.
 *
 * Shard 0 is recovered first. Its configuration then lists the named machines, and each of their shards is recovered in
 * the same way, from whichever disk has its best log. The shards may thus end at different times.
 *
 * This folder holds the tools that work on the directories of scribes that are not running. stopped-scribe.ts reads one
 * directory, and the files surviving-*.ts merge several directories and the archive into one history. new-scribes.ts
 * writes a history into new directories, and index-jump.ts keeps the new cluster from reusing old indexes.
 */

import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { rmdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';
import type { MissingEntry } from '../../../core/effects.ts';
import { withoutArchive } from '../../../core/membership.ts';
import { isCommitQuorum, isVoteQuorum, membersOf, votersOf } from '../../../core/quorum.ts';
import { machineFieldsOf, type Shard, shardsOf } from '../../../core/shards.ts';
import {
  type ArchiveSetting,
  type Batch,
  type Configuration,
  compareIds,
  type EntryId,
  FIRST_TERM,
  type LoggedConfiguration,
  type ScribeMember,
  type StorageUuid,
} from '../../../core/types.ts';
import { readBlob } from '../../../net/rpc/blobs.ts';
import { askEach, scribeIn } from '../../../net/rpc/status-queries.ts';
import { wasCut } from '../../../storage/cut-mark.ts';
import { cannotMake } from '../../../storage/file-errors.ts';
import { isDeletedSublog } from '../../../storage/journal.ts';
import type { JournalIdentity } from '../../../storage/journal-types.ts';
import { encodeConfigurationBatch } from '../../../wire/batch/batch.ts';
import { piecesOf } from '../../../wire/blob.ts';
import type { Archive } from '../../archive/archive.ts';
import { readKeyFile } from '../../archive/key-file.ts';
import { hasBundle } from '../../archive/reading.ts';
import { openArchive, openOwnArchive } from '../archive/open.ts';
import { shouldRestoreCold } from '../archive/restore.ts';
import { lastListed } from '../archive/route.ts';
import { type ClusterFile, writeClusterFile } from '../files/cluster-file.ts';
import { emptyDirectory, makeDirectory } from '../files/directories.ts';
import { indexJump, jumpBatches } from './index-jump.ts';
import { blaming, shardsLeftOut } from './left-out-shards.ts';
import { NewScribes, type ScribeLocation } from './new-scribes.ts';
import { OfflineJournal } from './offline-journal.ts';
import { StoppedScribe } from './stopped-scribe.ts';
import { type Progress, SurvivingArchive } from './surviving-archive.ts';
import { SurvivingHistory } from './surviving-history.ts';
import { SurvivingLog, type SurvivingSnapshot } from './surviving-log.ts';

/** A summary of the directory of one surviving scribe. */
interface Survivor {
  readonly directory: string;
  readonly identity: JournalIdentity;
  readonly term: number;
  readonly tail: EntryId;
  /** The newest entry that is committed, as far as this scribe knows. */
  readonly commit: EntryId;
  /** Number of log entries that are known to be unreadable on this scribe's disk. */
  readonly damaged: number;
}

/** How the log of one shard is recovered. */
export interface LogPlan {
  readonly survivors: readonly Survivor[];
  /**
   * The survivor with the best log. Among the logs that contain the newest entry known to be committed, the best is the
   * most up-to-date one.
   */
  readonly chosen: Survivor;
  /** Committed entries that the chosen log does not have, probably because a disk was restored from an old copy. */
  readonly missing: readonly MissingEntry[];
  /** The snapshot that the recovered log starts from. Null if the log starts at entry 1. */
  readonly snapshot: Omit<SurvivingSnapshot, 'blocks'> | null;
  /** The last log entry to keep. The next entry either does not exist, or cannot be read from any source. */
  readonly through: EntryId;
  /** True if the archive has entries that the log of `chosen` does not have. */
  readonly isBeyondChosen: boolean;
  /** The entries up to this index are known to be committed. */
  readonly committed: number;
  /** What the archive contributes. Null if the recovery uses no archive. */
  readonly archive: {
    readonly url: string;
    /** The last entry that any object in the archive covers, whether or not that object is readable. */
    readonly lastIndex: number;
    /** Number of data blobs that only the archive has. */
    readonly dataBlobs: number;
    /** Messages about the archive's damaged or missing snapshots and log segments. */
    readonly faults: readonly string[];
  } | null;
  /** The newest cluster configuration (scribes and quorum sizes) in the recovered part of the log. */
  readonly configuration: LoggedConfiguration;
  /** `found` counts the data blobs that will be copied. `lost` counts those that are needed but exist nowhere. */
  readonly dataBlobs: { readonly found: number; readonly lost: number };
  readonly dataBlobBytes: number;
}

/** A shard of a named machine. `log` is null if the shard begins empty: nothing of it survives, or it is left out. */
interface ShardPlan extends Pick<Shard, 'shard' | 'label'> {
  readonly log: LogPlan | null;
}

/** The plan for a cluster. The fields of `LogPlan` describe shard 0. */
export interface RecoveryPlan extends LogPlan {
  /** The address of the scribe whose log is recovered. The recovered cluster starts with one scribe at this address. */
  readonly address: string;
  /** Scribes that the recovery treats as lost, because the operator did not specify their data directories. */
  readonly lost: readonly ScribeMember[];
  /** The shards of the named machines; absent if there are none. */
  readonly shards?: readonly ShardPlan[];
  /** The shards that a disk has, but that are lost, because the recovered log of shard 0 ends before their creation. */
  readonly unlistedShards?: readonly number[];
  /** Hash of all other fields of this plan. The operator confirms the hash, so a changed plan is never carried out. */
  readonly confirmation: string;
}

export interface PlanOptions {
  /** The URL of the lost cluster's archive, or null to recover without it. Default: the URL in the surviving log. */
  readonly archiveUrl?: string | null | undefined;
  readonly keyFile?: string | undefined;
  /** Shards or machines, by name, that begin empty instead of being recovered. */
  readonly withoutShards?: readonly string[] | undefined;
  readonly progress?: Progress;
}

export interface RecoverOptions extends Omit<PlanOptions, 'archiveUrl' | 'withoutShards'> {
  /**
   * The new cluster's own archive, which uses the same encryption key as the old archive. If tiering is on and the new
   * disk is short of space, the old cluster's cold data blobs are copied to this archive.
   */
  readonly own?: ArchiveSetting | undefined;
  /** If true, nothing expires and no timer fires until an operator releases the new cluster. */
  readonly hold?: boolean | undefined;
}

/** What is left of a shard, opened for reading. */
interface Remains {
  /** One log for each directory, in the same order. */
  readonly logs: readonly SurvivingLog[];
  readonly best: SurvivingLog;
  readonly history: SurvivingHistory;
}

/**
 * Plans how to recover a cluster from its archive and the data directories of its surviving scribes. Only reads them.
 *
 * Rejects with:
 * - CHANGE_REFUSED if the survivors are a quorum with a complete log in every shard, and so need no recovery. Also if a
 *   scribe is still running, or if the best log belongs to a scribe without a vote.
 * - BAD_OPTION if two directories are copies of one disk.
 * - CORRUPT if the start of the best log was dropped, and no snapshot can be read.
 * - Other errors, such as LOCKED or STORE_FAILED, if a directory or the archive cannot be used.
 */
export function planRecovery(
  directories: readonly string[],
  allowBuffered: boolean,
  options: PlanOptions = {},
): Promise<RecoveryPlan> {
  return withJournals(directories, allowBuffered, (opened) =>
    withRemains(opened, options, async (remains) => {
      const { best, history } = remains;
      const first = await survey(remains);
      if (first === null)
        throw new ScriptoriumError('NOT_FORMATTED', `${best.scribe.directory} holds no readable cluster configuration`);
      const { chosen, survivors, isBeyondChosen } = first.found;
      const { configuration } = first.found.configuration;
      const listed = shardsOf(configuration);
      const leftOut = shardsLeftOut(configuration, options.withoutShards);
      if (first.isIntact && listed.length === 0) throw notNeeded();
      // If the archive continues beyond the chosen log, one of its later entries may have removed the chosen scribe from
      // the cluster. In that case, look up the scribe's address in the configuration of its own log.
      const address = voterAddress(chosen, (isBeyondChosen && (await best.configuration())) || configuration);
      await refuseRunning(membersOf(configuration), chosen.identity.clusterId);
      const surveyed = [];
      for (const shard of listed) {
        const reading = { ...options, fallbackUrl: configuration.archive?.url };
        const found = leftOut.has(shard.shard)
          ? NOTHING
          : await planShard(opened, shard, reading).catch(blaming(shard));
        surveyed.push({ shard: shard.shard, label: shard.label, ...found });
      }
      if (first.isIntact && leftOut.size === 0 && surveyed.every(({ isIntact }) => isIntact)) throw notNeeded();
      const shards = surveyed.map(({ isIntact: _, ...shard }) => shard);
      const onDisks = new Set(opened.flatMap(({ journal }) => journal.sublogs()));
      const unlistedShards = [...onDisks].filter((shard) => shard >= (configuration.nextShard ?? 1));
      const isHere = (uuid: StorageUuid): boolean => survivors.some(({ identity }) => identity.storageUuid === uuid);
      const found = {
        ...(await withDataBlobs(first.found, history, options.progress)),
        address,
        lost: membersOf(configuration).filter(({ storageUuid }) => !isHere(storageUuid)),
        ...(shards.length > 0 && { shards }),
        ...(unlistedShards.length > 0 && { unlistedShards }),
      };
      const confirmation = createHash('sha256').update(JSON.stringify(found)).digest('hex').slice(0, 12);
      return { ...found, confirmation };
    }),
  );
}

const notNeeded = (): ScriptoriumError =>
  refusal('these directories are a quorum, so no recovery is needed; start their scribes');

type Surveyed = Omit<LogPlan, 'archive' | 'dataBlobs' | 'dataBlobBytes'>;

/**
 * Reads the history of a shard. `isIntact` is true if the survivors are a quorum of that shard, with its whole log.
 * Returns null if the history has no configuration.
 */
async function survey({ logs, best, history }: Remains): Promise<{ found: Surveyed; isIntact: boolean } | null> {
  const survivors = logs.map(inspect);
  const chosen = inspect(best);
  const missing = survivors
    .filter(({ commit }) => !best.holds(commit))
    .map(({ commit, identity }) => ({ ...commit, knownBy: identity.scribeId }));
  for await (const _ of history.read());
  const { start, last: through, configuration } = history;
  if (through.index < best.scribe.log.logStart.index) throw noSnapshot(best);
  if (configuration === null) return null;
  const { configuration: quorums } = configuration;
  const isBeyondChosen = !best.has(through);
  const canStart = (uuid: StorageUuid): boolean =>
    survivors.some(({ identity, directory }) => identity.storageUuid === uuid && !wasCut(directory));
  const isQuorum = isVoteQuorum(quorums, canStart) && isCommitQuorum(quorums, canStart);
  // A log with a later tail would win an election, although it lacks committed entries. Such a cluster halts.
  const wouldWin = logs.every(({ tail }) => compareIds(tail, best.tail) <= 0);
  const snapshot = start && { directory: start.directory, snapshot: start.snapshot };
  const committed = Math.max(history.committed, chosen.commit.index);
  return {
    found: { survivors, chosen, missing, snapshot, through, isBeyondChosen, committed, configuration },
    isIntact: isQuorum && wouldWin && missing.length === 0 && !isBeyondChosen && (await isWhole(best)),
  };
}

/** Completes the plan for a log, after `survey` has read its history. */
async function withDataBlobs(found: Surveyed, history: SurvivingHistory, progress?: Progress): Promise<LogPlan> {
  const { archived, bytes, ...dataBlobs } = await countDataBlobs(history, progress);
  const { archive } = history;
  return {
    ...found,
    archive: archive && {
      url: archive.url,
      lastIndex: archive.end.index,
      dataBlobs: archived,
      faults: [...archive.faults],
    },
    dataBlobs,
    dataBlobBytes: bytes,
  };
}

const NOTHING = { log: null, isIntact: true } as const;

/** Returns the journals for one shard, without those in which the shard is deleted. */
const journalsOf = (opened: readonly OfflineJournal[], shard: number): OfflineJournal[] =>
  opened.filter(({ journal }) => !isDeletedSublog(journal.sublog(shard))).map((journal) => journal.forShard(shard));

async function planShard(
  opened: readonly OfflineJournal[],
  { shard }: Shard,
  options: Reading,
): Promise<{ readonly log: LogPlan | null; readonly isIntact: boolean }> {
  const journals = journalsOf(opened, shard);
  if (journals.length === 0) return NOTHING;
  return await withRemains(journals, options, async (remains) => {
    const surveyed = await survey(remains);
    if (surveyed !== null)
      return {
        log: await withDataBlobs(surveyed.found, remains.history, options.progress),
        isIntact: surveyed.isIntact,
      };
    if (remains.best.tail.index > 0 || remains.history.archive !== null)
      throw new ScriptoriumError('CORRUPT', 'neither the disks nor the archive can read the beginning of its log');
    // The scribes may have stopped before they began the log. They may also be new, and never have received the log.
    const isBegun = remains.logs.some(({ scribe }) => scribe.log.hardState.term > 0);
    return { log: null, isIntact: !isBegun };
  });
}

function withJournals<T>(
  directories: readonly string[],
  allowBuffered: boolean,
  use: (opened: readonly OfflineJournal[]) => Promise<T>,
): Promise<T> {
  if (new Set(directories.map((directory) => resolve(directory))).size < directories.length)
    return Promise.reject(new ScriptoriumError('BAD_OPTION', 'a directory is named twice'));
  return OfflineJournal.withAll(directories, allowBuffered, use);
}

interface Reading extends PlanOptions {
  /** The archive to use if neither `archiveUrl` nor the shard's surviving log names an archive. */
  readonly fallbackUrl?: string | undefined;
}

/** Opens the remains of the shard that the journals in `opened` stand for. */
async function withRemains<T>(
  opened: readonly OfflineJournal[],
  { archiveUrl, fallbackUrl, keyFile, progress = () => {} }: Reading,
  use: (remains: Remains) => Promise<T>,
): Promise<T> {
  const scribes = await Promise.all(opened.map(StoppedScribe.of));
  const othersOf = (scribe: StoppedScribe) => scribes.filter((other) => other !== scribe);
  const logs = scribes.map((scribe) => new SurvivingLog(scribe, othersOf(scribe)));
  const ranked = bestFirst(logs);
  const [best] = ranked;
  const { clusterId } = best.scribe.identity;
  if (scribes.some(({ identity }) => identity.clusterId !== clusterId))
    throw new ScriptoriumError('WRONG_CLUSTER', 'the directories belong to different clusters');
  if (new Set(scribes.map(({ identity }) => identity.storageUuid)).size < scribes.length)
    throw new ScriptoriumError('BAD_OPTION', 'two of the directories are copies of one disk; pass only the newer');
  const url = archiveUrl === undefined ? ((await best.configuration())?.archive?.url ?? fallbackUrl) : archiveUrl;
  const { shard } = opened[0]!;
  const archive = url == null ? null : await openArchive({ url, keyFile, clusterId, shard }).catch(unusable);
  try {
    const surviving = archive && (await survivingOf(archive, progress).catch(unusable));
    return await use({ logs, best, history: new SurvivingHistory(ranked, await best.snapshot(), surviving) });
  } finally {
    archive?.close();
  }
}

/**
 * Returns null for a shard that has never been archived. An empty archive may also be a share that is not mounted, but
 * then the archive of shard 0 is empty too, which is refused.
 */
async function survivingOf(archive: Archive, progress: Progress): Promise<SurvivingArchive | null> {
  const isEmpty = async (listed: Archive): Promise<boolean> => lastListed(await listed.lister().generationAt()) === 0;
  if (archive.shard !== 0 && (await isEmpty(archive)) && !(await isEmpty(archive.forShard(0)))) return null;
  return await SurvivingArchive.of(archive, progress);
}

/**
 * Turns an error from the archive into a refusal to recover. The archive may hold acknowledged entries that no
 * surviving disk has, so only the operator may decide to recover without it.
 */
function unusable(cause: unknown): never {
  if (!isScriptoriumError(cause)) throw cause;
  const remedy = 'if it has moved, pass its URL with --from-archive; if it is permanently lost, pass --without-archive';
  const message = `the archive cannot be used, so nothing was recovered: ${cause.message}; ${remedy}`;
  throw new ScriptoriumError(cause.code, message, { cause, outcome: 'not-executed' });
}

const noSnapshot = ({ scribe: { directory, log } }: SurvivingLog): ScriptoriumError =>
  new ScriptoriumError(
    'CORRUPT',
    `the log in ${directory} begins after entry ${log.logStart.index}, and none of these disks can read a snapshot ` +
      'of the earlier entries; add a directory that has such a snapshot, or try again without this directory',
  );

/** Returns whether this log can be read to its end from the disks alone. */
async function isWhole(log: SurvivingLog): Promise<boolean> {
  const history = new SurvivingHistory([log], await log.snapshot(), null);
  for await (const _ of history.read());
  return compareIds(history.last, log.tail) === 0;
}

/**
 * Counts the data blobs that can be recovered and those that are lost. The operator confirms these numbers, so they
 * must be exact. A data blob that no disk has is therefore read in full from the archive, because merely listing it
 * would not reveal damage.
 */
async function countDataBlobs(history: SurvivingHistory, progress?: Progress) {
  const dataBlobs = await history.dataBlobs();
  const count = { found: 0, lost: 0, archived: 0, bytes: 0 };
  let done = 0;
  for (const [id, onDisks] of dataBlobs) {
    const size = onDisks?.size ?? (await history.archive?.dataBlob(id))?.length;
    if (size !== undefined) {
      count.found++;
      count.bytes += size;
      if (onDisks === null) count.archived++;
    } else if (!history.hasInLog(id)) count.lost++;
    progress?.('looking for the data blobs of named logs', ++done / dataBlobs.size);
  }
  return count;
}

function voterAddress({ identity, directory }: Survivor, configuration: Configuration): string {
  const voter = votersOf(configuration).find(({ storageUuid }) => storageUuid === identity.storageUuid);
  if (voter !== undefined) return voter.address;
  throw refusal(
    `${directory} has the best log, but ${identity.scribeId} is not a voter according to that log, ` +
      'so recovery cannot use it; try again without this directory',
  );
}

async function refuseRunning(members: readonly ScribeMember[], clusterId: string): Promise<void> {
  for (const asked of await askEach(
    members.map(({ address }) => address),
    { clusterId },
  )) {
    if (asked.refusal !== null && asked.refusal.code !== 'WRONG_CLUSTER')
      throw refusal(
        `a server runs at a scribe's address (${asked.refusal.message}); stop it, and pass its directory too`,
      );
    const running = scribeIn(asked);
    if (running !== null)
      throw refusal(`scribe ${running.scribeId} runs at ${running.address}; stop it, and pass its directory too`);
  }
}

/**
 * Creates a new cluster with one scribe in the directory `into`, which must be empty or missing, and copies the
 * recovered log to it. If the process is killed partway, `into` has no cluster file. Remove `into` and try again.
 */
export async function recover(
  plan: RecoveryPlan,
  into: string,
  allowBuffered: boolean,
  options: RecoverOptions = {},
): Promise<ClusterFile> {
  const { identity } = plan.chosen;
  const { scribeId } = identity;
  const member: ScribeMember = { scribeId, storageUuid: randomHex(16), address: plan.address };
  const file: ClusterFile = {
    schema: 1,
    clusterId: randomHex(16),
    createdMillis: systemClock.wallMillis(),
    scribes: [member],
    recovered: { clusterId: identity.clusterId, storageUuid: identity.storageUuid, tail: plan.through },
  };
  const location = { scribeId, directory: join(into, scribeId) };
  const path = join(into, 'cluster.json');
  // Check this first, so that the operator does not get the error after hours of reading.
  if (existsSync(path)) throw cannotMake(path, { code: 'EEXIST' });
  makeDirectory(into);
  const sources = plan.survivors.map((survivor) => survivor.directory);
  let isMade = false;
  try {
    await withJournals(sources, allowBuffered, (opened) =>
      NewScribes.make(file, [location], { allowBuffered }, async (scribes) => {
        const making = { ...options, file, location, followedIndex: plan.through.index + 1 };
        const end = await copyShard(opened, plan, { ...making, shard: 0, target: scribes });
        for (const { shard, label, log } of plan.shards ?? []) {
          const fill = (target: NewScribes): Promise<unknown> =>
            log === null
              ? beginEmpty({ ...making, shard, target }, end)
              : copyShard(journalsOf(opened, shard), log, { ...making, shard, target });
          await scribes.inShard(shard, fill).catch(blaming({ label }));
        }
      }),
    );
    isMade = true;
    // Write the cluster file last, so that it exists only if the whole log was copied.
    await writeClusterFile(path, file);
  } catch (error) {
    if (isMade) await emptyDirectory(location.directory);
    // Ignore a failure: the directory may be a mount point, or may hold files that were there before.
    await rmdir(location.directory).catch(() => {});
    throw error;
  }
  return file;
}

/** Where one shard of the new cluster is written. */
interface Making extends RecoverOptions {
  readonly file: ClusterFile;
  readonly location: ScribeLocation;
  /** The entry with the new configuration of shard 0. Older entries list the lost scribes, so no shard may follow them. */
  readonly followedIndex: number;
  readonly shard: number;
  readonly target: NewScribes;
}

interface Copying extends Remains, Making {
  readonly plan: LogPlan;
  /** The data blobs up to this id go to the new cluster's archive. */
  readonly coldThrough: number;
}

const changed = (): ScriptoriumError => refusal('a directory or the archive has changed since the plan was made');

/** Writes the recovered log of one shard, and resolves with the index of its last entry. */
function copyShard(opened: readonly OfflineJournal[], plan: LogPlan, making: Making): Promise<number> {
  // The URL of a shard's archive is that of its cluster, followed by the shard's folder.
  const archiveUrl = plan.archive?.url.replace(/\/shards\/\d+$/, '') ?? null;
  return withRemains(opened, { ...making, archiveUrl }, async (remains) => {
    const isCold = await shouldRestoreCold(plan.dataBlobBytes, [making.location], making.own?.tiering === true);
    const coldThrough = isCold ? (plan.configuration.configuration.coldThrough ?? 0) : 0;
    const copying = { ...remains, ...making, plan, coldThrough };
    await copyLog(copying);
    await copyDataBlobs(copying);
    return await appendOpening(copying);
  });
}

const firstConfiguration = ({ file, own, shard, followedIndex }: Making): Configuration => ({
  scribes: file.scribes,
  ...(shard !== 0 && { followedIndex }),
  ...(own ? { archive: own } : ({ wasRestored: true } as const)),
});

/** Writes the log of a shard that begins empty. Its old indexes are unknown, so it jumps beyond `firstEnd` of shard 0. */
async function beginEmpty(making: Making, firstEnd: number): Promise<void> {
  const { target, hold } = making;
  const place = { term: FIRST_TERM, firstIndex: 1, timestampMillis: 0 };
  const mark = { lastIndex: 0, holds: hold === true };
  target.enterTerm(FIRST_TERM);
  await target.append([encodeConfigurationBatch(place, firstConfiguration(making))]);
  await target.append(jumpBatches({ ...place, firstIndex: 2 }, firstEnd + indexJump(0, 0), mark));
}

/**
 * Copies the snapshot, the old log and their bundles. The copied configurations no longer name the old cluster's
 * archive.
 */
async function copyLog({ logs, history, plan, target }: Copying): Promise<void> {
  const { start, archive } = history;
  const codes = [start?.snapshot.code];
  target.enterTerm(nextTerm(plan));
  if (start !== null) {
    const { id, configuration } = start.snapshot.configuration;
    const kept = { id, configuration: withoutArchive(configuration) };
    await target.beginWith({ ...start, snapshot: { ...start.snapshot, configuration: kept } });
  }
  for await (const batches of history.read()) {
    await target.append(batches.map(withoutItsArchive));
    codes.push(...batches.flatMap(({ codeUpgrade }) => codeUpgrade?.to ?? []));
  }
  if (compareIds(history.last, plan.through) !== 0) throw changed();
  // Unreadable bundles are left out. A worker that is later started with the same code can supply a missing bundle.
  const scribes = logs.map(({ scribe }) => scribe);
  for (const scribe of scribes) for (const bundle of await scribe.bundles(scribes)) await target.storeBundle(bundle);
  for (const hash of new Set(codes.filter(hasBundle).map((code) => code.hash))) {
    const bundle = await archive?.bundle(hash);
    if (bundle != null) await target.storeBundle(bundle);
  }
}

const withoutItsArchive = (batch: Batch): Batch =>
  batch.configuration === undefined ? batch : encodeConfigurationBatch(batch, withoutArchive(batch.configuration));

/** Copies the data blobs. The archive's copy is preferred, because it is always complete, while a disk's may not be. */
async function copyDataBlobs({
  history,
  plan,
  file,
  shard,
  target,
  own,
  keyFile,
  coldThrough,
  progress,
}: Copying): Promise<void> {
  const dataBlobs = await history.dataBlobs();
  const cold =
    own &&
    openOwnArchive(own.url, file.clusterId, keyFile === undefined ? null : await readKeyFile(keyFile)).forShard(shard);
  let done = 0;
  let lost = 0;
  try {
    for (const [id, onDisks] of dataBlobs) {
      const bytes = (await history.archive?.dataBlob(id)) ?? null;
      if (bytes !== null && cold !== undefined && id <= coldThrough) await cold.putOnlyCopy(id, [bytes]);
      else if (bytes !== null) await target.storeDataBlob({ id, size: bytes.length, pieces: () => piecesOf(bytes) });
      else if (onDisks !== null) {
        // Copy the readable blocks. A block that none of the disks can read stays unreadable in the new copy.
        const { size, sources } = onDisks;
        await target.storeDataBlob({ id, size, pieces: () => readBlob(sources, id, size, { onLost() {} }) });
      } else if (!history.hasInLog(id) && ++lost > plan.dataBlobs.lost) throw changed();
      progress?.('copying the data blobs of named logs', ++done / dataBlobs.size);
    }
  } finally {
    cold?.close();
  }
}

const nextTerm = ({ through, survivors }: LogPlan): number =>
  Math.max(through.term, ...survivors.map(({ term }) => term)) + 1;

/**
 * Appends the new cluster's first entries: a configuration with the new scribe as the only member, and no-ops that use
 * up the indexes of all entries that may have been lost. Resolves with the index of the last entry.
 *
 * The named machines keep the `firstVoters` of the old cluster. No disk of the new cluster is among them, so no scribe
 * can ever begin a recovered shard afresh as a voter.
 */
async function appendOpening(copying: Copying): Promise<number> {
  const { history, plan, file, target, hold, coldThrough } = copying;
  const { last, millis, archive } = history;
  const place = {
    term: nextTerm(plan),
    firstIndex: last.index + 1,
    timestampMillis: millis, // Reuse the old log's last timestamp, because this host's clock may be wrong.
  };
  const configuration = {
    ...machineFieldsOf(plan.configuration.configuration),
    ...firstConfiguration(copying),
    ...(coldThrough > 0 && { coldThrough }),
  };
  const known = Math.max(last.index, archive?.end.index ?? 0, ...plan.survivors.map(({ tail }) => tail.index));
  const end = known + 1 + indexJump(millis, file.createdMillis);
  const mark = { lastIndex: last.index, holds: hold === true };
  await target.append([encodeConfigurationBatch(place, configuration)]);
  await target.append(jumpBatches({ ...place, firstIndex: place.firstIndex + 1 }, end, mark));
  return end;
}

function inspect({ scribe: { directory, identity, log, damage }, tail, commit }: SurvivingLog): Survivor {
  const damaged = damage.reduce((sum, { from, to }) => sum + to - from + 1, 0);
  return { directory, identity, term: log.hardState.term, tail, commit, damaged };
}

/**
 * Sorts the logs, best first. The best is the most up-to-date log that has all entries known to be committed. A log may
 * be missing committed entries if its disk was restored from an old copy.
 */
function bestFirst(logs: readonly SurvivingLog[]): [SurvivingLog, ...SurvivingLog[]] {
  const byTail = logs.toSorted((left, right) => compareIds(right.tail, left.tail));
  const [first] = byTail;
  if (first === undefined) throw new ScriptoriumError('BAD_OPTION', 'at least one directory is needed');
  const { commit } = byTail.reduce((furthest, log) => (log.commit.index > furthest.commit.index ? log : furthest));
  const best = byTail.find((log) => log.holds(commit)) ?? first;
  return [best, ...byTail.filter((log) => log !== best)];
}

const refusal = (why: string): ScriptoriumError => new ScriptoriumError('CHANGE_REFUSED', why);
