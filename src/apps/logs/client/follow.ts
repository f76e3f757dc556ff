/**
 * Implements `NamedLog.follow`: reads one log page by page, and waits for new records at its end. A page is the answer
 * to one read. Each page is requested only after the previous one is consumed, so a slow follower holds just one page.
 * Only a follower that catches up quickly fetches a few pages ahead (read-plan.ts).
 */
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
import { batchesOf, type PageFetcher, readPage } from './page-fetcher.ts';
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

/** Yields the records of one log from `position` on, unpinned and in batches. Ends after the last page of a closed log. */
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
    yield* batchesOf(page);
    if (page.isClosed && page.end === page.nextIndex) return;
  }
}
