/**
 * Fetches pages for the readers of one client. A page is the answer to one read: consecutive records of one log.
 *
 * For records in data blobs, the worker may answer with read tokens, and the client then gets the bytes directly from
 * the scribes. If that fails for any reason, the client asks the worker to deliver the same page. Only the worker can
 * tell whether the records have moved, are in the archive, or are lost.
 *
 * A "long" record is too large for a page (over 2 MiB), and is fetched in several parts.
 */

import { systemClock } from '../../../base/clock.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import { logIdAt } from '../format/epochs.ts';
import {
  decodeReadTokenPage,
  isLong,
  MAX_READ_TOKEN_PAGE_BYTES,
  PAGE_BYTES,
  PART_BYTES,
  type ReadTokenPage,
  recordsOf,
} from '../format/flushed-page.ts';
import { MAX_STORED_BYTES } from '../format/out-of-line.ts';
import {
  decodePage,
  decodePageHead,
  decodeRecords,
  encodeRead,
  PART_QUERY,
  type Page,
  type ReadQuery,
} from '../format/queries.ts';
import { joined } from '../format/records.ts';

/**
 * Pages that are read from the scribes grow while their reader is quick. If the reader asks for a page within this time
 * after it asked for the previous one, the page size doubles. Otherwise the size goes back to PAGE_BYTES.
 */
const QUICK_MILLIS = 100;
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

  /** Returns a function that fetches the pages of one reader, and adapts their size to that reader's speed. */
  forReader(ask: Ask, signal?: AbortSignal): FetchPage {
    const options = { ...this.#options, ...(signal && { signal }) };
    let readTokenBytes = PAGE_BYTES;
    let askedAt = Number.NEGATIVE_INFINITY;
    return async (query) => {
      const now = systemClock.now();
      readTokenBytes =
        now - askedAt < QUICK_MILLIS ? Math.min(2 * readTokenBytes, MAX_READ_TOKEN_PAGE_BYTES) : PAGE_BYTES;
      askedAt = now;
      const answer = await ask(encodeRead(now < this.#pausedUntil ? query : { readTokenBytes, ...query }));
      const tokenPage = decodeReadTokenPage(answer);
      if (tokenPage === null) return await this.fromWorker(ask, query, answer);
      const fetch = () => this.#fromScribes(tokenPage, query.limit, options);
      const page = await (tokenPage.extents.some(isLong) ? this.#longReads.run(1, fetch, signal) : fetch());
      return page ?? (await this.fromWorker(ask, query));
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
      return assemble(page, ranges.flat(), limit);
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
      { logId: logIdAt(page, page.end), index: page.end, timestampMillis: long.timestampMillis, bytes: joined(parts) },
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
 */
function assemble({ extents, head, tail }: ReadTokenPage, ranges: Uint8Array[], limit: number): Page {
  const { start, ...log } = decodePageHead(head);
  const runs = extents.map((extent) =>
    recordsOf(
      extent,
      extent.records ?? joined(ranges.splice(0, isLong(extent) ? Math.ceil(extent.bytes / PART_BYTES) : 1)),
    ),
  );
  const firstIndex = extents[0]?.firstIndex ?? start;
  const records = decodeRecords(log, firstIndex, [...runs, tail]).slice(start - firstIndex, start - firstIndex + limit);
  return { records, end: start + records.length, ...log };
}
