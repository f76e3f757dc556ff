/** How far a reader has come in one log. Checks every page, so that the reader never passes over a record unawares. */
import { ScriptoriumError } from '../../../service.ts';
import type { Page, ReadQuery } from '../format/queries.ts';

/** The most records that a query can ask for. */
export const MAX_LIMIT = 2 ** 32 - 1;

export class Position {
  readonly log: string;
  /** Index of the next record; 0: the oldest. */
  from: number;
  /** 0 until the log has been seen. */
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

  /** The error if `page` does not go on from here. */
  gapBefore({ id, firstIndex, nextIndex }: Page): ScriptoriumError | null {
    const { log, from } = this;
    if (this.id !== 0 && id !== this.id) {
      const again = id === 0 ? '' : ' and made again';
      return new ScriptoriumError('LOG_DELETED', `${log} was deleted${again} before record ${from} was read`);
    }
    if (from > nextIndex)
      return new ScriptoriumError('BEYOND_TAIL', `the next record of ${log} gets index ${nextIndex}, not ${from}`);
    if (from === 0 || from >= firstIndex) return null;
    return new ScriptoriumError('RANGE_GONE', `record ${from} of ${log} was dropped; the first one is ${firstIndex}`);
  }

  /** Moves behind `page`. Throws if there is a gap before it. */
  pass(page: Page): void {
    const gap = this.gapBefore(page);
    if (gap !== null) throw gap;
    this.id = page.id;
    this.from = page.end;
    if (page.records.length > 0) this.#sinceMillis = 0; // times never decrease, so there is nothing more to search for
  }
}
