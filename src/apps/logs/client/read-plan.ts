/**
 * Reads a long range of a log with one answer from the worker.
 *
 * If a reader asked a worker for every page, the worker would take part in every MiB that is read, and each page would
 * wait for two round trips in a row. So a quick reader asks for read tokens that cover many MiB. `ReadPlan` cuts that
 * answer into pages of 1 to 2 MiB, and fetches a few of them ahead of the reader. The memory that a reader holds thus
 * does not depend on the length of the answer.
 */
import { systemClock } from '../../../base/clock.ts';
import { putU64 } from '../../../wire/byte-writer.ts';
import { rangeCountOf } from '../../../wire/read-token.ts';
import { PAGE_BYTES, type ReadTokenPage, rangesOf } from '../format/flushed-page.ts';
import { decodePageHead, type Page, type ReadQuery } from '../format/queries.ts';
import type { Extent } from '../format/tiers.ts';

/**
 * No page of a plan is fetched after this time. A plan describes the log as the worker saw it, so a reader that went on
 * with an old plan would not notice that the log has since been trimmed or deleted.
 */
const PLAN_MILLIS = 1000;
/** A quick reader fetches this many bytes ahead, so that several scribes and their disks work at the same time. */
const AHEAD_BYTES = 5 * PAGE_BYTES;
/** The last field of a page's head is the u64 index of the page's first record. */
const START_BYTES = 8;

/** Fetches a page's bytes from the scribes, and keeps at most `limit` records. Resolves with null if that fails. */
type Fetch = (page: ReadTokenPage, limit: number) => Promise<Page | null>;

interface Step {
  readonly page: ReadTokenPage;
  /** The index of the page's first record. */
  readonly start: number;
  /** The most records that the reader wants from `start` on. */
  readonly limit: number;
  readonly bytes: number;
  fetched?: Promise<Page | null> | undefined;
}

export class ReadPlan {
  /** The size of the page that was taken last. */
  takenBytes = 0;
  /** The pages that the reader has not taken yet. */
  readonly #steps: Step[];
  readonly #fetch: Fetch;
  readonly #endsAt = systemClock.now() + PLAN_MILLIS;

  /** `answer` is the worker's answer to a query for at most `limit` records. */
  constructor(answer: ReadTokenPage, limit: number, fetch: Fetch) {
    this.#steps = stepsOf(answer, limit);
    this.#fetch = fetch;
  }

  get isUsedUp(): boolean {
    return this.#steps.length === 0;
  }

  get #isRecent(): boolean {
    return systemClock.now() < this.#endsAt;
  }

  /** True if the plan's next page is what `query` asks for, and has been or may still be fetched. */
  answers({ from, limit }: ReadQuery): boolean {
    const [next] = this.#steps;
    return next?.start === from && next.limit <= limit && (next.fetched !== undefined || this.#isRecent);
  }

  /** Takes the next page. If `readsAhead` is true, also starts to fetch the pages after it. */
  take(readsAhead: boolean): Promise<Page | null> {
    const taken = this.#steps.shift()!;
    const page = this.#begin(taken);
    this.takenBytes = taken.bytes;
    // The steps of a long plan are in V8's old generation. There even a dead step would keep the page's records alive
    // until the next full collection.
    taken.fetched = undefined;
    let bytes = 0;
    for (const step of readsAhead && this.#isRecent ? this.#steps : []) {
      bytes += step.bytes;
      if (bytes > AHEAD_BYTES) break;
      // A failure is reported when the page is taken. The reader may stop before that.
      if (step.fetched === undefined) this.#begin(step).catch(() => {});
    }
    return page;
  }

  #begin(step: Step): Promise<Page | null> {
    step.fetched ??= this.#fetch(step.page, step.limit);
    return step.fetched;
  }
}

/**
 * Cuts an answer into pages. A page ends where both an extent and a read token end. So a page has one token, unless it
 * holds a long record, which takes several. An extent that is in memory needs no token, and joins the page before it.
 */
function stepsOf({ readTokens, extents, head, tail }: ReadTokenPage, limit: number): Step[] {
  const parts: { readTokens: Uint8Array[]; extents: Extent[] }[] = [{ readTokens: [], extents: [] }];
  let nextToken = 0;
  /** How many ranges of the tokens taken so far belong to later extents. */
  let spareRanges = 0;
  for (const extent of extents) {
    const ranges = rangesOf(extent).length;
    if (ranges > 0 && spareRanges === 0 && nextToken > 0) parts.push({ readTokens: [], extents: [] });
    const part = parts.at(-1)!;
    part.extents.push(extent);
    for (spareRanges -= ranges; spareRanges < 0 && nextToken < readTokens.length; nextToken++) {
      part.readTokens.push(readTokens[nextToken]!);
      spareRanges += rangeCountOf(readTokens[nextToken]!);
    }
  }
  const first = decodePageHead(head).start;
  return parts.map((part, position) => {
    const start = position === 0 ? first : part.extents[0]!.firstIndex;
    const ownHead = new Uint8Array(head);
    putU64(ownHead, head.length - START_BYTES, start);
    return {
      page: { ...part, head: ownHead, tail: position === parts.length - 1 ? tail : tail.subarray(0, 0) },
      start,
      limit: limit - (start - first),
      bytes: part.extents.reduce((sum, { bytes }) => sum + bytes, 0),
    };
  });
}
