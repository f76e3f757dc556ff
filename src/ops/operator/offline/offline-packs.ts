/** The blobs in the directories of scribes: checks them, and copies the packs to a new cluster. */
import { isScriptoriumError } from '../../../base/errors.ts';
import { ownDisk, readBlob } from '../../../net/rpc/blobs.ts';
import { findPacks, newestCatalog } from '../../../net/rpc/packs.ts';
import { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import { ObjectStore } from '../../../storage/blobs/object-store.ts';
import type { BlobId } from '../../../wire/blob.ts';
import { type PackProgress, type PackSource, withProgress } from '../../../wire/pack.ts';
import type { StoppedScribe } from './stopped-scribe.ts';

/** Reads every blob. The scribe may be running. Resolves with their number, and the ids of the damaged ones. */
export async function verifyBlobs(directory: string, clusterId: string): Promise<{ held: number; damaged: BlobId[] }> {
  const damagedOf = async (files: BlobFiles, ids: readonly BlobId[]): Promise<BlobId[]> => {
    for (const id of ids)
      await files.verify(id).catch((error: unknown) => {
        if (!isScriptoriumError(error) || !['CORRUPT', 'RANGE_GONE'].includes(error.code)) throw error;
      });
    return ids.filter((id) => files.find(id)?.isDamaged);
  };
  const files = await BlobFiles.open(directory, clusterId);
  const suspects = await damagedOf(files, files.ids);
  const now = await ObjectStore.open(await BlobFiles.open(directory, clusterId)); // what was deleted or moved meanwhile is not damaged
  return { held: files.ids.length, damaged: [...(await damagedOf(now.files, suspects)), ...now.unknown] };
}

/** Stores packs of another cluster in the directory of a scribe that does not run. */
export async function copyPacks(
  packs: readonly PackSource[],
  directory: string,
  clusterId: string,
  progress?: PackProgress,
): Promise<void> {
  const files = await BlobFiles.open(directory, clusterId);
  for (const pack of withProgress(packs, progress)) await files.store(pack.id, pack.pieces());
}

export interface SurvivingPacks {
  /** A block that none of the disks can read stays unreadable; the others are saved. */
  readonly packs: readonly PackSource[];
  /** Number of packs that the log is known to need and that none of the disks has. Those that are newer may be lost too. */
  readonly lost: number;
  /** Number of further packs that none of the disks has, because they were left to the archive. */
  readonly cold: number;
}

/** The packs that the log of `chosen` may need if it ends at `index`. Its configuration has `coldThrough`. */
export async function survivingPacks(
  scribes: readonly StoppedScribe[],
  chosen: { readonly directory: string },
  index: number,
  coldThrough = 0,
): Promise<SurvivingPacks> {
  const lists = await Promise.all(
    scribes.map(async (scribe) => {
      const files = await scribe.packs(index, scribes.find(({ directory }) => directory === chosen.directory)!);
      return { holder: ownDisk(scribe.directory, files), catalog: files.catalog, packs: files.packs };
    }),
  );
  const { found, lost } = findPacks(lists, newestCatalog(lists.filter(({ catalog }) => catalog.index <= index)));
  const packs = found.map(({ id, size, sources }) => ({
    id,
    size,
    pieces: () => readBlob(sources, id, size, { onLost() {} }),
  }));
  const cold = findPacks(lists, newestCatalog(lists)).lost.filter((id) => id <= coldThrough);
  return { packs, lost: lost.filter((id) => id > coldThrough).length, cold: cold.length };
}
