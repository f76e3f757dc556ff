/**
 * Gets the pages of one reader. Records in data blobs come straight from the scribes if they can. Whatever goes wrong on that way, the
 * worker is asked for the same page: it knows whether the records have moved, are in the archive, or are lost.
 */

import { systemClock } from '../../../base/clock.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import { MAX_STORED_BYTES } from '../format/out-of-line.ts';
import { logIdAt } from '../format/epochs.ts';
import {
  decodeReadTokenPage,
  isLong,
  MAX_READ_TOKEN_PAGE_BYTES,
  PAGE_BYTES,
  PART_BYTES,
  recordsOf,
  type ReadTokenPage,
} from '../format/flushed-page.ts';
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

/** Pages grow while a reader gets and uses each within this time. So slow links, slow readers and many readers have small ones. */
const QUICK_MILLIS = 100;
/** After a failure, no reader of this client asks for read tokens for so long, and ten times as long as the failure took. */
const PAUSE_MILLIS = 1000;
const PAUSE_FACTOR = 10;

type Ask = (query: Uint8Array) => Promise<Uint8Array>;
export type FetchPage = (query: ReadQuery) => Promise<Page>;

export class PageFetcher {
  readonly #service: LogService;
  readonly #options: CallOptions;
  /** Bounds the long records that are half fetched, however many readers there are. */
  readonly #longReads = new Semaphore(2);
  #pausedUntil: number;

  constructor(service: LogService, options: CallOptions) {
    this.#service = service;
    this.#options = options;
    this.#pausedUntil = service.readRanges === undefined ? Number.POSITIVE_INFINITY : 0;
  }

  /** `ask` sends a query to a worker. */
  forReader(ask: Ask, signal?: AbortSignal): FetchPage {
    const options = { ...this.#options, ...(signal && { signal }) };
    let readTokenBytes = PAGE_BYTES;
    let askedAt = Number.NEGATIVE_INFINITY;
    return async (query) => {
      const now = systemClock.now();
      readTokenBytes = now - askedAt < QUICK_MILLIS ? Math.min(2 * readTokenBytes, MAX_READ_TOKEN_PAGE_BYTES) : PAGE_BYTES;
      askedAt = now;
      const answer = await ask(encodeRead(now < this.#pausedUntil ? query : { readTokenBytes, ...query }));
      const tokenPage = decodeReadTokenPage(answer);
      if (tokenPage === null) return await this.fromWorker(ask, query, answer);
      const fetch = () => this.#fromScribes(tokenPage, query.limit, options);
      const page = await (tokenPage.extents.some(isLong) ? this.#longReads.run(1, fetch, signal) : fetch());
      return page ?? (await this.fromWorker(ask, query));
    };
  }

  /** Asks for no read tokens. `answer`: to the query, if it was asked already. */
  async fromWorker(ask: Ask, query: ReadQuery, answer?: Uint8Array): Promise<Page> {
    const page = decodePage(answer ?? (await ask(encodeRead(query))));
    return page.long === undefined
      ? page
      : await this.#longReads.run(1, () => readPage(ask, { ...query, waitMillis: 0 }));
  }

  /** Null if they do not deliver. */
  async #fromScribes(page: ReadTokenPage, limit: number, options: CallOptions): Promise<Page | null> {
    const since = systemClock.now();
    try {
      const ranges = await Promise.all(page.readTokens.map((readToken) => this.#service.readRanges!(readToken, options)));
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

/** Gets a page from a worker, and if its record is long, all parts of that. */
export async function readPage(ask: Ask, query: ReadQuery): Promise<Page> {
  const { long, ...page } = decodePage(await ask(encodeRead(query)));
  if (long === undefined) return page;
  const parts: Uint8Array[] = [];
  for (let offset = 0; offset < Math.min(long.length, MAX_STORED_BYTES); offset += parts.at(-1)!.length) {
    parts.push(await ask(PART_QUERY.encode({ log: query.log, id: page.id, index: page.end, offset })));
    if (parts.at(-1)!.length === 0) return await readPage(ask, query); // which tells what has become of the record
  }
  return {
    ...page,
    records: [
      { logId: logIdAt(page, page.end), index: page.end, timestampMillis: long.timestampMillis, bytes: joined(parts) },
    ],
    end: page.end + 1,
  };
}

/** `ranges`: the bytes of the extents that are in data blobs; a long one has several. Throws CORRUPT if they are not. */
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
