/** File systems on a block device, with what is laid over them, mounted and unmounted as a whole. */
import { execFile } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { noLoopDisks } from '../harness/loop-disk.ts';
import { missing } from '../harness/missing.ts';

const run = promisify(execFile);
const MEBIBYTE = 1 << 20;

export interface FileSystem {
  readonly name: string;
  /** What makes it, before the device. */
  readonly make: readonly string[];
  readonly bytes: number;
  /** What it relies on being written whole: a sector, where everything has a journal. */
  readonly pieceBytes: number;
  /** How a copy is mounted beside another one; absent where two copies, known by one id, would be taken for each other. */
  readonly besides?: readonly string[];
  /** What mounts the layers `lower`, `upper` and `work` of the first directory on the second. */
  readonly lay?: (layers: string, over: string) => readonly string[];
}

const EXT4 = { make: ['mkfs.ext4', '-q'], bytes: 96 * MEBIBYTE, pieceBytes: 512, besides: ['-o', 'loop'] };
const layers = (path: string): string => `lowerdir=${path}/lower,upperdir=${path}/upper,workdir=${path}/work`;

export const FILE_SYSTEMS: readonly FileSystem[] = [
  { name: 'ext4', ...EXT4 },
  { name: 'xfs', make: ['mkfs.xfs', '-q'], bytes: 320 * MEBIBYTE, pieceBytes: 512, besides: ['-o', 'loop,nouuid'] },
  // Its superblock is a page.
  { name: 'btrfs', make: ['mkfs.btrfs', '-q'], bytes: 256 * MEBIBYTE, pieceBytes: 4096 },
  { name: 'overlay', ...EXT4, lay: (from, over) => ['mount', '-t', 'overlay', '-o', layers(from), 'overlay', over] },
  { name: 'fuse-overlayfs', ...EXT4, lay: (from, over) => ['fuse-overlayfs', '-o', layers(from), over] },
];

/** Why there can be no such file system here, or false. */
export const notHere = ({ make, lay }: FileSystem): string | false =>
  noLoopDisks() || missing(make[0] as string) || (lay !== undefined && missing(lay('', '')[0] as string));

export const command = async ([program, ...given]: readonly string[]): Promise<string> =>
  (await run(program as string, given)).stdout.trim();

/** Mounts a device, or an image with `options`, below `place`; resolves with where a journal may live, and how to end it. */
export async function mountAll(
  fileSystem: FileSystem,
  device: string,
  place: string,
  options: readonly string[] = [],
): Promise<{ readonly path: string; unmount(): Promise<void> }> {
  const base = join(place, 'base');
  const over = join(place, 'over');
  for (const path of [base, over]) mkdirSync(path, { recursive: true });
  await command(['mount', ...options, device, base]);
  const { lay } = fileSystem;
  if (lay === undefined) return { path: base, unmount: () => command(['umount', base]).then(() => {}) };
  for (const layer of ['lower', 'upper', 'work']) mkdirSync(join(base, layer), { recursive: true });
  await command(lay(base, over));
  const unmount = async (): Promise<void> => {
    await command(['umount', over]);
    await command(['umount', base]);
  };
  return { path: over, unmount };
}
