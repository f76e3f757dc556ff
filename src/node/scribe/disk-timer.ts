/** Measures how long small synced writes take on a running scribe's disk, using a scratch file next to the journal. */
import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pause, systemClock } from '../../base/clock.ts';
import { median } from '../../base/statistics.ts';
import type { DiskTimes } from '../../net/status/status.ts';
import { cannotMake } from '../../storage/file-errors.ts';
import { syncData } from '../../storage/sync-file.ts';

const FILE = 'measure-disk';
const WRITES = 11;
const BLOCK = new Uint8Array(4096);
/** `measure` waits at most this long. If the writes are not done by then, it reports the times that it has so far. */
const TIMEOUT_MILLIS = 1000;

export class DiskTimer {
  readonly #path: string;
  /**
   * The running series of writes, or null. Concurrent calls of `measure` share one series. Otherwise, on a hanging
   * disk, each call would block one more thread of Node's thread pool.
   */
  #work: Promise<void> | null = null;
  /** The duration of each finished write of the series. */
  #micros: number[] = [];
  /** When the latest write began, in milliseconds. */
  #begunAt = 0;

  constructor(directory: string) {
    this.#path = join(directory, FILE);
  }

  /**
   * Returns the median and the longest duration of a few writes, after 1 s at most. Rejects with NO_SPACE, READ_ONLY or
   * BAD_OPTION if the scratch file cannot be written.
   */
  async measure(): Promise<DiskTimes> {
    this.#work ??= this.#write().finally(() => {
      this.#work = null;
    });
    const work = this.#work;
    const isDone = await Promise.race([work.then(() => true), pause(TIMEOUT_MILLIS).then(() => false)]);
    // After a timeout, also count the unfinished write, with the time that it has taken so far.
    const micros = isDone ? this.#micros : [...this.#micros, (systemClock.now() - this.#begunAt) * 1000];
    return { p50Micros: Math.round(median(micros) ?? 0), maxMicros: Math.round(Math.max(0, ...micros)) };
  }

  async #write(): Promise<void> {
    this.#micros = [];
    this.#begunAt = systemClock.now();
    try {
      const file = await open(this.#path, 'w', 0o600);
      try {
        // The first write allocates the space, and is not timed. The others overwrite data, as the journal's writes do.
        for (let count = 0; count <= WRITES; count += 1) {
          this.#begunAt = systemClock.now();
          await file.write(BLOCK, 0, BLOCK.length, 0);
          await syncData(file); // O_DSYNC is not enough, because some file systems ignore that flag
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
