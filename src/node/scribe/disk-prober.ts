/**
 * Runs the disk benchmark of `scriptorium bench disk` for a running scribe, in a temporary folder beside its journal.
 */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ScriptoriumError } from '../../base/errors.ts';
import { freeBytes } from '../../storage/device.ts';
import { cannotMake } from '../../storage/file-errors.ts';
import { type DiskProbe, probeDisk, QUICK_PROBE } from '../../storage/journal-tools.ts';

const FOLDER = 'probe-disk';
/** The benchmark writes a file of 64 MiB. It runs only with this much free space, so that the log still has room. */
const MIN_FREE_BYTES = 256 * 1024 * 1024;

export class DiskProber {
  readonly #directory: string;
  readonly #folder: string;
  /** The running probe, or null. Concurrent callers share it, because two probes would slow each other down. */
  #work: Promise<DiskProbe> | null = null;

  constructor(directory: string) {
    this.#directory = directory;
    this.#folder = join(directory, FOLDER);
  }

  /**
   * Removes the probe's folder, which a killed scribe may have left behind. The caller must hold the lock on the
   * scribe's directory.
   */
  async clean(): Promise<void> {
    await rm(this.#folder, { recursive: true, force: true }).catch(() => {}); // the next probe tries again
  }

  /**
   * Runs the benchmark. Rejects with NO_SPACE, READ_ONLY or BAD_OPTION if the scribe cannot write beside its journal.
   */
  probe(): Promise<DiskProbe> {
    this.#work ??= this.#run().finally(() => {
      this.#work = null;
    });
    return this.#work;
  }

  async #run(): Promise<DiskProbe> {
    if (((await freeBytes(this.#directory)) ?? MIN_FREE_BYTES) < MIN_FREE_BYTES)
      throw new ScriptoriumError('NO_SPACE', 'measuring the disk requires 256 MiB of free space; free some space');
    try {
      // Not recursive: if the scribe's directory has been deleted, a probe must not create that directory again.
      await mkdir(this.#folder, { mode: 0o700 }).catch((cause: NodeJS.ErrnoException) => {
        if (cause.code !== 'EEXIST') throw cannotMake(this.#folder, cause);
      });
      return await probeDisk(this.#folder, ...QUICK_PROBE);
    } finally {
      await this.clean();
    }
  }
}
