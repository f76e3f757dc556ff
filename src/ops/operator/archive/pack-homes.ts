/** Decides where a restore puts the packs of named logs, which may be more than the new disks hold. */
import { stat } from 'node:fs/promises';
import { ScriptoriumError } from '../../../base/errors.ts';
import { formatBytes } from '../../../base/format.ts';
import { freeBytes } from '../../../storage/free-space.ts';
import type { Home } from '../offline/new-scribes.ts';

/** More would be evicted as soon as the cluster runs. */
const WARM_SHARE = 0.5;

/** True if the packs go to the new cluster's archive in place of its scribes. Rejects with NO_SPACE if they fit nowhere. */
export async function goCold(packBytes: number, homes: readonly Home[], hasArchive: boolean): Promise<boolean> {
  if (packBytes === 0) return false;
  const spaceBytes = await spaceOfEach(homes);
  if (hasArchive) return packBytes > WARM_SHARE * spaceBytes;
  if (packBytes <= spaceBytes) return false;
  throw new ScriptoriumError(
    'NO_SPACE',
    `the named logs need ${formatBytes(packBytes)}, and a scribe has ${formatBytes(spaceBytes)}; make the cluster with --archive URL, and they go to its own archive`,
  );
}

/** Directories on one file system share it. */
async function spaceOfEach(homes: readonly Home[]): Promise<number> {
  const disks = await Promise.all(
    homes.map(async ({ directory }) => ({ device: (await stat(directory)).dev, free: await freeBytes(directory) })),
  );
  const sharing = (device: number): number => disks.filter((disk) => disk.device === device).length;
  return Math.floor(Math.min(...disks.map(({ device, free }) => (free ?? Number.POSITIVE_INFINITY) / sharing(device))));
}
