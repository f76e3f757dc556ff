/**
 * A reader's position in one named log. Every page (the answer to one read) is checked against the position. If the log
 * was trimmed, deleted or restored, the reader thus gets an error instead of silently skipping records.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { integer, matching, optionsCheck, required } from '../../../base/options.ts';
import { logIdAt, type RecordId, restoredEndOf } from '../format/epochs.ts';
import { NAME } from '../format/names.ts';
import type { Page, ReadQuery } from '../format/queries.ts';

/** The most records that a query can ask for. */
export const MAX_LIMIT = 2 ** 32 - 1;

const checkRecordId = optionsCheck<RecordId>({
  log: required(matching('1 to 200 characters of ASCII without spaces', NAME)),
  logId: required(integer(0)),
  index: required(integer(0)),
});

/**
 * Extracts and validates the id of a record that the application has passed in. If the record has no `log` property,
 * `ownLog` is used as the log's name. Throws BAD_OPTION if the id is invalid.
 */
export function recordIdOf(record: unknown, ownLog?: string): RecordId {
  const { log = ownLog, logId, index } = Object(record) as Partial<RecordId>;
  const id = { log, logId, index } as RecordId;
  checkRecordId(id);
  if (id.logId === 0 && id.index > 0) throw new ScriptoriumError('BAD_OPTION', 'the logId of a record must not be 0');
  return id;
}

export class Position {
  readonly log: string;
  /** Index of the next record to read. 0 means the oldest record that the log has. */
  from: number;
  /**
   * The id of the epoch that holds the last record read. Elsewhere, an epoch's id is called `logId`. The field is 0
   * until a page has shown that the log exists.
   *
   * If a page puts index `from - 1` in another epoch, the last record read is lost.
   */
  id: number;
  /** Records older than this time are skipped. 0 turns this filter off. */
  #sinceMillis: number;

  constructor(log: string, from: number, sinceMillis: number, id = 0) {
    this.log = log;
    this.from = from;
    this.id = id;
    this.#sinceMillis = sinceMillis;
  }

  query(waitMillis = 0, limit = MAX_LIMIT): ReadQuery {
    return { log: this.log, from: this.from, sinceMillis: this.#sinceMillis, limit, waitMillis };
  }

  /**
   * Whether `page` continues the history that was read so far. May be false after the log was deleted or restored.
   */
  isIn(page: Page): boolean {
    return this.id === logIdAt(page, this.from - 1);
  }

  #whyNotIn(page: Page): string {
    const { log, from } = this;
    const end = restoredEndOf(page, this.id);
    if (end !== null) return `${log} was restored up to record ${end}, so record ${from - 1}, already read, is lost`;
    const change = page.id === 0 ? 'deleted' : 'deleted and recreated';
    return `${log} was ${change} before record ${from} was read, or a restore has lost records that were already read`;
  }

  /** Returns the error for the reader if `page` does not continue at this position, and otherwise null. */
  gapBefore(page: Page): ScriptoriumError | null {
    const { log, from } = this;
    const { firstIndex, nextIndex } = page;
    if (this.id !== 0 && !this.isIn(page)) return new ScriptoriumError('LOG_DELETED', this.#whyNotIn(page));
    if (from > nextIndex)
      return new ScriptoriumError('BEYOND_TAIL', `the next record of ${log} gets index ${nextIndex}, not ${from}`);
    if (from === 0 || from >= firstIndex) return null;
    return new ScriptoriumError('RANGE_GONE', `record ${from} of ${log} was dropped; the first one is ${firstIndex}`);
  }

  /** Advances to the end of `page`. Throws if there is a gap before the page. */
  pass(page: Page): void {
    const gap = this.gapBefore(page);
    if (gap !== null) throw gap;
    this.id = logIdAt(page, page.end - 1);
    this.from = page.end;
    // Times never decrease, so once a record has passed the time filter, all later records pass it too.
    if (this.#sinceMillis > 0 && page.records.length > 0) this.#sinceMillis = 0;
  }
}
