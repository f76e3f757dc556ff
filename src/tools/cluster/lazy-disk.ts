/**
 * Mounts and controls a "lazy disk": a file system that keeps writes in memory until they are synced. It can simulate
 * power loss and the faults in `DiskCondition`, and can be slowed down. lazy-disk-server.ts implements it, in a child
 * process.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { accessSync, constants, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { endOnSignals } from './server-process.ts';

const SERVER = join(import.meta.dirname, 'lazy-disk-server.js');

/** How long an fsync takes by default. This is typical of a fast disk. */
export const NORMAL_SYNC_MILLIS = 1;

/** `frozen`: no fsync completes. `full`: writes fail with ENOSPC. `lying`: an fsync succeeds, but stores nothing. */
export type DiskCondition = 'good' | 'frozen' | 'full' | 'lying';

/** Returns the reason why this process cannot mount a lazy disk, or null if it can. */
export function noLazyDisk(): string | null {
  if (process.getuid?.() !== 0)
    return 'mounting a file system requires root; run as root, or inside `unshare --user --map-root-user --mount`';
  try {
    accessSync('/dev/fuse', constants.R_OK | constants.W_OK);
    return null;
  } catch {
    return '/dev/fuse is missing or not accessible';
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

  /** Mounts a lazy disk on `mountPoint`, with its synced data in `directory`. Creates both if they are missing. */
  static async mount(mountPoint: string, directory: string): Promise<LazyDisk> {
    for (const path of [mountPoint, directory]) mkdirSync(path, { recursive: true });
    endOnSignals();
    const server = spawn(process.execPath, [SERVER, mountPoint, directory], {
      detached: true, // Ctrl+C must not end the file system before the servers that write to it
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const ended = once(server, 'exit').then(() => {
      throw new Error('the FUSE file system that simulates disk faults cannot be mounted');
    });
    ended.catch(() => {});
    await Promise.race([once(server.stdout!, 'data'), ended]);
    const disk = new LazyDisk(mountPoint, server);
    process.once('exit', disk.#release);
    return disk;
  }

  /** Sets the condition of the files in one top-level directory, named by `below`. This also ends a power cut there. */
  setCondition(below: string, condition: DiskCondition): void {
    this.#command(`${below} ${condition}`);
  }

  /**
   * Simulates a power cut for one top-level directory. Reads and writes there fail until the next `setCondition`.
   * @param below The name of the directory.
   * @param share Of the sectors with unsynced writes, the fraction that keeps those writes. The others lose them.
   */
  cutPower(below: string, share: number): void {
    this.#command(`${below} off ${share}`);
  }

  /** Makes every fsync take `millis`, during which the disk serves nothing else. */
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
