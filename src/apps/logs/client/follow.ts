/** Follows one log. A page is asked for only when the one before is consumed, so a slow follower holds one page. */
import type { LogService } from '../../../node/client/log-service.ts';
import {
  CHANGES,
  CHANGES_QUERY,
  decodePage,
  encodeRead,
  type LogRecord,
  NO_MARK,
  type Page,
} from '../format/queries.ts';
import { type ChangeRequest, type LongPoll, LongPolls, WAIT_MILLIS } from './long-polls.ts';
import { beginLoop } from './loop.ts';
import { type PageFetcher, readPage } from './page-fetcher.ts';
import type { Position } from './position.ts';

const MAX_WAITING_READS = 128;

/** For all followers of one client. The keys are the names of logs. */
export function pollsOfLogs(service: LogService, deadlineMillis: number | undefined): LongPolls {
  let mark = NO_MARK;
  const changes: ChangeRequest = {
    query: () => CHANGES_QUERY.encode({ prefix: '', mark, waitMillis: WAIT_MILLIS }),
    changedKeys(answer) {
      const heard = CHANGES.decode(answer);
      mark = heard.mark;
      return heard.logs;
    },
  };
  return new LongPolls(service, changes, MAX_WAITING_READS, deadlineMillis);
}

/** The page at `position`, even if it is empty. */
export const pageAt = (reads: LongPolls, position: Position, signal: AbortSignal): Promise<Page> =>
  readPage((query) => reads.ask(query, signal), position.query());

/** Yields the records of the pages until `signal` is aborted or the service stops. `pages` gets a signal of its own, which ends with this. */
export async function* recordsUntil<Item>(
  service: LogService,
  signal: AbortSignal | undefined,
  pages: (signal: AbortSignal) => AsyncIterable<readonly Item[]>,
): AsyncGenerator<Item, void> {
  if (signal?.aborted === true) return;
  const own = beginLoop(service, signal);
  try {
    for await (const records of pages(own.signal))
      for (const record of records) {
        if (own.signal.aborted) return;
        yield record;
      }
  } catch (error) {
    if (!own.signal.aborted) throw error;
  } finally {
    own.end();
  }
}

export async function* pagesOfLog(
  reads: LongPolls,
  pages: PageFetcher,
  position: Position,
  signal: AbortSignal,
): AsyncGenerator<readonly LogRecord[], void> {
  const poll: LongPoll<Page> = {
    key: position.log,
    query: (waitMillis) => encodeRead(position.query(waitMillis)),
    decode: decodePage,
    isIdle: (page) =>
      page.end === position.from &&
      page.long === undefined &&
      position.isIn(page) &&
      !page.isClosed &&
      position.gapBefore(page) === null,
  };
  const fetchPage = pages.forReader((query) => reads.ask(query, signal), signal);
  const after = (page: Page): Promise<Page> =>
    page.end < page.nextIndex ? fetchPage(position.query()) : reads.next(poll, signal);
  // The first read does not wait: until it has fixed the log's id and the first index, a gap could not be seen.
  for (let page = await pageAt(reads, position, signal); ; page = await after(page)) {
    position.pass(page);
    yield page.records;
    if (page.isClosed && page.end === page.nextIndex) return;
  }
}
