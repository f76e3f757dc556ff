/**
 * Recovery after the permanent loss of a quorum: copies the best surviving log, without changing it, to a new cluster
 * with one scribe. If there is a snapshot, the copy begins with the newest one. Entries that only lost scribes held are
 * gone. The new cluster has a new id, so that no old server can join (R26), and a higher term than all survivors (R1).
 * Its log ends before the first unreadable entry (R31).
 */

import { createHash } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';
import type { MissingEntry } from '../../../core/effects.ts';
import { withoutArchive } from '../../../core/membership.ts';
import { isCommitQuorum, isVoteQuorum, membersOf, votersOf } from '../../../core/quorum.ts';
import {
  type Configuration,
  compareIds,
  type EntryId,
  type LoggedConfiguration,
  ORIGIN,
  type ScribeMember,
  type StorageUuid,
} from '../../../core/types.ts';
import { askEach, scribeIn } from '../../../net/rpc/status-queries.ts';
import { Journal } from '../../../storage/journal.ts';
import type { JournalIdentity } from '../../../storage/journal-types.ts';
import { CLUSTER_SUBLOG } from '../../../storage/journal-types.ts';
import { decodeBatches, encodeConfigurationBatch } from '../../../wire/batch/batch.ts';
import type { PackProgress } from '../../../wire/pack.ts';
import { inOldestProtocol } from '../../../wire/protocols.ts';
import { type ClusterFile, writeClusterFile } from '../files/cluster-file.ts';
import { makeDirectory } from '../files/directories.ts';
import { indexLeap, leapBatches } from './index-leap.ts';
import { OfflineJournal } from './offline-journal.ts';
import { copyPacks, survivingPacks } from './offline-packs.ts';
import { StoppedScribe } from './stopped-scribe.ts';
import { SurvivingLog, type SurvivingSnapshot } from './surviving-log.ts';

/** What the directory of a stopped scribe contains. */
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

export interface RecoveryPlan {
  readonly survivors: readonly Survivor[];
  /** Recovery uses this scribe's log: the most up-to-date log (R5) that has the newest entry known to be committed. */
  readonly chosen: Survivor;
  /** Committed entries that the recovered log lacks, probably because a disk was restored from an old copy (R31). */
  readonly missing: readonly MissingEntry[];
  /** The snapshot that stands for the start of the recovered log; null if the log has its first entry. */
  readonly snapshot: SurvivingSnapshot | null;
  /** The last log entry to keep. After this entry, the log ends or has an entry that no disk can read. */
  readonly through: EntryId;
  /** The newest cluster configuration (scribes and quorum sizes) in the recovered part of the log. */
  readonly configuration: LoggedConfiguration;
  /** The address of the scribe whose log is recovered. The recovered cluster starts with one scribe at this address. */
  readonly address: string;
  /** Scribes that the recovery treats as lost, because the operator did not specify their data directories. */
  readonly lost: readonly ScribeMember[];
  /** Numbers of packs that are copied, and of those that are known to be needed and are on none of the disks. */
  readonly packs: {
    readonly found: number;
    readonly lost: number;
    /** Further packs that are only in the archive, if any. They are not copied. */
    readonly cold?: number;
  };
  /** Hash of all other fields of this plan. The operator confirms the hash, so a changed plan is never carried out. */
  readonly confirmation: string;
}

/**
 * Plans how to recover a cluster from the data directories of its surviving scribes. Does not change their logs.
 * Rejects with CHANGE_REFUSED if the survivors are a quorum with a complete log and so need no recovery, if a scribe
 * still runs, or if the best log belongs to a scribe without a vote. Rejects with BAD_OPTION if two directories are
 * copies of one disk, and with CORRUPT if the start of the best log was dropped and its snapshot cannot be read. Other
 * errors, such as LOCKED, mean that a directory cannot be used.
 */
export async function planRecovery(directories: readonly string[], allowBuffered: boolean): Promise<RecoveryPlan> {
  if (new Set(directories.map((directory) => resolve(directory))).size < directories.length)
    throw new ScriptoriumError('BAD_OPTION', 'a directory is named twice');
  return await OfflineJournal.withAll(directories, allowBuffered, async (opened) => {
    const scribes = await Promise.all(opened.map(StoppedScribe.of));
    const survivors = scribes.map(inspect);
    const chosen = best(survivors, scribes);
    const { clusterId } = chosen.identity;
    if (survivors.some(({ identity }) => identity.clusterId !== clusterId))
      throw new ScriptoriumError('WRONG_CLUSTER', 'the directories are of different clusters');
    const log = logOf(chosen, scribes);
    const missing = survivors
      .filter(({ commit }) => !log.holds(commit))
      .map(({ commit, identity }) => ({ ...commit, knownBy: identity.scribeId }));
    const snapshot = await log.snapshot();
    const through = await log.readable(snapshot?.snapshot.id ?? ORIGIN);
    const configuration = await log.configuration(through, snapshot?.snapshot ?? null);
    if (configuration === null)
      throw new ScriptoriumError('NOT_FORMATTED', `${chosen.directory} holds no members of a cluster that can be read`);
    const uuids = new Set(survivors.map(({ identity }) => identity.storageUuid));
    if (uuids.size < survivors.length)
      throw new ScriptoriumError('BAD_OPTION', 'two of the directories are copies of one disk; name the newer one');
    const isHere = (uuid: StorageUuid): boolean => uuids.has(uuid);
    const { configuration: numbers } = configuration;
    const isQuorum = isVoteQuorum(numbers, isHere) && isCommitQuorum(numbers, isHere);
    if (isQuorum && missing.length === 0 && compareIds(through, chosen.tail) === 0)
      throw refusal('these directories are a quorum: nothing is lost, start their scribes');
    const address = voterAddress(chosen, numbers);
    await refuseRunning(membersOf(numbers), clusterId);
    const lost = membersOf(numbers).filter(({ storageUuid }) => !isHere(storageUuid));
    const surviving = await survivingPacks(scribes, chosen, through.index, numbers.coldThrough);
    const packs = {
      found: surviving.packs.length,
      lost: surviving.lost,
      ...(surviving.cold > 0 && { cold: surviving.cold }),
    };
    const found = { survivors, chosen, missing, snapshot, through, configuration, address, lost, packs };
    const confirmation = createHash('sha256').update(JSON.stringify(found)).digest('hex').slice(0, 12);
    return { ...found, confirmation };
  });
}

function voterAddress({ identity, directory }: Survivor, configuration: Configuration): string {
  const voter = votersOf(configuration).find(({ storageUuid }) => storageUuid === identity.storageUuid);
  if (voter !== undefined) return voter.address;
  throw refusal(
    `${directory} has the best log, but ${identity.scribeId} is no voter by it, so it is not to be gone on with: name the others without it`,
  );
}

async function refuseRunning(members: readonly ScribeMember[], clusterId: string): Promise<void> {
  for (const asked of await askEach(
    members.map(({ address }) => address),
    { clusterId },
  )) {
    if (asked.refusal !== null && asked.refusal.code !== 'WRONG_CLUSTER')
      throw refusal(
        `a server runs at a scribe's address (${asked.refusal.message}): stop it and name its directory too`,
      );
    const running = scribeIn(asked);
    if (running !== null)
      throw refusal(`scribe ${running.scribeId} runs at ${running.address}: stop it and name its directory too`);
  }
}

/**
 * Creates a new cluster with one scribe in the empty or missing directory `into`. Copies the recovered log to it. If the
 * process is killed meanwhile, `into` holds no cluster file: remove it and try again.
 */
export async function recover(
  plan: RecoveryPlan,
  into: string,
  allowBuffered: boolean,
  progress?: PackProgress,
): Promise<ClusterFile> {
  const { identity, tail } = plan.chosen;
  const { scribeId } = identity;
  const member: ScribeMember = { scribeId, storageUuid: randomHex(16), address: plan.address };
  const file: ClusterFile = {
    schema: 1,
    clusterId: randomHex(16),
    createdMillis: systemClock.wallMillis(),
    scribes: [member],
    recovered: { clusterId: identity.clusterId, storageUuid: identity.storageUuid, tail: plan.through },
  };
  const directory = join(into, scribeId);
  makeDirectory(into);
  await Journal.format({
    directory,
    identity: { clusterId: file.clusterId, scribeId, storageUuid: member.storageUuid },
    allowBuffered,
  });
  try {
    const sources = plan.survivors.map((survivor) => survivor.directory);
    await OfflineJournal.withAll(sources, allowBuffered, async (opened) => {
      const scribes = await Promise.all(opened.map(StoppedScribe.of));
      const log = logOf(plan.chosen, scribes);
      if (compareIds(log.tail, tail) !== 0)
        throw refusal(`${plan.chosen.directory} has changed since it was looked at`);
      await OfflineJournal.withAll([directory], allowBuffered, async ([target]) => {
        // A bundle that no disk can read may still come from a worker that is started with it.
        for (const scribe of scribes)
          for (const bundle of await scribe.bundles(scribes)) await target!.storeBundle(bundle);
        const { packs } = await survivingPacks(scribes, plan.chosen, plan.through.index);
        await copyPacks(packs, directory, file.clusterId, progress);
        await copy(log, plan, target!, file);
      });
    });
    // Write the cluster file last, so that it exists only if the whole log was copied.
    await writeClusterFile(join(into, 'cluster.json'), file);
  } catch (error) {
    await rm(directory, { recursive: true });
    throw error;
  }
  return file;
}

/**
 * Copies the snapshot and the old log. Then appends a configuration that makes the new scribe the only member, and no-ops that
 * use up the indexes of all entries that may be lost. The new cluster has no archive, so nothing in it names one.
 */
async function copy(log: SurvivingLog, plan: RecoveryPlan, target: OfflineJournal, file: ClusterFile): Promise<void> {
  const { snapshot, through, survivors } = plan;
  const source = snapshot && log.source(snapshot);
  if (source === undefined) throw refusal(`${snapshot?.directory} has changed since it was looked at`);
  if (source !== null) {
    const { id, configuration } = source.snapshot.configuration;
    const kept = { id, configuration: withoutArchive(configuration) };
    await target.beginWith({ ...source, snapshot: { ...source.snapshot, configuration: kept } });
  }
  const start = source?.snapshot ?? { id: ORIGIN, timestampMillis: 0 };
  let writtenMillis = start.timestampMillis;
  for (let index = start.id.index + 1; index <= through.index; ) {
    let ticket = 0;
    for (const batch of decodeBatches(await log.read(index))) {
      if (batch.firstIndex > through.index) break;
      ticket = target.journal.append(inOldestProtocol(batch).bytes);
      index = batch.firstIndex + batch.count;
      writtenMillis = batch.timestampMillis;
    }
    await target.durable(ticket);
  }
  const term = Math.max(through.term, ...survivors.map((survivor) => survivor.term)) + 1;
  target.journal.saveHardState(CLUSTER_SUBLOG, { term, votedFor: null });
  const place = { term, firstIndex: through.index + 1, timestampMillis: Math.max(file.createdMillis, writtenMillis) };
  const batch = encodeConfigurationBatch(place, { scribes: file.scribes });
  let ticket = target.journal.append(batch.bytes);
  const end = place.firstIndex + indexLeap(writtenMillis, file.createdMillis);
  const mark = { lastIndex: through.index, holds: false };
  for (const { bytes } of leapBatches({ ...place, firstIndex: place.firstIndex + 1 }, end, mark))
    ticket = target.journal.append(bytes);
  await target.durable(ticket);
}

function inspect({ directory, identity, log, damage }: StoppedScribe): Survivor {
  const { hardState, logStart, tail, commitHint } = log;
  const damaged = damage.reduce((sum, { from, to }) => sum + to - from + 1, 0);
  // Dropped entries were committed.
  const commit = commitHint.index < logStart.index ? logStart : commitHint;
  return { directory, identity, term: hardState.term, tail, commit, damaged };
}

/** Choose the most up-to-date log with all known committed entries. A disk restored to an old state may lack some. */
function best(survivors: readonly Survivor[], scribes: readonly StoppedScribe[]): Survivor {
  const byTail = survivors.toSorted((left, right) => compareIds(right.tail, left.tail));
  const [first] = byTail;
  if (first === undefined) throw new ScriptoriumError('BAD_OPTION', 'at least one directory is needed');
  const { commit } = byTail.reduce((max, it) => (it.commit.index > max.commit.index ? it : max));
  return byTail.find((it) => logOf(it, scribes).holds(commit)) ?? first;
}

function logOf({ directory }: Survivor, scribes: readonly StoppedScribe[]): SurvivingLog {
  const chosen = scribes.find((it) => it.directory === directory)!;
  return new SurvivingLog(
    chosen,
    scribes.filter((it) => it !== chosen),
  );
}

const refusal = (why: string): ScriptoriumError => new ScriptoriumError('CHANGE_REFUSED', why);
