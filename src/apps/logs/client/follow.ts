/** Follows one log. A page is asked for only when the one before is consumed, so a slow follower holds one page. */
import { onAbort } from '../../../service.ts';
import type { LogRecord } from '../format/queries.ts';
import type { FollowReads } from './follow-reads.ts';
import type { Position } from './position.ts';

/** Yields the records of the pages until `signal` is aborted. `pages` gets a signal of its own, which ends with this. */
export async function* recordsUntil<Item>(
  signal: AbortSignal | undefined,
  pages: (signal: AbortSignal) => AsyncIterable<readonly Item[]>,
): AsyncGenerator<Item, void> {
  if (signal?.aborted === true) return;
  const own = new AbortController();
  const cancel = onAbort(signal, () => own.abort());
  try {
    for await (const records of pages(own.signal))
      for (const record of records) {
        if (own.signal.aborted) return;
        yield record;
      }
  } catch (error) {
    if (!own.signal.aborted) throw error;
  } finally {
    cancel();
    own.abort();
  }
}

export async function* pagesOfLog(
  reads: FollowReads,
  position: Position,
  signal: AbortSignal,
): AsyncGenerator<readonly LogRecord[], void> {
  // The first read does not wait: until it has fixed the log's id and the first index, a gap could not be seen.
  for (let page = await reads.page(position, signal); ; page = await reads.nextPage(position, signal)) {
    position.pass(page);
    yield page.records;
    if (page.isClosed && page.end === page.nextIndex) return;
  }
}
