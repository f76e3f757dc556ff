/**
 * The batch that `get` has read last. The journal reads and checks whole batches, and a batch may hold many thousands
 * of entries. Without this cache, getting them one by one would read the batch once for each entry. A directory keeps
 * one batch for all its logs together, so the cache holds at most 4 MiB.
 */
import { BatchCursor } from '../wire/batch/batch.ts';
import { CutWatch, type LogSource, type LogState } from './log-state.ts';

/** One batch of one log, in which entries are found by index. */
class IndexedBatch {
  readonly #sublog: number;
  readonly #cuts: CutWatch;
  readonly #bytes: Uint8Array;
  readonly #firstIndex: number;
  /** For each entry, the offsets in `#bytes` at which it starts and ends. */
  readonly #offsets: number[] = [];

  /** `cuts` must have been created before the batch was read. */
  constructor(sublog: number, cuts: CutWatch, bytes: Uint8Array) {
    this.#sublog = sublog;
    this.#cuts = cuts;
    this.#bytes = bytes;
    const cursor = new BatchCursor(bytes);
    for (let entry = cursor.next(); entry !== null; entry = cursor.next()) {
      const start = entry.byteOffset - bytes.byteOffset;
      this.#offsets.push(start, start + entry.length);
    }
    this.#firstIndex = cursor.index - this.count + 1;
  }

  get count(): number {
    return this.#offsets.length / 2;
  }

  /** Returns a view of the entry, or null if the batch does not have it or a cut may have replaced it. */
  find(sublog: number, index: number): Uint8Array | null {
    const at = index - this.#firstIndex;
    if (sublog !== this.#sublog || this.#cuts.isBehind || at < 0 || at >= this.count) return null;
    return this.#bytes.subarray(this.#offsets[2 * at], this.#offsets[2 * at + 1]);
  }
}

interface Reading {
  readonly sublog: number;
  readonly index: number;
  readonly batch: Promise<IndexedBatch>;
}

export class LastBatch {
  static readonly #ofSource = new WeakMap<LogSource, LastBatch>();
  #batch: IndexedBatch | null = null;
  /** The newest read, while it is in progress. */
  #reading: Reading | null = null;
  #isClosed = false;

  /** Returns the cache of a directory. */
  static of(source: LogSource): LastBatch {
    const cache = LastBatch.#ofSource.get(source) ?? new LastBatch();
    LastBatch.#ofSource.set(source, cache);
    return cache;
  }

  /** Resolves with a view of the entry `index`. May resolve with null if the log was cut during the call. */
  async entry(log: LogState, index: number): Promise<Uint8Array | null> {
    const { sublog } = log;
    let found = this.#batch?.find(sublog, index) ?? null;
    // Concurrent calls for neighbouring entries share one read. If that read fails, this call makes its own.
    for (let near = this.#near(sublog, index); found === null && near !== null; near = this.#near(sublog, index))
      found = (await near.batch.catch(() => null))?.find(sublog, index) ?? null;
    return found ?? (await this.#read(log, index)).find(sublog, index);
  }

  /** Frees the batch, so that later calls reach the closed source and fail. */
  close(): void {
    this.#isClosed = true;
    this.#batch = null;
    this.#reading = null;
  }

  /** Returns the read in progress if it may bring the entry, to judge by the size of the previous batch. */
  #near(sublog: number, index: number): Reading | null {
    const reading = this.#reading;
    const span = this.#batch?.count ?? Number.POSITIVE_INFINITY;
    return reading?.sublog === sublog && Math.abs(reading.index - index) < span ? reading : null;
  }

  #read(log: LogState, index: number): Promise<IndexedBatch> {
    const { sublog } = log;
    const cuts = new CutWatch(log);
    const batch = log.source
      .read(sublog, index, 0)
      .then((bytes) => {
        const read = new IndexedBatch(sublog, cuts, bytes);
        if (!this.#isClosed) this.#batch = read;
        return read;
      })
      .finally(() => {
        if (this.#reading?.batch === batch) this.#reading = null;
      });
    this.#reading = { sublog, index, batch };
    return batch;
  }
}
