/** A directory whose disk can lose its power, and be slow, frozen, full or lying (see lazy-disk-server.ts). */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { accessSync, constants, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { endOnSignals } from './server-process.ts';

const SERVER = join(import.meta.dirname, 'lazy-disk-server.js');

/** How long an fsync takes at first: as on a fast disk. */
export const NORMAL_SYNC_MILLIS = 1;

/** `frozen`: no fsync ends. `full`: writes fail with ENOSPC. `lying`: an fsync succeeds, but stores nothing. */
export type DiskCondition = 'good' | 'frozen' | 'full' | 'lying';

/** Why there can be no such disk here, or null. */
export function noLazyDisk(): string | null {
  if (process.getuid?.() !== 0)
    return 'it mounts a file system: run it as root, or after `unshare --user --map-root-user --mount`';
  try {
    accessSync('/dev/fuse', constants.R_OK | constants.W_OK);
    return null;
  } catch {
    return 'there is no /dev/fuse here';
  }
}

export class LazyDisk {
  readonly #mountPoint: string;
  readonly #server: ChildProcess;

  readonly #release = (): void => {
    spawnSync('umount', ['--lazy', this.#mountPoint]);
    this.#server.kill('SIGKILL');
  };

  private constructor(mountPoint: string, server: ChildProcess) {
    this.#mountPoint = mountPoint;
    this.#server = server;
  }

  /** Mounts on an empty directory, and keeps the synced data in another one; makes what is missing of the two. */
  static async mount(mountPoint: string, directory: string): Promise<LazyDisk> {
    for (const path of [mountPoint, directory]) mkdirSync(path, { recursive: true });
    endOnSignals();
    const server = spawn(process.execPath, [SERVER, mountPoint, directory], {
      detached: true, // Ctrl+C must not end it before the servers that write to it
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const ended = once(server, 'exit').then(() => {
      throw new Error('the disk that loses its power cannot be mounted');
    });
    ended.catch(() => {});
    await Promise.race([once(server.stdout!, 'data'), ended]);
    const disk = new LazyDisk(mountPoint, server);
    process.once('exit', disk.#release);
    return disk;
  }

  /** Sets how the files below a directory of the mount behave from now on. Their power is on then. */
  setCondition(below: string, condition: DiskCondition): void {
    this.#command(`${below} ${condition}`);
  }

  /** Forgets what was not synced below a directory of the mount, but for a share of its sectors, and fails from now on. */
  cutPower(below: string, share: number): void {
    this.#command(`${below} off ${share}`);
  }

  /** From now on, every fsync takes so long, and the disk does nothing else meanwhile. */
  setSyncMillis(millis: number): void {
    this.#command(`* slow ${millis}`);
  }

  async unmount(): Promise<void> {
    process.off('exit', this.#release);
    const ended = once(this.#server, 'exit');
    this.#release();
    await ended;
  }

  #command(text: string): void {
    writeFileSync(join(this.#mountPoint, '.control'), text);
  }
}
