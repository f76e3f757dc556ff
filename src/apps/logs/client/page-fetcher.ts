/**
 * Gets the pages of one reader. Packed records come straight from the scribes if they can. Whatever goes wrong on that way, the
 * worker is asked for the same page: it knows whether the records have moved, are in the archive, or are lost.
 */
import { type CallOptions, isScriptoriumError, type LogService, systemClock } from '../../../service.ts';
import {
  decodeTicketedPage,
  MAX_TICKETED_BYTES,
  PAGE_BYTES,
  recordsOf,
  type TicketedPage,
} from '../format/packed-page.ts';
import { decodePage, decodePageHead, decodeRecords, encodeRead, type Page, type ReadQuery } from '../format/queries.ts';

/** Pages grow while a reader gets and uses each within this time. So slow links, slow readers and many readers have small ones. */
const QUICK_MILLIS = 100;
/** After a failure, no reader of this client asks for tickets for so long, and ten times as long as the failure took. */
const PAUSE_MILLIS = 1000;
const PAUSE_FACTOR = 10;

type Ask = (query: Uint8Array) => Promise<Uint8Array>;
export type FetchPage = (query: ReadQuery) => Promise<Page>;

export class PageFetcher {
  readonly #service: LogService;
  readonly #options: CallOptions;
  #pausedUntil: number;

  constructor(service: LogService, options: CallOptions) {
    this.#service = service;
    this.#options = options;
    this.#pausedUntil = service.readRanges === undefined ? Number.POSITIVE_INFINITY : 0;
  }

  /** `ask` sends a query to a worker. */
  forReader(ask: Ask, signal?: AbortSignal): FetchPage {
    const options = { ...this.#options, ...(signal && { signal }) };
    let ticketBytes = PAGE_BYTES;
    let askedAt = Number.NEGATIVE_INFINITY;
    return async (query) => {
      const now = systemClock.now();
      ticketBytes = now - askedAt < QUICK_MILLIS ? Math.min(2 * ticketBytes, MAX_TICKETED_BYTES) : PAGE_BYTES;
      askedAt = now;
      const answer = await ask(encodeRead(now < this.#pausedUntil ? query : { ...query, ticketBytes }));
      const ticketed = decodeTicketedPage(answer);
      if (ticketed === null) return decodePage(answer);
      return (await this.#fromScribes(ticketed, query.limit, options)) ?? decodePage(await ask(encodeRead(query)));
    };
  }

  /** Null if they do not deliver. */
  async #fromScribes(page: TicketedPage, limit: number, options: CallOptions): Promise<Page | null> {
    const since = systemClock.now();
    try {
      const ranges = await Promise.all(page.tickets.map((ticket) => this.#service.readRanges!(ticket, options)));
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

/** `ranges`: the bytes of each extent. Throws CORRUPT if they are not. */
function assemble({ extents, head, tail }: TicketedPage, ranges: readonly Uint8Array[], limit: number): Page {
  const { start, ...log } = decodePageHead(head);
  const runs = extents.map((extent, position) => recordsOf(extent, ranges[position] ?? new Uint8Array(0)));
  const firstIndex = extents[0]?.firstIndex ?? start;
  const records = decodeRecords(firstIndex, [...runs, tail]).slice(start - firstIndex, start - firstIndex + limit);
  return { ...log, records, end: start + records.length };
}
