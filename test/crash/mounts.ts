/** The real file systems that the crash tests run on, and helpers to mount them, with an overlay if they have one. */
import { execFile } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { until } from '../../src/tools/cluster/until.ts';
import { noLoopDisks } from '../harness/loop-disk.ts';
import { missing } from '../harness/missing.ts';

const run = promisify(execFile);
const MEBIBYTE = 1 << 20;

export interface FileSystem {
  readonly name: string;
  /** The mkfs command, without the device. */
  readonly make: readonly string[];
  readonly bytes: number;
  /** The size of a write that the file system assumes to be atomic. */
  readonly pieceBytes: number;
  /** Mount options that let two copies of one image be mounted at once. Absent if the copies would be confused. */
  readonly besides?: readonly string[];
  /** Returns the command that mounts an overlay of `lower`, `upper` and `work` in `layers` on `over`. */
  readonly lay?: (layers: string, over: string) => readonly string[];
}

const EXT4 = { make: ['mkfs.ext4', '-q'], bytes: 96 * MEBIBYTE, pieceBytes: 512, besides: ['-o', 'loop'] };
const layers = (path: string): string => `lowerdir=${path}/lower,upperdir=${path}/upper,workdir=${path}/work`;

export const FILE_SYSTEMS: readonly FileSystem[] = [
  { name: 'ext4', ...EXT4 },
  { name: 'xfs', make: ['mkfs.xfs', '-q'], bytes: 320 * MEBIBYTE, pieceBytes: 512, besides: ['-o', 'loop,nouuid'] },
  // The superblock of btrfs takes a whole page.
  { name: 'btrfs', make: ['mkfs.btrfs', '-q'], bytes: 256 * MEBIBYTE, pieceBytes: 4096 },
  { name: 'overlay', ...EXT4, lay: (from, over) => ['mount', '-t', 'overlay', '-o', layers(from), 'overlay', over] },
  { name: 'fuse-overlayfs', ...EXT4, lay: (from, over) => ['fuse-overlayfs', '-o', layers(from), over] },
];

/** Returns the reason why this machine cannot mount the file system, or false if it can. */
export const notHere = ({ make, lay }: FileSystem): string | false =>
  noLoopDisks() || missing(make[0] as string) || (lay !== undefined && missing(lay('', '')[0] as string));

export const command = async ([program, ...given]: readonly string[]): Promise<string> =>
  (await run(program as string, given)).stdout.trim();

/** Unmounts `path`. The kernel may hold the files of a killed process for a moment after that process has exited. */
export async function unmountWhenIdle(path: string): Promise<void> {
  const unlessBusy = (error: Error) => (/busy/.test(error.message) ? undefined : Promise.reject(error));
  await until(`the files in ${path} to be closed`, () => command(['umount', path]).catch(unlessBusy));
}

/** Mounts a device or an image under `place`. Resolves with a path for a journal, and a function that unmounts all. */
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
  if (lay === undefined) return { path: base, unmount: () => unmountWhenIdle(base) };
  for (const layer of ['lower', 'upper', 'work']) mkdirSync(join(base, layer), { recursive: true });
  await command(lay(base, over));
  const unmount = async (): Promise<void> => {
    await unmountWhenIdle(over);
    await unmountWhenIdle(base);
  };
  return { path: over, unmount };
}
