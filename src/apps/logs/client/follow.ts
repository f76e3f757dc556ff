/**
 * Implements `NamedLog.follow`: reads one log page by page, and waits for new records at its end. A page is the answer
 * to one read. Each page is requested only after the previous one is consumed, so a slow follower holds just one page.
 * Only a follower that catches up quickly fetches a few pages ahead (read-plan.ts).
 */
import { onAbort } from '../../../base/abort.ts';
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

/**
 * How many followers of one client may each wait with a read request of their own. Any further followers share one
 * request, which asks which logs have changed.
 */
const MAX_WAITING_READS = 128;

/** Creates the `LongPolls` through which all followers of one client wait for records. Its keys are log names. */
export function pollsOfLogs(service: LogService, deadlineMillis: number | undefined): LongPolls {
  let mark = NO_MARK;
  const changes: ChangeRequest = {
    query: () => CHANGES_QUERY.encode({ prefix: '', mark, waitMillis: WAIT_MILLIS }),
    changedKeys(answer) {
      const changed = CHANGES.decode(answer);
      mark = changed.mark;
      return changed.logs;
    },
  };
  return new LongPolls(service, changes, MAX_WAITING_READS, deadlineMillis);
}

/** Reads the page at `position` without waiting for new records, so the page may be empty. */
export const pageAt = (reads: LongPolls, position: Position, signal: AbortSignal): Promise<Page> =>
  readPage((query) => reads.ask(query, signal), position.query());

/**
 * Yields the records of all pages one by one, until `signal` is aborted or the service stops.
 * @param pages Yields the pages. It gets a separate signal, which is also aborted when this generator ends.
 * @param toItem Turns a record into what is yielded. Its error ends the iteration.
 * @param closed Ends the iteration too. A service that stops then does not wait for the body of the caller's loop.
 */
export async function* recordsUntil<Record, Item>(
  service: LogService,
  signal: AbortSignal | undefined,
  pages: (signal: AbortSignal) => AsyncIterable<readonly Record[]>,
  toItem: (record: Record) => Item,
  closed?: AbortSignal,
): AsyncGenerator<Item, void> {
  if (signal?.aborted === true || closed?.aborted === true) return;
  const own = beginLoop(service, signal);
  const ignoreClose = onAbort(closed, own.end);
  try {
    for await (const records of pages(own.signal))
      for (const record of records) {
        if (own.signal.aborted) return;
        yield toItem(record);
      }
  } catch (error) {
    if (!own.signal.aborted) throw error;
  } finally {
    ignoreClose();
    own.end();
  }
}

/** Yields the records of one log from `position` on, a page at a time. Ends after the last page of a closed log. */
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
  // The first read does not wait for records, so that `position` learns the log's id and the starting index at once.
  // Later pages are checked against both, so that a trim or a deletion during a wait does not go unnoticed.
  for (let page = await pageAt(reads, position, signal); ; page = await after(page)) {
    position.pass(page);
    yield page.records;
    if (page.isClosed && page.end === page.nextIndex) return;
  }
}
