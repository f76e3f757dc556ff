/** Measures how long small synced writes take on the disk of a running scribe, beside its journal. */
import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pause, systemClock } from '../../base/clock.ts';
import { median } from '../../base/statistics.ts';
import type { DiskTimes } from '../../net/status/status.ts';
import { cannotMake } from '../../storage/file-errors.ts';

const FILE = 'measure-disk';
const WRITES = 11;
const BLOCK = new Uint8Array(4096);
/** A disk that takes longer for all of it is slow enough to say so. */
const TIMEOUT_MILLIS = 1000;

export class DiskTimer {
  readonly #path: string;
  /** Writes to the disk. There is one at a time, since a disk that hangs blocks a thread of this process. */
  #work: Promise<void> | null = null;
  #micros: number[] = [];
  #begunAt = 0;

  constructor(directory: string) {
    this.#path = join(directory, FILE);
  }

  /** Resolves after 1 s at most. Rejects with NO_SPACE, READ_ONLY or BAD_OPTION if the scribe cannot write beside its journal. */
  async measure(): Promise<DiskTimes> {
    this.#work ??= this.#write().finally(() => {
      this.#work = null;
    });
    const work = this.#work;
    const isDone = await Promise.race([work.then(() => true), pause(TIMEOUT_MILLIS).then(() => false)]);
    // The write that is under way has taken so long already.
    const micros = isDone ? this.#micros : [...this.#micros, (systemClock.now() - this.#begunAt) * 1000];
    return { p50Micros: Math.round(median(micros) ?? 0), maxMicros: Math.round(Math.max(0, ...micros)) };
  }

  async #write(): Promise<void> {
    this.#micros = [];
    this.#begunAt = systemClock.now();
    try {
      const file = await open(this.#path, 'w', 0o600);
      try {
        // The first write takes the space. The others only replace data, as those of the journal do.
        for (let count = 0; count <= WRITES; count += 1) {
          this.#begunAt = systemClock.now();
          await file.write(BLOCK, 0, BLOCK.length, 0);
          await file.datasync(); // not every file system syncs because of O_DSYNC
          if (count > 0) this.#micros.push((systemClock.now() - this.#begunAt) * 1000);
        }
      } finally {
        await file.close();
        await rm(this.#path, { force: true });
      }
    } catch (cause) {
      throw cannotMake(this.#path, cause);
    }
  }
}
