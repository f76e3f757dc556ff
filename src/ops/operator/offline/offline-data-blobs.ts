/**
 * Verifies the blobs (data blobs, snapshots, chunks and bundles) in a scribe's directory: that their checksums are
 * right, and that no file is missing which the directory itself says it must have.
 */
import { isScriptoriumError } from '../../../base/errors.ts';
import { BlobDisk, BlobFiles } from '../../../storage/blobs/blob-files.ts';
import { ObjectStore } from '../../../storage/blobs/object-store.ts';
import { inspectDirectory } from '../../../storage/journal-tools.ts';
import type { JournalIdentity } from '../../../storage/journal-types.ts';
import type { BlobId } from '../../../wire/blob.ts';
import { type LoggedBlobs, readLoggedBlobs } from './logged-blobs.ts';

export interface VerifiedBlobs {
  /** The number of blobs that were read. */
  held: number;
  /**
   * What is damaged or missing: the id of a blob, the name of a metadata file, or `snapshot-at-N` for the snapshot that
   * replaces the log up to entry N. In a shard S other than 0, the name begins with `S/`.
   */
  damaged: BlobId[];
  /** The number of needed data blobs that were not read, because only the archive has them. */
  archived: number;
}

/**
 * Reads every blob of every shard. The scribe may be running. The half-removed files of a deleted shard are left out
 * of the result.
 * @param logStarts - For each shard, the index up to which its log was dropped, as read before this call.
 */
export async function verifyBlobs(
  directory: string,
  { clusterId, scribeId }: Pick<JournalIdentity, 'clusterId' | 'scribeId'>,
  logStarts: ReadonlyMap<number, number> = new Map(),
): Promise<VerifiedBlobs> {
  // A shard that has a log but no folder must be checked too, because it may have lost its snapshot with the folder.
  const shards = new Set([...(await new BlobDisk(directory, clusterId).shards()), ...logStarts.keys()]);
  const results = new Map<number, VerifiedBlobs>();
  for (const shard of shards) {
    const open = async (): Promise<ObjectStore> => ObjectStore.open(await BlobFiles.open(directory, clusterId, shard));
    const readLog = (): Promise<LoggedBlobs | null> => readLoggedBlobs(directory, scribeId, shard);
    results.set(shard, await verifyShard(open, readLog, logStarts.get(shard) ?? 0));
  }
  const faulty = [...results].flatMap(([shard, { damaged }]) => (shard !== 0 && damaged.length > 0 ? shard : []));
  for (const shard of await deletedAmong(directory, faulty)) results.delete(shard);

  const all: VerifiedBlobs = { held: 0, damaged: [], archived: 0 };
  for (const [shard, { held, damaged, archived }] of results) {
    all.held += held;
    all.damaged.push(...damaged.map((id) => (shard === 0 ? id : `${shard}/${id}`)));
    all.archived += archived;
  }
  return all;
}

/**
 * Returns those of `shards` that were deleted, and whose missing files are therefore no fault. A scribe deletes a
 * shard's log before its files. So call this after reading the files: a shard that has no log by then was deleted. If
 * the journal is too damaged to open, no shard counts as deleted.
 */
async function deletedAmong(directory: string, shards: readonly number[]): Promise<number[]> {
  if (shards.length === 0) return [];
  const { verdict, logs } = await inspectDirectory(directory, 0);
  return verdict === 'refused' ? [] : shards.filter((shard) => !logs.some(({ sublog }) => sublog === shard));
}

async function verifyShard(
  open: () => Promise<ObjectStore>,
  readLog: () => Promise<LoggedBlobs | null>,
  logStart: number,
): Promise<VerifiedBlobs> {
  const before = await open();
  const suspects = await damagedAmong(before.files, before.files.ids);
  // A running scribe may have added, deleted or moved a file during the check, which can make a blob look damaged or
  // missing. So read the folder again, and report only the faults that are still there.
  const now = await open();
  const failedAgain = await damagedAmong(now.files, suspects);
  // A data blob can lie in several segments, which the scribe deletes one by one. So even the second read can fail
  // without damage.
  const after = failedAgain.length > 0 ? await open() : now;
  const damaged = failedAgain.filter((id) => hasStayed(id, now.files, after.files));
  const wereLost = lostIn(before, logStart);
  const lost = lostIn(now, logStart).filter((name) => wereLost.includes(name));
  const { missing, archived } = await absentDataBlobs(now, open, readLog);
  const metadata = await now.files.folder.damagedMetadata();
  // `now.unknown` lists the snapshots and bundles whose label cannot be used, for example since it is another cluster's.
  const labels = [...now.unknown].map((id) => `${id}.label`);
  const faults = new Set([...damaged, ...lost, ...missing, ...metadata, ...labels]);
  return { held: before.files.ids.length, damaged: [...faults], archived };
}

/** Returns the data blobs that the catalog calls needed, and that are absent or have a gap. */
const incompleteIn = ({ files }: ObjectStore): number[] =>
  files.catalog.live.filter((id) => !(files.find(id)?.isWhole || files.find(id)?.isDamaged));

/** Sorts the data blobs that are incomplete in `found` into those that the archive has, and those that are missing. */
async function absentDataBlobs(
  found: ObjectStore,
  open: () => Promise<ObjectStore>,
  readLog: () => Promise<LoggedBlobs | null>,
): Promise<{ missing: number[]; archived: number }> {
  const suspects = new Set(incompleteIn(found));
  if (suspects.size === 0) return { missing: [], archived: 0 };
  const logged = await readLog();
  if (logged === null) return { missing: [], archived: 0 }; // the check of the journal reports that fault
  const { ranges, coldThrough } = logged;
  // A running scribe saves the places of values before it drops their entries. So the folder is read after the log.
  const store = await open();
  for (const range of ranges) store.files.addRange(range);
  const marks = store.verified.map(({ snapshot }) => snapshot.configuration.configuration.coldThrough ?? 0);
  const absent = incompleteIn(store).filter((id) => suspects.has(id));
  const missing = absent.filter((id) => id > Math.max(coldThrough, ...marks));
  return { missing, archived: absent.length - missing.length };
}

/** True if `later` still lists every file in which `earlier` has found a part of the blob. */
function hasStayed(id: BlobId, earlier: BlobFiles, later: BlobFiles): boolean {
  const [was, is] = [earlier.find(id)!, later.find(id)];
  const segments = new Set(is?.runs.map(({ segment }) => segment));
  return is?.ownBytes === was.ownBytes && was.runs.every(({ segment }) => segments.has(segment));
}

async function damagedAmong(files: BlobFiles, ids: readonly BlobId[]): Promise<BlobId[]> {
  for (const id of ids)
    await files.verifyHeldBlocks(id).catch((error: unknown) => {
      if (!isScriptoriumError(error) || !['CORRUPT', 'RANGE_GONE'].includes(error.code)) throw error;
    });
  return ids.filter((id) => files.find(id)?.isDamaged);
}

/** Returns the blobs that a label names but that have no file, the unreadable index files, and a missing snapshot. */
function lostIn({ all, chunks, files, verified }: ObjectStore, logStart: number): string[] {
  const named = [...all.map(({ id }) => id), ...chunks.map(({ digest }) => digest)];
  // A scribe drops the start of its log only up to a snapshot on its own disk (R24).
  const hasSnapshot = logStart === 0 || verified.some(({ snapshot }) => snapshot.id.index >= logStart);
  return [
    ...named.filter((id) => files.find(id) === undefined),
    ...files.kept.unreadableIndexFiles,
    ...(hasSnapshot ? [] : [`snapshot-at-${logStart}`]),
  ];
}
