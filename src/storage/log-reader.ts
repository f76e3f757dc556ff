/**
 * Reads one log of a `DurableLog` or a `ReadOnlyLog`: single entries, ranges in either direction, and its snapshot.
 *
 * Reads are asynchronous, so `truncateSuffix` may remove the newest entries during a read. That is called a cut. A
 * reader never mixes entries that a cut removed with the entries that replaced them. It detects cuts with a `CutWatch`:
 * - `isBehind` is true after a new cut.
 * - `catchUp(index)` resets `isBehind`, and throws RANGE_GONE if a new cut removed the entry `index`.
 */
import { isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import { BOOLEAN, checkArgument, INDEX, integer, optionsCheck } from '../base/options.ts';
import { copyOf, unpinned } from '../base/unpinned.ts';
import { BatchCursor } from '../wire/batch/batch.ts';
import { LastBatch } from './last-batch.ts';
import { type StoredSnapshot, snapshotSublog } from './log-snapshots.ts';
import { CutWatch, type LogState } from './log-state.ts';

/** Options of `read`. */
export interface ReadOptions {
  /**
   * Index of the first entry that is wanted.
   * @defaultValue `firstIndex`; with `reverse`, `lastIndex`
   */
  readonly from?: number;
  /**
   * Maximum number of entries.
   * @defaultValue all
   */
  readonly limit?: number;
  /**
   * Whether to read from newer entries to older ones.
   * @defaultValue false
   */
  readonly reverse?: boolean;
}

/** What `read` and `follow` yield. */
export interface LogEntry {
  /** The entry's place in its log, from 1. */
  readonly index: number;
  /** The entry's bytes. You may keep them: they hold at most 8 KiB of memory, or four times their size. */
  readonly bytes: Uint8Array;
}

/**
 * A snapshot that `saveSnapshot` has stored. Iterate over it to get its pieces, each verified against its checksum. The
 * iteration throws RANGE_GONE if a newer snapshot has replaced this one. It can also throw CORRUPT, IO_ERROR or CLOSED.
 */
export interface LogSnapshot extends AsyncIterable<Uint8Array> {
  /**
   * Index of the last entry that the snapshot covers. Continue with `read({ from: index + 1 })`. That call throws
   * RANGE_GONE if a newer snapshot has since replaced the entry at `index + 1`.
   */
  readonly index: number;
  /** Total size of all pieces in bytes. */
  readonly byteLength: number;
}

/** Lets `follow` wait at the end of the log. `changed` resolves when the log changes, and `isStopped` ends the loop. */
interface Following {
  isStopped(): boolean;
  changed(): Promise<void>;
}

const checkReadOptions = optionsCheck<ReadOptions>({ from: INDEX, limit: integer(1), reverse: BOOLEAN });
const ANY_INDEX = integer(0);

/**
 * A reader fetches a log in chunks. The first chunk is small, so that reading one entry is fast. Each further chunk is
 * twice as large, up to the maximum, so that reading a whole log is fast too.
 */
const FIRST_CHUNK_BYTES = 64 * 1024;
const MAX_CHUNK_BYTES = 1024 * 1024;
const grown = (chunkBytes: number): number => Math.min(chunkBytes * 2, MAX_CHUNK_BYTES);

/**
 * Reads up to about `maxBytes` of batches, beginning with the batch that holds the entry `index`. If the read fails and
 * there is a new cut, the cut may be the cause. The function then returns an empty cursor instead of throwing, so that
 * the caller handles the cut and retries.
 */
async function readChunk(log: LogState, cuts: CutWatch, index: number, maxBytes: number): Promise<BatchCursor> {
  try {
    return new BatchCursor(await log.source.read(log.sublog, index, maxBytes));
  } catch (error) {
    if (!cuts.isBehind) throw error;
    return new BatchCursor(new Uint8Array(0));
  }
}

/** Yields the entries `from` to `to`. With `following`, waits at the end of the log for further entries. */
export async function* readForwards(
  log: LogState,
  cuts: CutWatch,
  from: number,
  to: number,
  following?: Following,
): AsyncGenerator<LogEntry, void, undefined> {
  let next = from;
  let last = to;
  let chunkBytes = FIRST_CHUNK_BYTES;
  while (next <= last && !following?.isStopped()) {
    if (cuts.isBehind) {
      // Throws if a cut has removed `next - 1`, the entry yielded last. `kept` is the highest index that survived.
      const kept = cuts.catchUp(next - 1);
      if (following === undefined) last = Math.min(last, kept);
    } else if (following !== undefined && next > log.lastIndex) {
      await following.changed();
    } else {
      const cursor = await readChunk(log, cuts, next, chunkBytes);
      chunkBytes = grown(chunkBytes);
      for (let bytes = cursor.next(); bytes !== null && !cuts.isBehind; bytes = cursor.next()) {
        if (cursor.index < next) continue;
        if (cursor.index > last || following?.isStopped()) return;
        // The journal can return a new entry shortly before `log.lastIndex` is raised to it. Do not yield it yet.
        if (cursor.index > log.lastIndex) break;
        yield { index: cursor.index, bytes: unpinned(bytes) };
        next = cursor.index + 1;
      }
    }
  }
}

/** Yields the entries from `from` down to `to`. Throws RANGE_GONE if a cut removes entry `from` during the read. */
async function* readBackwards(
  log: LogState,
  cuts: CutWatch,
  from: number,
  to: number,
): AsyncGenerator<LogEntry, void, undefined> {
  for (let next = from, chunkBytes = FIRST_CHUNK_BYTES; next >= to; chunkBytes = grown(chunkBytes)) {
    const batches = log.source.readThrough(log.sublog, next, chunkBytes).finally(() => cuts.catchUp(from));
    const cursor = new BatchCursor(await batches);
    const entries: Uint8Array[] = [];
    for (let bytes = cursor.next(); bytes !== null && cursor.index <= next; bytes = cursor.next()) {
      if (cursor.index >= to) entries.push(bytes);
    }
    for (const bytes of entries.reverse()) {
      cuts.catchUp(from);
      yield { index: next--, bytes: unpinned(bytes) };
    }
  }
}

async function* readPieces(log: LogState, { firstPiece, lastPiece }: StoredSnapshot): AsyncGenerator<Uint8Array> {
  const explain = (cause: unknown): never => {
    if (!isScriptoriumError(cause)) throw cause;
    const why = log.snapshot?.firstPiece === firstPiece ? cause.message : 'a newer snapshot has replaced it';
    throw new ScriptoriumError(cause.code, `the snapshot of log ${log.sublog} cannot be read: ${why}`, { cause });
  };
  for (let next = firstPiece; next <= lastPiece; ) {
    // The pieces of all snapshots of this log are entries of one sublog. Read only one batch at a time: a larger read
    // could reach into a newer, unfinished snapshot, whose pieces may be dropped at any time.
    const cursor = new BatchCursor(await log.source.read(snapshotSublog(log.sublog), next, 0).catch(explain));
    for (let bytes = cursor.next(); bytes !== null; bytes = cursor.next()) yield unpinned(bytes);
    next = cursor.index + 1;
  }
}

/** The methods that read one log. Indexes start at 1 and have no gaps. An entry is visible once it is durable. */
export class LogReader {
  readonly #log: LogState;

  /** @internal */
  constructor(log: LogState) {
    this.#log = log;
  }

  /** Index of the oldest entry. In an empty log, the index that the next entry will get. */
  get firstIndex(): number {
    return this.#log.firstIndex;
  }

  /**
   * Index of the last durable entry, or `firstIndex - 1` if the log has no entry. It can be ahead of what your code has
   * applied, because it rises before the callers of the appends continue.
   */
  get lastIndex(): number {
    return this.#log.lastIndex;
  }

  /**
   * A copy of the small value that `setValue` has stored with the log, or null if there is none. A new value is visible
   * once it is durable. Truncations and snapshots do not remove the value.
   */
  get value(): Uint8Array | null {
    return this.#log.value?.length ? Buffer.from(this.#log.value) : null;
  }

  /** The newest complete snapshot, or null. */
  get snapshot(): LogSnapshot | null {
    const log = this.#log;
    const stored = log.snapshot;
    if (stored === null) return null;
    return {
      index: log.firstIndex - 1,
      byteLength: stored.bytes,
      [Symbol.asyncIterator]: () => readPieces(log, stored),
    };
  }

  /**
   * Resolves with a copy of one entry, or with null if `index` is not between `firstIndex` and `lastIndex`. The log
   * keeps the last batch that this method has read, so getting a neighbouring entry needs no further read.
   * @example const newest = await log.get(log.lastIndex);
   * @throws RANGE_GONE if the entry is dropped and its segment freed during the read; CORRUPT, IO_ERROR, BAD_OPTION,
   * CLOSED.
   */
  async get(index: number): Promise<Uint8Array | null> {
    checkArgument('index', index, ANY_INDEX);
    const log = this.#log;
    if (index < log.firstIndex || index > log.lastIndex) return null;
    const cuts = new CutWatch(log);
    const bytes = await LastBatch.of(log.source)
      .entry(log, index)
      .catch((error: unknown) => {
        if (cuts.isBehind) return null; // The cut may be the cause.
        throw error;
      });
    if (cuts.catchUp(0) < index) return null;
    return bytes === null ? this.get(index) : copyOf(bytes);
  }

  /**
   * Yields the entries that the log has at the time of the call, in order or in reverse.
   * @example for await (const { index, bytes } of log.read({ reverse: true, limit: 10 })) console.log(index, bytes);
   * @throws RANGE_GONE if the next entry was dropped, or if `truncateSuffix` removed an entry that was already yielded
   * (the error then has `nextIndex`); CORRUPT, IO_ERROR, BAD_OPTION, CLOSED.
   */
  read(options: ReadOptions = {}): AsyncGenerator<LogEntry, void, undefined> {
    checkReadOptions(options);
    const log = this.#log;
    const { firstIndex, lastIndex } = log;
    const {
      reverse = false,
      limit = Number.POSITIVE_INFINITY,
      from = reverse ? Number.POSITIVE_INFINITY : firstIndex,
    } = options;
    if (!reverse) return readForwards(log, new CutWatch(log), from, Math.min(lastIndex, from + limit - 1));
    const newest = Math.min(from, lastIndex);
    return readBackwards(log, new CutWatch(log), newest, Math.max(Math.min(from, firstIndex), newest - limit + 1));
  }
}
