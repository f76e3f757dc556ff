/**
 * Verifies one named log while it is being written, and trims the records that it has verified.
 *
 * The verifier asks a worker where the records lie, as any reader does, and then reads every scribe's copy (copies.ts).
 * So it waits while a scribe is away, and for small records until the leader has flushed them to a data blob.
 *
 * A long-lived log gets two more checks. An ordinary reader follows it, also while a scribe is away. And every copy is
 * read once more just before it is trimmed, because compaction has moved the records since the first check.
 */
import type { NamedLog } from '../../../apps/logs/client/named-log.ts';
import { NamedLogs } from '../../../apps/logs/client/named-logs.ts';
import { MAX_LIMIT } from '../../../apps/logs/client/position.ts';
import { decodeReadTokenPage } from '../../../apps/logs/format/flushed-page.ts';
import { decodePageHead, encodeRead } from '../../../apps/logs/format/queries.ts';
import { RECORD_HEADER_BYTES, recordAfter } from '../../../apps/logs/format/records.ts';
import type { Extent } from '../../../apps/logs/format/tiers.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import type { LogService } from '../../../node/client/log-service.ts';
import { WrongAnswer } from '../answers.ts';
import { LOSSES } from '../clients.ts';
import { type Copies, MissingCopy } from './copies.ts';
import type { ExpectedLog } from './expected-log.ts';

const MEBIBYTE = 1024 * 1024;
/** One answer of a worker lists the places of this many bytes, and this many are read from each scribe at a time. */
const LISTED_BYTES = 32 * MEBIBYTE;
const STEP_BYTES = 4 * MEBIBYTE;
/** Records count as lost if the log has pointed for this long to a data blob that no scribe has. */
const LOST_MILLIS = 10_000;

/** The index of the next record to check. It keeps the progress of a check that fails half way. */
interface Cursor {
  index: number;
}

interface Lifetime {
  readonly isLong: boolean;
  /** How many bytes of verified records stay in the log. */
  readonly keptBytes: number;
}

export class Verifier {
  readonly expected: ExpectedLog;
  readonly isLongLived: boolean;
  /** Every scribe's copy of each earlier record has been verified. */
  readonly verified: Cursor = { index: 1 };
  /** An ordinary reader has verified each earlier record of a long-lived log. */
  readonly followed: Cursor = { index: 1 };
  /** The earlier records have had all their checks, and may be trimmed. */
  readonly retired: Cursor = { index: 1 };
  /** How many records had been moved by compaction when they had their last check, at least. */
  compactedRecords = 0;
  /** Rises whenever the check that is furthest behind gets on. It tells a slow verifier from one that is stuck. */
  progress = 0;
  /** Why the last failed attempt has failed. */
  obstacle: string | null = null;
  readonly #service: LogService;
  readonly #log: NamedLog;
  readonly #copies: Copies;
  readonly #keptRecords: number;
  #trimmedEnd = 1;
  /** Where the records of a long-lived log lay at their first check, until they have had their last. */
  readonly #firstPlaces: { readonly dataBlob: number; end: number }[] = [];
  #missing: { readonly dataBlob: number; readonly sinceMillis: number } | null = null;

  constructor(expected: ExpectedLog, { isLong, keptBytes }: Lifetime, service: LogService, copies: Copies) {
    const { name, batch, blockSize } = expected;
    this.expected = expected;
    this.isLongLived = isLong;
    this.#service = service;
    // The writers have another `NamedLogs`, so that a failed trim does not fail the appends behind it.
    this.#log = new NamedLogs(service).log(name);
    this.#copies = copies;
    this.#keptRecords = batch * Math.ceil(keptBytes / (batch * blockSize));
  }

  /** The size of the records that are still in the log only because they await a check or a trim. */
  get backlogBytes(): number {
    const { end, blockSize } = this.expected;
    return Math.max(0, end - this.#trimmedEnd - this.#keptRecords) * (blockSize + RECORD_HEADER_BYTES);
  }

  // Each of the next four methods resolves with false if a fault was in the way, so that the call must be repeated.

  /** Verifies every copy of the new records that are in data blobs, and trims the log. */
  advance(): Promise<boolean> {
    return this.#attempt(async () => {
      if (this.verified.index < this.expected.end) await this.#checkCopies(this.verified);
      const end = Math.min(this.verified.index - this.#keptRecords, this.isLongLived ? this.followed.index : Infinity);
      if (end - this.#trimmedEnd < this.#keptRecords / 8) return true;
      if (this.isLongLived) await this.#checkCopies(this.retired, end);
      else this.retired.index = end;
      const { index } = this.retired;
      this.expected.forgetBefore(index);
      await this.#log.truncatePrefix(index - 1);
      this.#trimmedEnd = index;
      return true;
    });
  }

  /** Verifies the new records as an ordinary reader. */
  async follow(): Promise<boolean> {
    return this.followed.index >= this.expected.end || (await this.readToEnd(this.followed, this.#log));
  }

  /** Verifies the records from `cursor` to the end of `log`, as an ordinary reader. */
  readToEnd(cursor: Cursor, log: NamedLog): Promise<boolean> {
    return this.#attempt(async () => {
      const endBefore = this.expected.end;
      for await (const records of log.readBatches({ from: cursor.index }))
        for (const { bytes } of records) this.expected.check(cursor.index++, bytes);
      this.expected.checkEnd(cursor.index, endBefore);
      return true;
    });
  }

  /** Verifies every copy of the records from `cursor` to the end of the log. The writers must have stopped. */
  verifyToEnd(cursor: Cursor): Promise<boolean> {
    return this.#attempt(async () => {
      const isAtEnd = await this.#checkCopies(cursor);
      this.verified.index = Math.max(this.verified.index, cursor.index);
      return isAtEnd;
    });
  }

  async #attempt(step: () => Promise<boolean>): Promise<boolean> {
    try {
      const isDone = await step();
      if (!isDone) this.obstacle = 'the leader has not flushed the last records to a data blob';
      return isDone;
    } catch (error) {
      if (!(error instanceof MissingCopy || isScriptoriumError(error))) throw error;
      if (error instanceof MissingCopy ? this.#staysMissing(error) : LOSSES.includes(error.code))
        throw new WrongAnswer(`records of the log ${this.expected.name} are lost: ${error.message}`);
      this.obstacle = error.message;
      return false;
    }
  }

  #staysMissing({ dataBlob, isNowhere }: MissingCopy): boolean {
    if (!isNowhere) return false;
    if (this.#missing?.dataBlob !== dataBlob) this.#missing = { dataBlob, sinceMillis: performance.now() };
    return performance.now() - this.#missing.sinceMillis > LOST_MILLIS;
  }

  /**
   * Verifies every copy from `cursor` up to `wantedEnd`, or to the end that the log has now. Resolves with false if it
   * has stopped earlier, at records that are not in a data blob yet.
   */
  async #checkCopies(cursor: Cursor, wantedEnd = Infinity): Promise<boolean> {
    const { expected } = this;
    for (let end = wantedEnd; cursor.index < end; ) {
      const from = cursor.index;
      const endBefore = expected.end;
      const query = { log: expected.name, from, sinceMillis: 0, limit: MAX_LIMIT, waitMillis: 0 };
      const answer = await this.#service.read(encodeRead({ ...query, readTokenBytes: LISTED_BYTES }));
      const page = decodeReadTokenPage(answer);
      const { firstIndex, nextIndex } = decodePageHead(page?.head ?? answer);
      expected.checkEnd(nextIndex, endBefore);
      if (firstIndex > from)
        throw new WrongAnswer(`the log ${expected.name} has lost its records before ${firstIndex}`);
      end = Math.min(end, nextIndex);
      for (const step of stepsOf(page?.extents ?? [], end))
        await this.#copies.read(step, (extent, records) => this.#checkExtent(extent, records, cursor, end));
      if (cursor.index === from) return from >= end;
    }
    return true;
  }

  #checkExtent({ dataBlob, firstIndex, count }: Extent, records: Uint8Array, cursor: Cursor, wantedEnd: number): void {
    if (this.#missing?.dataBlob === dataBlob) this.#missing = null;
    const { batch } = this.expected;
    const end = Math.min(firstIndex + count, wantedEnd);
    for (let index = firstIndex, at = 0; index < end; index += 1) {
      const start = at + RECORD_HEADER_BYTES;
      at = recordAfter(records, at);
      if (index >= cursor.index) this.expected.check(index, records.subarray(start, at));
    }
    if (this.isLongLived) this.#notePlace(dataBlob, cursor, end);
    // Stop only between two appends. The rest of an append could be so small that a worker would not tell its place.
    const gained = Math.max(0, end - ((end - 1) % batch) - cursor.index);
    cursor.index += gained;
    if (cursor !== this.verified || !this.isLongLived) this.progress += gained;
  }

  /** Notes that the records from `cursor` up to `end` lie in `dataBlob`. Only compaction moves them to another. */
  #notePlace(dataBlob: number, cursor: Cursor, end: number): void {
    const places = this.#firstPlaces;
    if (cursor !== this.verified) {
      while (places.length > 0 && places[0]!.end <= cursor.index) places.shift();
      if (places.length > 0 && places[0]!.dataBlob !== dataBlob)
        this.compactedRecords += Math.min(end, places[0]!.end) - cursor.index;
    } else if (places.at(-1)?.dataBlob === dataBlob) places.at(-1)!.end = end;
    else places.push({ dataBlob, end });
  }
}

/** Divides extents into steps of about STEP_BYTES. Ends before the index `end`, or at an extent that is in memory. */
function* stepsOf(extents: readonly Extent[], end: number): Generator<Extent[], void> {
  const step: Extent[] = [];
  let bytes = 0;
  for (const extent of extents) {
    if (extent.records !== undefined || extent.firstIndex >= end) break;
    step.push(extent);
    bytes += extent.bytes;
    if (bytes < STEP_BYTES) continue;
    yield step.splice(0);
    bytes = 0;
  }
  if (step.length > 0) yield step;
}
