/** Answers reads of pages, and lets those wait that would be empty. */

import type { Caller } from '../../../service.ts';
import { decodePageHead, type PageHead, type ReadQuery } from '../format/queries.ts';
import type { LogHost } from './host.ts';
import type { PageReader } from './page-reader.ts';
import type { Waiters } from './waiters.ts';

export class WaitingPages {
  readonly #host: LogHost;
  readonly #pages: PageReader;
  readonly #waiters: Waiters;
  /** Pages that are being read, by log and place. Only those that were asked for since their log last changed. */
  readonly #underWay = new Map<string, Map<string, Promise<Uint8Array>>>();

  constructor(host: LogHost, pages: PageReader, waiters: Waiters) {
    this.#host = host;
    this.#pages = pages;
    this.#waiters = waiters;
  }

  /** Resolves with an encoded `Page`. Readers of the same page may get the same bytes. */
  async read(query: ReadQuery, caller: Caller): Promise<Uint8Array> {
    let firstId: number | undefined;
    return await this.#waiters.until({
      logs: [query.log],
      millis: query.waitMillis,
      caller,
      attempt: async () => {
        if (firstId === undefined) await this.#host.barrier(caller.timeoutMillis);
        return await this.#page(query);
      },
      isFinal: (page) => {
        const head = decodePageHead(page);
        firstId ??= head.id;
        return head.id !== firstId || isWorthSending(head, query);
      },
    });
  }

  /** Whether `changed` has nothing to do. */
  get isIdle(): boolean {
    return this.#underWay.size === 0;
  }

  changed(log: string): void {
    this.#underWay.delete(log);
  }

  #page(query: ReadQuery): Promise<Uint8Array> {
    const { log, from, sinceMillis, limit } = query;
    const place = `${from} ${sinceMillis} ${limit}`;
    const pages = this.#underWay.get(log) ?? new Map<string, Promise<Uint8Array>>();
    const shared = pages.get(place);
    if (shared !== undefined) return shared;
    const page = this.#pages.page(query, this.#host.readApplied).finally(() => {
      pages.delete(place);
      if (pages.size === 0 && this.#underWay.get(log) === pages) this.#underWay.delete(log);
    });
    this.#underWay.set(log, pages.set(place, page));
    return page;
  }
}

/** True if the page has a record, or shows that the wanted one will not come. */
const isWorthSending = ({ isClosed, firstIndex, nextIndex, start }: PageHead, { from }: ReadQuery): boolean =>
  start !== nextIndex || isClosed || (from !== 0 && from < firstIndex);
