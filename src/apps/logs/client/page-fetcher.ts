/**
 * Fetches pages for the readers of one client. A page is the answer to one read: consecutive records of one log.
 *
 * For records in data blobs, the worker may answer with read tokens, and the client then gets the bytes directly from
 * the scribes. If that fails for any reason, the client asks the worker to deliver the same page. Only the worker can
 * tell whether the records have moved, are in the archive, or are lost.
 *
 * A "long" record is too large for a page (over 2 MiB), and is fetched in several parts.
 */

import { asBuffer } from '../../../base/bytes.ts';
import { systemClock } from '../../../base/clock.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import { logIdAt } from '../format/epochs.ts';
import {
  decodeReadTokenPage,
  isLong,
  MAX_READ_TOKEN_BYTES,
  PAGE_BYTES,
  PART_BYTES,
  type ReadTokenPage,
  storedRecordsOf,
} from '../format/flushed-page.ts';
import { MAX_STORED_BYTES } from '../format/out-of-line.ts';
import {
  decodePage,
  decodePageHead,
  decodeRecords,
  encodeRead,
  type LogRecord,
  PART_QUERY,
  type Page,
  type ReadQuery,
} from '../format/queries.ts';
import { joined } from '../format/records.ts';
import { unpinnedRecord } from './decoder.ts';
import { OwnRecords } from './own-records.ts';
import { ReadPlan } from './read-plan.ts';

/**
 * A reader counts as quick if it asks for a page within this time after it asked for the previous one, so its network
 * must be quick too. After a page of more than PAGE_BYTES, the time is longer in proportion. A quick reader fetches
 * ahead. If it uses up a plan, its next plan is GROWTH times as long.
 */
const QUICK_MILLIS = 100;
const GROWTH = 4;
/**
 * After a failed read from the scribes, the client reads only through the worker for a while. This pause lasts
 * PAUSE_MILLIS + PAUSE_FACTOR * (the duration of the failed read).
 */
const PAUSE_MILLIS = 1000;
const PAUSE_FACTOR = 10;

/** Sends a query to a worker, and resolves with the answer. */
type Ask = (query: Uint8Array) => Promise<Uint8Array>;
export type FetchPage = (query: ReadQuery) => Promise<Page>;

export class PageFetcher {
  readonly #service: LogService;
  readonly #options: CallOptions;
  /** Limits how many long records are fetched concurrently, in order to bound their memory. */
  readonly #longReads = new Semaphore(2);
  /**
   * Until this time on `systemClock`, no read tokens are requested, so all pages come from the worker. Infinite if
   * `#service` cannot read from the scribes at all.
   */
  #pausedUntil: number;

  constructor(service: LogService, options: CallOptions) {
    this.#service = service;
    this.#options = options;
    this.#pausedUntil = service.readRanges === undefined ? Number.POSITIVE_INFINITY : 0;
  }

  /**
   * Returns a function that fetches the pages of one reader, one call after the other. The quicker the reader is, the
   * more pages one answer of the worker covers (read-plan.ts).
   */
  forReader(ask: Ask, signal?: AbortSignal): FetchPage {
    const options = { ...this.#options, ...(signal && { signal }) };
    const fromScribes = (page: ReadTokenPage, limit: number): Promise<Page | null> => {
      const fetch = () => this.#fromScribes(page, limit, options);
      return page.extents.some(isLong) ? this.#longReads.run(1, fetch, signal) : fetch();
    };
    let plan: ReadPlan | null = null;
    let readTokenBytes = PAGE_BYTES;
    let askedAt = Number.NEGATIVE_INFINITY;
    return async (query) => {
      const now = systemClock.now();
      const isQuick = now - askedAt < QUICK_MILLIS * Math.max(1, (plan?.takenBytes ?? 0) / PAGE_BYTES);
      askedAt = now;
      // The plan is put back only after a success, so that the worker is asked again after any failure.
      let current = plan;
      plan = null;
      if (current?.answers(query) !== true) {
        if (!isQuick || current === null) readTokenBytes = PAGE_BYTES;
        else if (current.isUsedUp) readTokenBytes = Math.min(GROWTH * readTokenBytes, MAX_READ_TOKEN_BYTES);
        const answer = await ask(encodeRead(now < this.#pausedUntil ? query : { readTokenBytes, ...query }));
        const tokenPage = decodeReadTokenPage(answer);
        if (tokenPage === null) return await this.fromWorker(ask, query, answer);
        current = new ReadPlan(tokenPage, query.limit, fromScribes);
      }
      const page = await current.take(isQuick);
      if (page === null) return await this.fromWorker(ask, query);
      plan = current;
      return page;
    };
  }

  /** Gets a page from the worker, without read tokens. Pass `answer` if the worker has already answered the query. */
  async fromWorker(ask: Ask, query: ReadQuery, answer?: Uint8Array): Promise<Page> {
    const page = decodePage(answer ?? (await ask(encodeRead(query))));
    return page.long === undefined
      ? page
      : await this.#longReads.run(1, () => readPage(ask, { ...query, waitMillis: 0 }));
  }

  /** Reads the page's bytes from the scribes. Resolves with null if that fails. */
  async #fromScribes(page: ReadTokenPage, limit: number, options: CallOptions): Promise<Page | null> {
    const since = systemClock.now();
    try {
      const ranges = await Promise.all(
        page.readTokens.map((readToken) => this.#service.readRanges!(readToken, options)),
      );
      return assemble(page, ranges.flat(), limit, () => {
        for (const ofToken of ranges) ofToken.release?.();
      });
    } catch (error) {
      options.signal?.throwIfAborted();
      if (!isScriptoriumError(error)) throw error;
      const now = systemClock.now();
      this.#pausedUntil = Math.max(this.#pausedUntil, now + PAUSE_MILLIS + PAUSE_FACTOR * (now - since));
      return null;
    }
  }
}

/**
 * Gets a page from a worker. For a long record, the worker sends only the record's header. This function then fetches
 * all parts of the record, and returns a page with the complete record.
 */
export async function readPage(ask: Ask, query: ReadQuery): Promise<Page> {
  const { long, ...page } = decodePage(await ask(encodeRead(query)));
  if (long === undefined) return page;
  const parts: Uint8Array[] = [];
  for (let offset = 0; offset < Math.min(long.length, MAX_STORED_BYTES); offset += parts.at(-1)!.length) {
    parts.push(await ask(PART_QUERY.encode({ log: query.log, id: page.id, index: page.end, offset })));
    // An empty part means that the record is gone. Reading the page again shows whether it was trimmed or deleted.
    if (parts.at(-1)!.length === 0) return await readPage(ask, query);
  }
  return {
    ...page,
    records: [
      {
        logId: logIdAt(page, page.end),
        index: page.end,
        timestampMillis: long.timestampMillis,
        bytes: asBuffer(joined(parts)),
      },
    ],
    end: page.end + 1,
  };
}

/**
 * Builds a page from the bytes that the scribes have returned. The page's extents (runs of consecutive records in a
 * data blob) say which records these bytes hold. Throws CORRUPT if the bytes do not match the extents.
 * @param ranges The bytes of the extents, in order. The number of array elements for each extent is:
 * - zero, if the worker has already sent the bytes in `extent.records`;
 * - one per part, if the extent is a long record;
 * - one otherwise.
 * @param release Is called once the records are decoded. They are not views of `ranges`.
 */
function assemble(page: ReadTokenPage, ranges: Uint8Array[], limit: number, release: () => void): Page {
  const { extents, head, tail } = page;
  const { start, ...log } = decodePageHead(head);
  const runs = extents.map((extent) => {
    const parts = ranges.splice(0, extent.records ? 0 : isLong(extent) ? Math.ceil(extent.bytes / PART_BYTES) : 1);
    const bytes = storedRecordsOf(extent, extent.records ?? joined(parts));
    // Joining several parts copies them.
    return { bytes, oldestMillis: extent.oldestMillis, isOwn: parts.length > 1 };
  });
  const firstIndex = extents[0]?.firstIndex ?? start;
  const tailIndex = extents.reduce((index, { count }) => index + count, firstIndex);
  const ofTail = decodeRecords(log, tailIndex, [tail]);
  const end = Math.max(start, Math.min(start + limit, tailIndex + ofTail.length));
  const records = new OwnRecords(log, firstIndex, runs);
  return new LazyPage(log, start, end, batchesBetween(start, end, records, ofTail, release));
}

/** Yields the records from index `start` up to but not including `end`, first of `records` and then of `ofTail`. */
function* batchesBetween(
  start: number,
  end: number,
  records: OwnRecords,
  ofTail: readonly LogRecord[],
  release: () => void,
): Generator<readonly LogRecord[], void> {
  const isWanted = ({ index }: LogRecord): boolean => index >= start && index < end;
  while (!records.isAtEnd) {
    const batch = records.nextBatch();
    if (records.isAtEnd) release();
    yield isWanted(batch[0]!) && isWanted(batch.at(-1)!) ? batch : batch.filter(isWanted);
  }
  if (ofTail.length > 0) yield ofTail.filter(isWanted).map(unpinnedRecord);
}

/**
 * Returns the records of a page in batches, which may be empty. A reader may keep any record without keeping the whole
 * page alive. Call this function only once for a page, and do not use `page.records` afterwards.
 */
export const batchesOf = (page: Page): Iterable<readonly LogRecord[]> =>
  page instanceof LazyPage ? page.takeBatches() : [page.records.map(unpinnedRecord)];

/** Returns how many records a page has, without decoding them. */
export const recordCountOf = (page: Page): number => (page instanceof LazyPage ? page.count : page.records.length);

/**
 * A page that decodes its records when they are first used. If the pages that are fetched ahead had an object for each
 * record, V8 would have to move all those objects in its collections. An object literal with a getter
 * would not do: V8 puts such a getter into the old generation, where it keeps the records alive until a full collection.
 */
class LazyPage implements Page {
  readonly id: number;
  readonly epochs: Page['epochs'];
  readonly isClosed: boolean;
  readonly firstIndex: number;
  readonly nextIndex: number;
  readonly end: number;
  readonly count: number;
  #batches: Iterable<readonly LogRecord[]> | null;
  #records: readonly LogRecord[] | undefined;

  constructor(log: Omit<Page, 'records' | 'end'>, start: number, end: number, batches: Iterable<readonly LogRecord[]>) {
    this.id = log.id;
    this.epochs = log.epochs;
    this.isClosed = log.isClosed;
    this.firstIndex = log.firstIndex;
    this.nextIndex = log.nextIndex;
    this.end = end;
    this.count = end - start;
    this.#batches = batches;
  }

  get records(): readonly LogRecord[] {
    this.#records ??= ([] as LogRecord[]).concat(...this.takeBatches());
    return this.#records;
  }

  takeBatches(): Iterable<readonly LogRecord[]> {
    if (this.#records !== undefined) return [this.#records];
    const batches = this.#batches;
    assert(batches !== null, 'the records of a page are decoded only once');
    this.#batches = null;
    return batches;
  }
}
