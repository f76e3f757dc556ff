/**
 * Remembers where the newest appends begin inside their extents. A busy log's last extent grows to 1 MiB, and a reader
 * that keeps up wants only its end. The state machine cannot read records, so it notes these places while it applies.
 *
 * The seams are only a hint. They are in no snapshot, and so may differ between workers with equal states.
 */
import type { Extent } from '../../format/tiers.ts';

const MAX_SEAMS = 16_384;
const FIELD = { dataBlob: 0, offset: 1, firstIndex: 2, millis: 3 } as const;
const FIELDS = 4;

export class Seams {
  /** A ring of seams of all logs. From the oldest on, they are sorted by their data blob, and then by their offset. */
  readonly #numbers: number[] = [];
  /** How many seams were ever noted. */
  #count = 0;

  /** Notes that the record `firstIndex`, of the time `millis`, begins at `offset` in the data blob. */
  note(dataBlob: number, offset: number, firstIndex: number, millis: number): void {
    const at = (this.#count++ % MAX_SEAMS) * FIELDS;
    this.#numbers[at + FIELD.dataBlob] = dataBlob;
    this.#numbers[at + FIELD.offset] = offset;
    this.#numbers[at + FIELD.firstIndex] = firstIndex;
    this.#numbers[at + FIELD.millis] = millis;
  }

  /** Returns the shortest known end of `extent` that still has the record `index`. */
  endOf(extent: Extent, index: number): Extent {
    const { dataBlob, offset: start, bytes } = extent;
    const oldest = Math.max(0, this.#count - MAX_SEAMS);
    const fieldOf = (seam: number, field: number): number => this.#numbers[(seam % MAX_SEAMS) * FIELDS + field]!;
    const isNotAfter = (seam: number): boolean => {
      if (fieldOf(seam, FIELD.dataBlob) !== dataBlob) return fieldOf(seam, FIELD.dataBlob) < dataBlob;
      const offset = fieldOf(seam, FIELD.offset);
      return offset <= start || (offset < start + bytes && fieldOf(seam, FIELD.firstIndex) <= index);
    };
    let found = oldest - 1;
    for (let end = this.#count; found + 1 < end; ) {
      const middle = Math.floor((found + end) / 2);
      if (isNotAfter(middle)) found = middle;
      else end = middle;
    }
    if (found < oldest || fieldOf(found, FIELD.dataBlob) !== dataBlob) return extent;
    const offset = fieldOf(found, FIELD.offset);
    const firstIndex = fieldOf(found, FIELD.firstIndex);
    const count = extent.firstIndex + extent.count - firstIndex;
    if (offset <= start || count <= 0) return extent;
    const oldestMillis = fieldOf(found, FIELD.millis);
    return { dataBlob, offset, firstIndex, count, bytes: start + bytes - offset, oldestMillis };
  }
}
