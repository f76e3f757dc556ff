/** A small ext4 file system on a loop device, which a test can fill up or make read-only. Needs root. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const MEBIBYTE = 1024 * 1024;
const GIBIBYTE = 1024 * MEBIBYTE;
const BLOCK_BYTES = 4096;

function shell(program: string, ...args: readonly string[]): void {
  const { status, stderr, error } = spawnSync(program, args, { encoding: 'utf8' });
  if (error !== undefined) throw error;
  if (status !== 0) throw new Error(`${program} ${args.join(' ')}: ${stderr}`);
}

/** Returns the reason why loop disks cannot be used here, or false. It serves as the `skip` option of a test. */
export function noLoopDisks(): string | false {
  if (process.getuid?.() !== 0) return 'mounting a loop device takes root';
  return spawnSync('losetup', ['--find']).status === 0 ? false : 'this machine has no loop devices';
}

export class LoopDisk {
  /** The mount point. */
  readonly path: string;

  private constructor(path: string) {
    this.path = path;
  }

  /** Creates an image beside `path`, which must not exist, and mounts it at `path`. `flags` are for `mkfs.ext4`. */
  static create(path: string, mebibytes: number, ...flags: readonly string[]): LoopDisk {
    const image = `${path}.image`;
    writeFileSync(image, '');
    truncateSync(image, mebibytes * MEBIBYTE);
    shell('mkfs.ext4', '-q', '-O', '^has_journal', ...flags, image);
    mkdirSync(path);
    shell('mount', '-o', 'loop', image, path);
    // A scribe's directory begins empty.
    rmSync(join(path, 'lost+found'), { recursive: true });
    return new LoopDisk(path);
  }

  /** Allocates all free space to a file of this name, without writing any data. */
  fill(name: string): void {
    const path = join(this.path, name);
    let end = 0;
    for (let bytes = GIBIBYTE; bytes >= BLOCK_BYTES; ) {
      const { status } = spawnSync('fallocate', ['-o', String(end), '-l', String(bytes), path]);
      if (status === 0) end += bytes;
      else bytes /= 2;
    }
  }

  /** Makes the file system read-only. No file may be open for writing. */
  remountReadOnly(): void {
    shell('mount', '-o', 'remount,ro', this.path);
  }

  /**
   * Detaches the disk now, and lets the kernel release it when its last file is closed. A plain unmount can find the disk
   * busy even after its servers have exited, for example because the kernel ends their io_uring in the background.
   */
  remove(): void {
    shell('umount', '--lazy', this.path);
  }
}
