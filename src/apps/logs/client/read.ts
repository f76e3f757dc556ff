/** Reads one log up to where it ended when the first answer came. A slow reader holds two pages. */
import { decodePage, encodeRead, type LogRecord } from '../format/queries.ts';
import type { Position } from './position.ts';

/** Yields `limit` records at most, a page at a time. Whoever has wanted a second page is fetched the next while it uses one. */
export async function* pagesUpToEnd(
  read: (query: Uint8Array) => Promise<Uint8Array>,
  position: Position,
  limit: number,
): AsyncGenerator<readonly LogRecord[], void> {
  let left = limit;
  let end = Number.POSITIVE_INFINITY;
  const hasMore = (): boolean => left > 0 && position.from < end;
  const ask = (): Promise<Uint8Array> => read(encodeRead(position.query(0, left)));
  let ahead: Promise<Uint8Array | null> | null = null;
  for (let pages = 1; hasMore(); pages++) {
    const page = decodePage((await ahead) ?? (await ask()));
    position.pass(page);
    left -= page.records.length;
    end = Math.min(end, page.nextIndex);
    // A failure may be long past when the page is wanted, so it is asked for again then.
    ahead = pages > 1 && hasMore() ? ask().catch(() => null) : null;
    yield page.records;
  }
}
