/** Gets the records of a log, wherever they are: from the state machine, from the cache, or from the scribes. */

import { Semaphore } from '../../../base/concurrency.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { DataBlobStore } from '../../../net/rpc/data-blobs.ts';
import { BLOB_BLOCK_BYTES } from '../../../wire/blob.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import {
  decodeFlushedPage,
  isLong,
  namesExtents,
  PAGE_BYTES,
  PART_BYTES,
  type FlushedPage,
  recordsOf,
} from '../format/flushed-page.ts';
import { decodePageHead, encodeRead, type PartQuery, type ReadQuery } from '../format/queries.ts';
import { RECORD_HEADER_BYTES, recordAfter, recordTime } from '../format/records.ts';
import type { Extent } from '../format/tiers.ts';
import type { Ask, LogHost } from './host.ts';
import { readTokenPage } from './read-token-page.ts';

/** Pages that are being put together from data blobs. Further readers wait, and hold nothing meanwhile. */
const MAX_FLUSHED_READS = 16;
const BARRIER_MILLIS = 5000;
const INDEX_BYTES = 8;
const NOTHING = new Uint8Array(0);

export class PageReader {
  readonly #dataBlobs: DataBlobStore;
  readonly #cache: DataBlobCache;
  readonly #barrier: LogHost['barrier'];
  readonly #reading = new Semaphore(MAX_FLUSHED_READS);

  constructor(dataBlobs: DataBlobStore, barrier: LogHost['barrier']) {
    this.#dataBlobs = dataBlobs;
    this.#cache = new DataBlobCache(dataBlobs);
    this.#barrier = barrier;
  }

  /** Resolves with an encoded `Page` or `ReadTokenPage`, at once even if it is empty. `ask` puts the questions to the state machine. */
  async page(query: ReadQuery, ask: Ask): Promise<Uint8Array> {
    let answer: Uint8Array | null = await ask(encodeRead(query));
    if (!namesExtents(answer)) return answer;
    const tokenPage =
      query.readTokenBytes === undefined ? null : await readTokenPage(this.#dataBlobs, decodeFlushedPage(answer)!, query);
    if (tokenPage !== null) return tokenPage;
    if (!this.#reading.isFree) answer = null;
    return await this.#reading.run(1, async () =>
      this.#resolve(answer ?? (await ask(encodeRead(query))), query, ask, (flushed) => this.#assemble(flushed, query)),
    );
  }

  /** Resolves with the answer to a PART_QUERY. */
  part({ log, id, index, offset }: PartQuery, ask: Ask): Promise<Uint8Array> {
    const query = { log, from: index, sinceMillis: 0, limit: 1, waitMillis: 0 };
    const read = async ({ extents: [extent], head }: FlushedPage): Promise<Uint8Array | Failure> => {
      const start = RECORD_HEADER_BYTES + offset;
      if (decodePageHead(head).id !== id || extent?.firstIndex !== index || !isLong(extent) || start >= extent.bytes)
        return NOTHING;
      const reading = this.#dataBlobs.read(extent.dataBlob, extent.offset + start, Math.min(PART_BYTES, extent.bytes - start));
      return await reading.catch((error: unknown) => ({ dataBlob: extent.dataBlob, error }));
    };
    const askForExtents: Ask = (question) => ask(question).then((answer) => (namesExtents(answer) ? answer : NOTHING));
    return this.#reading.run(1, async () =>
      this.#resolve(await askForExtents(encodeRead(query)), query, askForExtents, read),
    );
  }

  /** A data blob may be emptied and deleted while it is read. It is only missing if the newest state still names it. */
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
      if (failure !== null && flushed.extents.some((extent) => extent.dataBlob === dataBlob)) throw unreadable(query, failure);
      const outcome = await read(flushed);
      if (outcome instanceof Uint8Array) return outcome;
      failure = outcome;
      await this.#barrier(BARRIER_MILLIS);
    }
  }

  async #assemble({ extents, head, tail }: FlushedPage, query: ReadQuery): Promise<Uint8Array | Failure> {
    const page = new PageBuilder(head, query);
    const wanted = extents.filter(({ firstIndex }) => firstIndex - page.start < query.limit);
    for (const extent of wanted) if (extent.records === undefined && !isLong(extent)) this.#cache.readAhead(extent);
    let end = 0;
    for (const extent of extents) {
      // Ending where an extent ends lets each page of a sequential reader be one read of a data blob.
      if (page.isFull || (page.bytes > 0 && page.bytes + extent.bytes > PAGE_BYTES)) return page.encode();
      if (isLong(extent) && extent.oldestMillis >= query.sinceMillis) return page.announce(extent);
      try {
        if (isLong(extent)) page.start = extent.firstIndex + 1;
        else page.add(extent.firstIndex, recordsOf(extent, extent.records ?? (await this.#cache.read(extent))));
      } catch (error) {
        return { dataBlob: extent.dataBlob, error };
      }
      end = extent.firstIndex + extent.count;
    }
    page.add(end, tail);
    return page.encode();
  }
}

interface Failure extends Pick<Extent, 'dataBlob'> {
  readonly error: unknown;
}

/** To a reader, RANGE_GONE would mean that the records were dropped on purpose. */
function unreadable({ log }: ReadQuery, { dataBlob, error }: Failure): unknown {
  if (!isScriptoriumError(error) || error.code !== 'RANGE_GONE') return error;
  return new ScriptoriumError('CORRUPT', `no scribe has data blob ${dataBlob}, which holds records of ${log}`, { cause: error });
}

/** Takes consecutive records, and keeps those that a query wants. */
class PageBuilder {
  /** Index of the first record of the page, as far as it is known. */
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

  add(firstIndex: number, records: Uint8Array): void {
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
    this.#parts.push(records.subarray(at, end));
    this.bytes += end - at;
  }

  /** The page that has only the header of a long record. */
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
/** Nothing is read ahead while so much is on its way: it would be evicted before it is wanted. */
const MAX_LOADING_BYTES = MAX_CACHED_BYTES / 2;

interface Part {
  readonly length: number;
  readonly bytes: Promise<Uint8Array>;
}

/** A read cache: the parts of data blobs that were read last. Data blobs never change, so nothing here is ever out of date. */
class DataBlobCache {
  readonly #dataBlobs: DataBlobStore;
  /** By data blob and offset, the most recently used last. */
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

  #partOf({ dataBlob, offset, bytes }: Extent): Part {
    const key = `${dataBlob} ${offset}`;
    const found = this.#evict(key);
    const part = found?.length === bytes ? found : this.#load(key, dataBlob, offset, bytes);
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

/** The bytes are a view of the whole blocks that a scribe has sent. */
const weightOf = ({ length }: Part): number => length + 2 * BLOB_BLOCK_BYTES;
