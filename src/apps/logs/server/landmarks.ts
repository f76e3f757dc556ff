/**
 * Remembers where records begin inside long extents, so that a read of a few records need not fetch a whole extent. The
 * state has only the start of each extent, because anything finer would make it grow too fast with the log. So a worker
 * notes one record in every STEP_BYTES when it has fetched a long extent for a few records.
 *
 * A landmark never becomes wrong, because a data blob never changes, and a fork keeps the indexes of its records.
 */
import { recordAfter, recordTime } from '../format/records.ts';
import type { Extent } from '../format/tiers.ts';

const STEP_BYTES = 8 * 1024;
/** A shorter extent is always read whole. */
const MIN_EXTENT_BYTES = 2 * STEP_BYTES;
/** The landmarks of one region of a data blob share a table, which has a slot for each step. */
const REGION_BYTES = 1024 * 1024;
/** The tables take 12 MiB at most, and then cover 4 GiB of records. The oldest table is dropped first. */
const MAX_TABLES = 4096;
/** In an empty slot, `offset` is 0. No landmark has that offset, because none is the start of its extent. */
const FIELD = { offset: 0, index: 1, millis: 2 } as const;
const FIELDS = 3;

const keyOf = (dataBlob: number, offset: number): string => `${dataBlob} ${Math.floor(offset / REGION_BYTES)}`;
const slotOf = (offset: number): number => Math.floor((offset % REGION_BYTES) / STEP_BYTES) * FIELDS;
const nextMultiple = (offset: number, step: number): number => offset - (offset % step) + step;

export class Landmarks {
  readonly #tables = new Map<string, Float64Array>();

  /** @param records - The records of `extent`, with their times filled in. */
  note({ dataBlob, offset, firstIndex }: Extent, records: Uint8Array): void {
    if (records.length < MIN_EXTENT_BYTES) return;
    let table: Float64Array | undefined;
    let regionEnd = 0;
    let stepEnd = nextMultiple(offset, STEP_BYTES);
    for (let at = 0, index = firstIndex; at < records.length; at = recordAfter(records, at), index++) {
      const place = offset + at;
      if (place < stepEnd) continue;
      if (place >= regionEnd) table = this.#tableOf(keyOf(dataBlob, place));
      regionEnd = nextMultiple(place, REGION_BYTES);
      stepEnd = nextMultiple(place, STEP_BYTES);
      table!.set([place, index, recordTime(records, at)], slotOf(place));
    }
  }

  /** Returns the shortest known part of `extent` that has all of its records from the index `from` up to before `end`. */
  partOf(extent: Extent, from: number, end: number): Extent {
    if (extent.bytes < MIN_EXTENT_BYTES || extent.records !== undefined) return extent;
    const { dataBlob } = extent;
    let { offset, firstIndex, oldestMillis } = extent;
    let endOffset = offset + extent.bytes;
    let endIndex = firstIndex + extent.count;
    for (let region = offset; region < endOffset; region = nextMultiple(region, REGION_BYTES)) {
      const table = this.#tables.get(keyOf(dataBlob, region));
      for (let slot = slotOf(region); table !== undefined && slot < table.length; slot += FIELDS) {
        const place = table[slot + FIELD.offset]!;
        const index = table[slot + FIELD.index]!;
        if (place >= endOffset) break;
        if (place <= offset || index >= endIndex) continue;
        if (index >= end) [endOffset, endIndex] = [place, index];
        else if (index <= from) [offset, firstIndex, oldestMillis] = [place, index, table[slot + FIELD.millis]!];
      }
    }
    return { dataBlob, offset, firstIndex, count: endIndex - firstIndex, bytes: endOffset - offset, oldestMillis };
  }

  #tableOf(key: string): Float64Array {
    let table = this.#tables.get(key);
    if (table !== undefined) return table;
    if (this.#tables.size === MAX_TABLES) this.#tables.delete(this.#tables.keys().next().value!);
    table = new Float64Array((REGION_BYTES / STEP_BYTES) * FIELDS);
    this.#tables.set(key, table);
    return table;
  }
}
