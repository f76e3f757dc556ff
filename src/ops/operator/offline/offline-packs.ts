/** The packs in the directories of scribes: checks them, and copies them to a new cluster. */
import { isScriptoriumError } from '../../../base/errors.ts';
import { findPacks, newestCatalog, ownDisk, salvagePack } from '../../../net/rpc/packs.ts';
import { PackFiles } from '../../../storage/packs/pack-files.ts';
import { type PackProgress, type PackSource, withProgress, withSumsOf } from '../../../wire/pack.ts';

/** Reads every pack. The scribe may be running. Resolves with their number, and the ids of the damaged ones. */
export async function verifyPacks(directory: string, clusterId: string): Promise<{ held: number; damaged: number[] }> {
  const files = await PackFiles.open(directory, clusterId);
  for (const { id } of files.all)
    await files.verify(id).catch((error: unknown) => {
      if (!isScriptoriumError(error) || error.code !== 'CORRUPT') throw error;
    });
  const now = await PackFiles.open(directory, clusterId); // what was deleted meanwhile is not damaged
  const damaged = files.all.filter(({ id, isDamaged }) => isDamaged && now.find(id) !== undefined);
  return { held: files.count, damaged: damaged.map(({ id }) => id) };
}

/** Stores packs of another cluster in the directory of a scribe that does not run. */
export async function copyPacks(
  packs: readonly PackSource[],
  directory: string,
  clusterId: string,
  progress?: PackProgress,
): Promise<void> {
  const files = await PackFiles.open(directory, clusterId);
  for (const pack of withProgress(packs, progress)) await files.store(pack.id, withSumsOf(clusterId, pack));
}

export interface SurvivingPacks {
  /** A block that none of the disks can read stays unreadable; the others are saved. */
  readonly packs: readonly PackSource[];
  /** Number of packs that the log is known to need and that none of the disks has. Those that are newer may be lost too. */
  readonly lost: number;
  /** Number of further packs that none of the disks has, because they were left to the archive. */
  readonly cold: number;
}

/** The packs that a log which ends at `index` may need. Its configuration has `coldThrough`. */
export async function survivingPacks(
  directories: readonly string[],
  clusterId: string,
  index: number,
  coldThrough = 0,
): Promise<SurvivingPacks> {
  const lists = await Promise.all(
    directories.map(async (directory) => {
      const files = await PackFiles.open(directory, clusterId);
      return { holder: ownDisk(directory, files), catalog: files.catalog, packs: files.all };
    }),
  );
  const { found, lost } = findPacks(lists, newestCatalog(lists.filter(({ catalog }) => catalog.index <= index)));
  const packs = found.map(({ id, size, sources }) => {
    return { clusterId, id, size, pieces: () => salvagePack(sources, { clusterId, id }, size) };
  });
  const cold = findPacks(lists, newestCatalog(lists)).lost.filter((id) => id <= coldThrough);
  return { packs, lost: lost.filter((id) => id > coldThrough).length, cold: cold.length };
}
