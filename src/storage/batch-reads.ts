/**
 * Fetches batches from the journal for all readers of one directory.
 *
 * A disk serves many reads at once in little more time than one, so reads do not wait for each other. But each read in
 * flight holds memory, and a caller may ask for thousands of entries at once. So beyond MAX_BYTES_IN_FLIGHT, further
 * reads wait in the order of their calls, and hold no memory for their results meanwhile.
 *
 * - `chunksOf` serves a scan. It reads ahead, so that the disk works while the caller consumes.
 * - `entryOf` serves `get`. Calls for the same batch share one read, and the last batch is kept for its neighbours.
 */
import type { Extent } from '../base/addon/addon.ts';
import { BufferPool } from '../base/buffer-pool.ts';
import { asBuffer } from '../base/bytes.ts';
import { isScriptoriumError } from '../base/errors.ts';
import { copyOf } from '../base/unpinned.ts';
import { BatchCursor } from '../wire/batch/batch-cursor.ts';
import type { LogSource } from './log-source.ts';
import { CutWatch, type LogState } from './log-state.ts';

const MAX_BYTES_IN_FLIGHT = 16 * 1024 * 1024;
/** A read counts as at least this large, which also bounds the number of reads in flight. */
const MIN_COUNTED_BYTES = 64 * 1024;
/**
 * A scan's first chunk is small, so that a caller who wants few entries pays for few. Each further chunk is twice as
 * large, up to the maximum. So what is read ahead is never much more than what was consumed.
 */
const FIRST_CHUNK_BYTES = 16 * 1024;
const MAX_CHUNK_BYTES = 1024 * 1024;
const MAX_CHUNKS_AHEAD = 4;

/** The memory that batches are read into. Callers get copies of their entries, so the memory can be used again. */
const pool = new BufferPool(8 * MAX_CHUNK_BYTES);

/** Batches that were read into `memory`, which belongs to the pool. */
interface Chunk {
  readonly batches: Buffer;
  readonly memory: Buffer;
}

/** The read of the batches with the entries `from` to `to`, which had `bytes` bytes when it was planned. */
interface PlannedChunk {
  readonly from: number;
  readonly to: number;
  readonly bytes: number;
  readonly read: Promise<Chunk>;
}

/** One batch, which the calls of `entryOf` share while it is read, and afterwards as the last batch. */
class SharedBatch {
  readonly #log: LogState;
  readonly #extent: Extent;
  readonly #cuts: CutWatch;
  readonly #read: Promise<void>;
  #chunk: Chunk | null = null;
  /** For each entry, the offsets at which it starts and ends. Empty if the entries were lost. */
  readonly #offsets: number[] = [];
  #users = 0;

  /** `cuts` must have been created before `extent` was looked up. */
  constructor(log: LogState, extent: Extent, cuts: CutWatch, chunk: Promise<Chunk>) {
    this.#log = log;
    this.#extent = extent;
    this.#cuts = cuts;
    this.#read = chunk.then((read) => {
      this.#chunk = read;
      for (const cursor = new BatchCursor(read.batches); cursor.next() && !cursor.isLost; )
        this.#offsets.push(cursor.start, cursor.end);
    });
  }

  holds(log: LogState, index: number): boolean {
    const { firstIndex, lastIndex } = this.#extent;
    return log === this.#log && firstIndex <= index && index <= lastIndex && !this.#cuts.isBehind;
  }

  /** Resolves with a copy of the entry, or with null if it was lost or the batch has been cut before it. */
  async entry(index: number): Promise<Buffer | null> {
    this.use();
    try {
      await this.#read;
      const at = 2 * (index - this.#extent.firstIndex);
      if (at >= this.#offsets.length) return null;
      return copyOf(this.#chunk!.batches.subarray(this.#offsets[at], this.#offsets[at + 1]));
    } finally {
      this.release();
    }
  }

  use(): void {
    this.#users += 1;
  }

  release(): void {
    if (--this.#users === 0 && this.#chunk !== null) pool.give(this.#chunk.memory);
  }
}

/** A read that waits for room. */
interface Waiting {
  readonly bytes: number;
  readonly start: () => void;
  next: Waiting | null;
}

/** Returns `promise`, which may then reject before anybody awaits it. */
function awaitedLater<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {});
  return promise;
}

export class BatchReads {
  readonly #source: LogSource;
  #bytesInFlight = 0;
  #firstWaiting: Waiting | null = null;
  #lastWaiting: Waiting | null = null;
  /** The batches that `entryOf` is reading, by the log's number and the batch's first index. */
  readonly #shared = new Map<string, SharedBatch>();
  #last: SharedBatch | null = null;

  constructor(source: LogSource) {
    this.#source = source;
  }

  /** Resolves with a copy of an entry, or with null if it was lost. If the log is cut meanwhile, ignore the result. */
  async entryOf(log: LogState, index: number): Promise<Buffer | null> {
    if (this.#last?.holds(log, index)) return await this.#last.entry(index);
    const cuts = new CutWatch(log);
    const extent = await this.#source.extent(log.sublog, index, 0, index);
    const key = `${log.sublog}:${extent.firstIndex}`;
    const shared = this.#shared.get(key);
    if (shared?.holds(log, index)) return await shared.entry(index);
    // The read names the batch by its last entry, which is the last to be dropped.
    const batch = new SharedBatch(log, extent, cuts, this.#read(log.sublog, extent.lastIndex, extent.bytes));
    this.#shared.set(key, batch);
    batch.use();
    try {
      const entry = await batch.entry(index);
      if (!this.#source.isClosed()) this.#keep(batch);
      return entry;
    } finally {
      this.#shared.delete(key);
      batch.release();
    }
  }

  /** Frees the last batch, so that later calls reach the closed source and fail. */
  close(): void {
    this.#keep(null);
  }

  #keep(batch: SharedBatch | null): void {
    batch?.use();
    this.#last?.release();
    this.#last = batch;
  }

  /**
   * Yields the batches that hold the entries from `from` to `to`, a few at a time. If `to` is the lower index, the chunks
   * come in reverse, but the batches within a chunk do not. All batches before a damaged one are yielded. A chunk is
   * valid only until the next is asked for.
   */
  async *chunksOf(
    sublog: number,
    from: number,
    to: number,
    maxChunkBytes = MAX_CHUNK_BYTES,
  ): AsyncGenerator<Uint8Array> {
    const step = from <= to ? 1 : -1;
    const ahead: PlannedChunk[] = [];
    let next = from;
    let chunkBytes = Math.min(FIRST_CHUNK_BYTES, maxChunkBytes);
    for (let taken = 0; ahead.length > 0 || (to - next) * step >= 0; taken++) {
      while ((to - next) * step >= 0 && ahead.length <= Math.min(taken, MAX_CHUNKS_AHEAD)) {
        const extent = await this.#extentOrNull(sublog, next, chunkBytes, to, ahead.length > 0);
        if (extent === null) break;
        const end = step > 0 ? Math.min(to, extent.lastIndex) : Math.max(to, extent.firstIndex);
        const { bytes } = extent;
        ahead.push({ from: next, to: end, bytes, read: awaitedLater(this.#read(sublog, Math.min(next, end), bytes)) });
        next = end + step;
        chunkBytes = Math.min(2 * chunkBytes, maxChunkBytes);
      }
      const due = ahead.shift()!;
      const chunk = await due.read.catch((error: unknown) => {
        if (maxChunkBytes > 0 && isScriptoriumError(error) && error.code === 'CORRUPT') return null;
        throw error;
      });
      // The journal ends a read in front of damage that was found after the planning. Reading batch by batch gets there.
      if (chunk === null || (chunk.batches.length < due.bytes && maxChunkBytes > 0))
        yield* this.chunksOf(sublog, due.from, due.to, 0);
      else {
        yield chunk.batches;
        pool.give(chunk.memory);
      }
    }
  }

  /** Yields the batches of all logs in their order on the disk, a few at a time. Each log's batches are in order. */
  async *chunksOfAll(): AsyncGenerator<Uint8Array> {
    const pass = await this.#source.beginPass();
    // The chunks of a pass must be asked for in order, so they wait for room together.
    const readSome = (): Promise<PromiseSettledResult<Uint8Array>[]> =>
      this.#whenThereIsRoom(MAX_CHUNKS_AHEAD * MAX_CHUNK_BYTES, () =>
        Promise.allSettled(
          Array.from({ length: MAX_CHUNKS_AHEAD }, () => this.#source.readPass(pass, MAX_CHUNK_BYTES)),
        ),
      );
    for (let ahead = readSome(); ; ) {
      const chunks = await ahead;
      ahead = readSome();
      for (const chunk of chunks) {
        if (chunk.status === 'rejected') throw chunk.reason;
        if (chunk.value.length === 0) return;
        yield chunk.value;
      }
    }
  }

  /** An error of a chunk that is planned ahead must not hide the chunks before it. It occurs again at its turn. */
  async #extentOrNull(
    sublog: number,
    from: number,
    bytes: number,
    to: number,
    isAhead: boolean,
  ): Promise<Extent | null> {
    try {
      return await this.#source.extent(sublog, from, bytes, to);
    } catch (error) {
      if (isAhead) return null;
      throw error;
    }
  }

  #read(sublog: number, fromIndex: number, bytes: number): Promise<Chunk> {
    return this.#whenThereIsRoom(bytes, async () => {
      const memory = pool.take(bytes);
      return { batches: asBuffer(await this.#source.read(sublog, fromIndex, bytes, memory)), memory };
    });
  }

  async #whenThereIsRoom<Result>(bytes: number, read: () => Promise<Result>): Promise<Result> {
    const counted = Math.max(bytes, MIN_COUNTED_BYTES);
    if (this.#firstWaiting === null && this.#hasRoomFor(counted)) this.#bytesInFlight += counted;
    else await new Promise<void>((start) => this.#wait({ bytes: counted, start, next: null }));
    try {
      return await read();
    } finally {
      this.#bytesInFlight -= counted;
      this.#startWaiting();
    }
  }

  #hasRoomFor(bytes: number): boolean {
    return this.#bytesInFlight + bytes <= MAX_BYTES_IN_FLIGHT;
  }

  #wait(waiting: Waiting): void {
    if (this.#lastWaiting === null) this.#firstWaiting = waiting;
    else this.#lastWaiting.next = waiting;
    this.#lastWaiting = waiting;
  }

  #startWaiting(): void {
    for (let first = this.#firstWaiting; first !== null && this.#hasRoomFor(first.bytes); first = this.#firstWaiting) {
      this.#firstWaiting = first.next;
      if (first.next === null) this.#lastWaiting = null;
      this.#bytesInFlight += first.bytes;
      first.start();
    }
  }
}
