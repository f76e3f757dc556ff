/** How far a reader has come in one log. Checks every page, so that the reader never passes over a record unawares. */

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

/** The id of a record, which may have further fields. `ownLog` stands in if it names no log. Throws BAD_OPTION. */
export function recordIdOf(record: unknown, ownLog?: string): RecordId {
  const { log = ownLog, logId, index } = Object(record) as Partial<RecordId>;
  const id = { log, logId, index } as RecordId;
  checkRecordId(id);
  if (id.logId === 0 && id.index > 0) throw new ScriptoriumError('BAD_OPTION', 'no record has the logId 0');
  return id;
}

export class Position {
  readonly log: string;
  /** Index of the next record; 0: the oldest. */
  from: number;
  /** The `logId` of the record before `from`; 0 until the log has been seen. */
  id: number;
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

  /** Whether `page` is of the same history of the same log as what was read so far. */
  isIn(page: Page): boolean {
    return this.id === logIdAt(page, this.from - 1);
  }

  #whyNotIn(page: Page): string {
    const { log, from } = this;
    const end = restoredEndOf(page, this.id);
    if (end !== null) return `${log} was restored up to record ${end}, so the record ${from - 1} that was read is lost`;
    return `${log} was deleted${page.id === 0 ? '' : ' and made again'} before record ${from} was read, or a restore has lost what was read`;
  }

  /** The error if `page` does not go on from here. */
  gapBefore(page: Page): ScriptoriumError | null {
    const { log, from } = this;
    const { firstIndex, nextIndex } = page;
    if (this.id !== 0 && !this.isIn(page)) return new ScriptoriumError('LOG_DELETED', this.#whyNotIn(page));
    if (from > nextIndex)
      return new ScriptoriumError('BEYOND_TAIL', `the next record of ${log} gets index ${nextIndex}, not ${from}`);
    if (from === 0 || from >= firstIndex) return null;
    return new ScriptoriumError('RANGE_GONE', `record ${from} of ${log} was dropped; the first one is ${firstIndex}`);
  }

  /** Moves behind `page`. Throws if there is a gap before it. */
  pass(page: Page): void {
    const gap = this.gapBefore(page);
    if (gap !== null) throw gap;
    this.id = logIdAt(page, page.end - 1);
    this.from = page.end;
    if (page.records.length > 0) this.#sinceMillis = 0; // times never decrease, so there is nothing more to search for
  }
}
