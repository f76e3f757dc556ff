/** Reads a range of one named log page by page, forwards or in reverse. A page is the answer to one read. */
import { ScriptoriumError } from '../../../base/errors.ts';
import { beforeFirst } from '../../../storage/log.ts';
import { logIdAt } from '../format/epochs.ts';
import { PAGE_BYTES } from '../format/flushed-page.ts';
import type { LogRecord, LogStatus, Page } from '../format/queries.ts';
import { RECORD_HEADER_BYTES } from '../format/records.ts';
import { batchesOf, type FetchPage, recordCountOf } from './page-fetcher.ts';
import { MAX_LIMIT, Position } from './position.ts';

/** A read in reverse asks for this many records first, and for at most MAX_WINDOW at a time. */
const FIRST_WINDOW = 16;
const MAX_WINDOW = 16_384;
/** A window grows by at most this factor, until it has the `wanted` size. It never keeps more than `max`, or one record. */
const GROWTH = 4;
const WINDOW_BYTES = { wanted: 4 * PAGE_BYTES, max: 6 * PAGE_BYTES };

/**
 * Yields up to `limit` records of one log, unpinned and in batches. Stops at the end that the log had when the first
 * page was fetched. From the second page on, the next page is prefetched while the reader uses the current page. So a
 * slow reader holds two pages. `fetchPage` fetches a few more for a quick reader.
 */
export async function* pagesUpToEnd(
  fetchPage: FetchPage,
  position: Position,
  limit: number,
): AsyncGenerator<readonly LogRecord[], void> {
  let left = limit;
  let end = Number.POSITIVE_INFINITY;
  const hasMore = (): boolean => left > 0 && position.from < end;
  const ask = (): Promise<Page> => fetchPage(position.query(0, Math.min(left, MAX_LIMIT)));
  let ahead: Promise<Page | null> | null = null;
  for (let pages = 1; hasMore(); pages++) {
    const page = (await ahead) ?? (await ask());
    position.pass(page);
    left -= recordCountOf(page);
    end = Math.min(end, page.nextIndex);
    // Ignore a failed prefetch. The page is fetched again when it is needed, and the fault may be gone by then.
    ahead = pages > 1 && hasMore() ? ask().catch(() => null) : null;
    for (const batch of batchesOf(page)) yield batch;
  }
}

/**
 * Yields up to `limit` records from the index `from` down, in batches. The cluster reads only forwards. So this reads a
 * window of records at a time, and sizes the next window by the records that it has found. From the second window on,
 * the next is fetched while the reader uses the current one.
 */
export async function* pagesInReverse(
  fetchPage: FetchPage,
  log: string,
  status: () => Promise<LogStatus>,
  from: number,
  limit: number,
): AsyncGenerator<readonly LogRecord[], void> {
  const { firstIndex, lastIndex, logId } = await status();
  const fetchOfSameLog: FetchPage = async (query) => {
    const page = await fetchPage(query);
    if (logIdAt(page, lastIndex) === logId) return page;
    throw new ScriptoriumError('LOG_DELETED', `${log} was deleted or restored during the read`);
  };
  let newest = Math.min(from, lastIndex);
  if (from < firstIndex) throw beforeFirst(from, firstIndex);
  const oldest = Math.max(firstIndex, newest - limit + 1);
  let size = FIRST_WINDOW;
  const nextWindow = async (): Promise<LogRecord[]> => {
    const start = Math.max(oldest, newest - size + 1);
    const window: LogRecord[] = [];
    let bytes = 0;
    for await (const records of pagesUpToEnd(fetchOfSameLog, new Position(log, start, 0), newest - start + 1)) {
      for (const record of records) {
        window.push(record);
        bytes += record.bytes.length + RECORD_HEADER_BYTES;
      }
      while (bytes > WINDOW_BYTES.max && window.length > 1) bytes -= window.shift()!.bytes.length + RECORD_HEADER_BYTES;
    }
    newest -= window.length;
    size = Math.min(MAX_WINDOW, Math.ceil(window.length * Math.min(GROWTH, WINDOW_BYTES.wanted / bytes)));
    return window.reverse();
  };
  let ahead: Promise<LogRecord[] | null> | null = null;
  for (let windows = 1; ahead !== null || newest >= oldest; windows++) {
    const window = (await ahead) ?? (await nextWindow());
    ahead = windows > 1 && newest >= oldest ? nextWindow().catch(() => null) : null;
    yield window;
  }
}
