/**
 * Answers reads of named logs on a worker. The answer to a read is a page: consecutive records, up to about 1 MiB.
 *
 * The state machine returns a finished page only if the records are in memory. Otherwise it returns their extents,
 * which say where in the data blobs the records lie. `PageReader` then either gives the client read tokens for those
 * extents, or fetches the bytes through a cache and builds the page. A long record (over 2 MiB) is too large for a
 * page, and is read in parts.
 */

import { BufferPool } from '../../../base/buffer-pool.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { DataBlobStore } from '../../../net/rpc/data-blobs.ts';
import { BLOB_BLOCK_BYTES } from '../../../wire/blob.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import {
  decodeFlushedPage,
  type FlushedPage,
  isLong,
  namesExtents,
  PAGE_BYTES,
  PART_BYTES,
  recordsOf,
} from '../format/flushed-page.ts';
import { decodePageHead, encodeRead, type PartQuery, type ReadQuery } from '../format/queries.ts';
import { RECORD_HEADER_BYTES, recordAfter, recordTime } from '../format/records.ts';
import type { Extent } from '../format/tiers.ts';
import type { Ask, LogHost } from './host.ts';
import { Landmarks } from './landmarks.ts';
import { readTokenPage } from './read-token-page.ts';

/**
 * Maximum number of pages that are built from data blobs concurrently. Further reads wait without holding any buffers.
 */
const MAX_FLUSHED_READS = 16;
/**
 * How long the worker may take to catch up with the replicated log after it has failed to read a data blob. Compaction
 * may have just moved the records, and the worker catches up to learn their new place (see `#resolve`).
 */
const BARRIER_MILLIS = 5000;
/** An extent is skimmed if it has more than these bytes, and a read wants at most this share of its records. */
const SKIMMED = { bytes: 32 * 1024, share: 1 / 4 };
const skimming = new BufferPool(8 * PAGE_BYTES);
const INDEX_BYTES = 8;
const NOTHING = new Uint8Array(0);

export class PageReader {
  readonly #dataBlobs: DataBlobStore;
  readonly #cache: DataBlobCache;
  readonly #landmarks = new Landmarks();
  readonly #barrier: LogHost['barrier'];
  readonly #reading = new Semaphore(MAX_FLUSHED_READS);

  constructor(dataBlobs: DataBlobStore, barrier: LogHost['barrier']) {
    this.#dataBlobs = dataBlobs;
    this.#cache = new DataBlobCache(dataBlobs);
    this.#barrier = barrier;
  }

  /**
   * Resolves with an encoded `Page` or `ReadTokenPage`, without waiting for new records. `ask` queries the state
   * machine.
   */
  async page(query: ReadQuery, ask: Ask): Promise<Uint8Array> {
    let answer: Uint8Array | null = await ask(encodeRead(query));
    if (!namesExtents(answer)) return answer;
    const tokenPage =
      query.readTokenBytes === undefined
        ? null
        : await readTokenPage(this.#dataBlobs, decodeFlushedPage(answer)!, query);
    if (tokenPage !== null) return tokenPage;
    // If this read must wait for the semaphore, discard the answer to save memory, and query again after the wait.
    if (!this.#reading.isFree) answer = null;
    return await this.#reading.run(1, async () =>
      this.#resolve(answer ?? (await ask(encodeRead(query))), query, ask, (flushed) => this.#assemble(flushed, query)),
    );
  }

  /** Answers a PART_QUERY: resolves with one part of a long record, or with no bytes if the record is gone. */
  part({ log, id, index, offset }: PartQuery, ask: Ask): Promise<Uint8Array> {
    const query = { log, from: index, sinceMillis: 0, limit: 1, waitMillis: 0 };
    const read = async ({ extents: [extent], head }: FlushedPage): Promise<Uint8Array | Failure> => {
      const start = RECORD_HEADER_BYTES + offset;
      if (decodePageHead(head).id !== id || extent?.firstIndex !== index || !isLong(extent) || start >= extent.bytes)
        return NOTHING;
      const reading = this.#dataBlobs.read(
        extent.dataBlob,
        extent.offset + start,
        Math.min(PART_BYTES, extent.bytes - start),
      );
      return await reading.catch((error: unknown) => ({ dataBlob: extent.dataBlob, error }));
    };
    const askForExtents: Ask = (question) => ask(question).then((answer) => (namesExtents(answer) ? answer : NOTHING));
    return this.#reading.run(1, async () =>
      this.#resolve(await askForExtents(encodeRead(query)), query, askForExtents, read),
    );
  }

  /**
   * Turns the state machine's answer `first` into bytes for the client, using `read` if the answer lists extents.
   *
   * Compaction may move the records and delete their data blob during the read. So after a failed read, this method
   * catches up with the replicated log and queries the state machine again. It reports the failed read only if the new
   * answer still names the data blob that failed.
   */
  async #resolve(
    first: Uint8Array,
    query: ReadQuery,
    ask: Ask,
    read: (flushed: FlushedPage) => Promise<Uint8Array | Failure>,
  ): Promise<Uint8Array> {
    let failure: Failure | null = null;
    for (let answer = first; ; answer = await ask(encodeRead(query))) {
      const flushed = decodeFlushedPage(answer);
      if (flushed === null) return answer;
      const dataBlob = failure?.dataBlob;
      if (failure !== null && flushed.extents.some((extent) => extent.dataBlob === dataBlob))
        throw unreadable(query, failure);
      const outcome = await read(flushed);
      if (outcome instanceof Uint8Array) return outcome;
      failure = outcome;
      await this.#barrier(BARRIER_MILLIS);
    }
  }

  /** Fetches the extents and builds the page. If a data blob cannot be read, returns a `Failure` and does not throw. */
  async #assemble({ extents, head, tail }: FlushedPage, query: ReadQuery): Promise<Uint8Array | Failure> {
    const page = new PageBuilder(head, query);
    const endIndex = page.start + query.limit;
    const partOf = (extent: Extent): Extent =>
      this.#cache.has(extent) ? extent : this.#landmarks.partOf(extent, page.start, endIndex);
    const wanted = extents.filter(({ firstIndex }) => firstIndex < endIndex);
    // With a time, `page.start` is only a lower bound, so it does not tell which records are wanted.
    const parts = query.sinceMillis > 0 ? extents : wanted.map(partOf);
    const isSkimmed = ({ bytes, count }: Extent): boolean =>
      bytes > SKIMMED.bytes && query.limit <= SKIMMED.share * count;
    for (const part of parts.slice(0, wanted.length))
      if (part.records === undefined && !isLong(part) && !isSkimmed(part)) this.#cache.readAhead(part);
    let end = 0;
    for (const extent of parts) {
      // Stop before an extent that does not fit. If the page ended inside that extent, a sequential reader would need
      // the same extent again for its next page.
      if (page.isFull || (page.bytes > 0 && page.bytes + extent.bytes > PAGE_BYTES)) return page.encode();
      if (isLong(extent) && extent.oldestMillis >= query.sinceMillis) return page.announce(extent);
      try {
        if (isLong(extent)) page.start = extent.firstIndex + 1;
        else if (extent.records !== undefined) page.add(extent.firstIndex, recordsOf(extent, extent.records));
        else if (isSkimmed(extent) && !this.#cache.has(extent)) await this.#skim(extent, page);
        else page.add(extent.firstIndex, recordsOf(extent, await this.#cache.read(extent)));
      } catch (error) {
        return { dataBlob: extent.dataBlob, error };
      }
      end = extent.firstIndex + extent.count;
    }
    if (!page.isFull) page.add(end, tail);
    return page.encode();
  }

  /**
   * Adds a few records of a long extent to the page, and notes the extent's landmarks. Reads at random would only churn
   * the cache, so the extent is cached only if it has come over the network.
   */
  async #skim(extent: Extent, page: PageBuilder): Promise<void> {
    const memory = skimming.take(extent.bytes);
    const bytes = await this.#dataBlobs.read(extent.dataBlob, extent.offset, extent.bytes, memory);
    const records = recordsOf(extent, bytes);
    this.#landmarks.note(extent, records);
    page.add(extent.firstIndex, records, true);
    if (bytes.buffer === memory.buffer) skimming.give(memory);
    else this.#cache.put(extent, bytes);
  }
}

interface Failure extends Pick<Extent, 'dataBlob'> {
  readonly error: unknown;
}

/**
 * Converts a failed read of a data blob into the error for the client. RANGE_GONE becomes CORRUPT, because the client
 * would take RANGE_GONE to mean that the records were trimmed on purpose.
 */
function unreadable({ log }: ReadQuery, { dataBlob, error }: Failure): unknown {
  if (!isScriptoriumError(error) || error.code !== 'RANGE_GONE') return error;
  return new ScriptoriumError('CORRUPT', `no scribe has data blob ${dataBlob}, which holds records of ${log}`, {
    cause: error,
  });
}

/** Builds a page from consecutive records. Skips records before the query's index or time, and stops at its limit. */
class PageBuilder {
  /** Index of the page's first record. It advances while leading records are skipped. */
  start: number;
  bytes = 0;
  readonly #head: Uint8Array;
  readonly #parts: Uint8Array[] = [];
  readonly #sinceMillis: number;
  #left: number;

  constructor(head: Uint8Array, { limit, sinceMillis }: ReadQuery) {
    this.#head = head.subarray(0, -INDEX_BYTES);
    this.start = new ByteReader(head, this.#head.length).u64();
    this.#sinceMillis = sinceMillis;
    this.#left = limit;
  }

  get isFull(): boolean {
    return this.#left === 0 || this.bytes >= PAGE_BYTES;
  }

  add(firstIndex: number, records: Uint8Array, mustCopy = false): void {
    let at = 0;
    if (this.bytes === 0 && records.length > 0) {
      let index = firstIndex;
      for (; at < records.length && (index < this.start || recordTime(records, at) < this.#sinceMillis); index++)
        at = recordAfter(records, at);
      this.start = index;
    }
    let end = at;
    for (; end < records.length && this.#left > 0 && this.bytes + end - at < PAGE_BYTES; this.#left--)
      end = recordAfter(records, end);
    this.#parts.push(mustCopy ? Buffer.from(records.subarray(at, end)) : records.subarray(at, end));
    this.bytes += end - at;
  }

  /** Returns a page with only the header of a long record. The client then fetches the record in parts. */
  announce({ firstIndex, bytes, oldestMillis }: Extent): Uint8Array {
    const header = new ByteWriter(RECORD_HEADER_BYTES);
    header.u32(bytes - RECORD_HEADER_BYTES);
    header.u64(oldestMillis);
    this.start = firstIndex;
    this.#parts.push(header.written());
    return this.encode();
  }

  encode(): Uint8Array {
    const start = new ByteWriter(INDEX_BYTES);
    start.u64(this.start);
    return Buffer.concat([this.#head, start.written(), ...this.#parts]);
  }
}

const MAX_CACHED_BYTES = 16 * 1024 * 1024;
/**
 * The cache does not read ahead while this many bytes are being loaded. If it read much further ahead, it would evict
 * ranges before they are used.
 */
const MAX_LOADING_BYTES = MAX_CACHED_BYTES / 2;

interface Part {
  readonly length: number;
  readonly bytes: Promise<Uint8Array>;
}

/** An LRU cache of ranges of data blobs. Data blobs are immutable, so an entry never needs to be invalidated. */
class DataBlobCache {
  readonly #dataBlobs: DataBlobStore;
  /** Keyed by data blob and offset. The most recently used entry comes last. */
  readonly #parts = new Map<string, Part>();
  #cachedBytes = 0;
  #loadingBytes = 0;

  constructor(dataBlobs: DataBlobStore) {
    this.#dataBlobs = dataBlobs;
  }

  async read(extent: Extent): Promise<Uint8Array> {
    return await this.#partOf(extent).bytes;
  }

  readAhead(extent: Extent): void {
    if (this.#loadingBytes < MAX_LOADING_BYTES) this.#partOf(extent);
  }

  has({ dataBlob, offset, bytes }: Extent): boolean {
    return this.#parts.get(`${dataBlob} ${offset}`)?.length === bytes;
  }

  put(extent: Extent, bytes: Uint8Array): void {
    this.#partOf(extent, { length: extent.bytes, bytes: Promise.resolve(bytes) });
  }

  #partOf({ dataBlob, offset, bytes }: Extent, given?: Part): Part {
    const key = `${dataBlob} ${offset}`;
    const found = this.#evict(key);
    const part = found?.length === bytes ? found : (given ?? this.#load(key, dataBlob, offset, bytes));
    this.#parts.set(key, part);
    this.#cachedBytes += weightOf(part);
    for (const oldest of this.#parts.keys()) {
      if (this.#cachedBytes <= MAX_CACHED_BYTES) break;
      this.#evict(oldest);
    }
    return part;
  }

  #load(key: string, dataBlob: number, start: number, length: number): Part {
    const part = { length, bytes: this.#dataBlobs.read(dataBlob, start, length) };
    this.#loadingBytes += length;
    void part.bytes
      .catch(() => this.#parts.get(key) === part && this.#evict(key))
      .then(() => (this.#loadingBytes -= length));
    return part;
  }

  #evict(key: string): Part | undefined {
    const part = this.#parts.get(key);
    if (part !== undefined) this.#cachedBytes -= weightOf(part);
    this.#parts.delete(key);
    return part;
  }
}

/**
 * Returns the most memory that a cache entry can occupy. Data blobs are read in whole blocks, so the buffer behind the
 * entry may be up to one block longer at each end.
 */
const weightOf = ({ length }: Part): number => length + 2 * BLOB_BLOCK_BYTES;
