/** Answers a read: with the records if they are in memory, and otherwise with where they lie. */
import { encodePackedPage, PAGE_BYTES } from '../../format/packed-page.ts';
import type { Extent } from '../../format/tiers.ts';
import type { Records } from '../records.ts';

/** So much is named for this page and to read ahead. */
const LISTED_BYTES = 5 * PAGE_BYTES;
const MAX_LISTED = 64;

/** `head` is the page without records, and `from` is not below the first index. */
export function pageOf(records: Records, head: Uint8Array, from: number, limit: number): Uint8Array {
  const { tail } = records;
  if (from >= tail.firstIndex) return Buffer.concat([head, ...tail.read(from, limit, PAGE_BYTES)]);
  const extents: Extent[] = [];
  let position = records.positionOf(from);
  let bytes = 0;
  for (; position < records.extents.length && bytes < LISTED_BYTES && extents.length < MAX_LISTED; position++) {
    const extent = records.ownPartOf(position);
    extents.push(extent);
    bytes += extent.bytes;
  }
  // A read by time may find nothing in the first extent, and must not end empty for that.
  const reachesTail = position === records.extents.length && (bytes < PAGE_BYTES || extents.length === 1);
  return encodePackedPage(extents, head, reachesTail ? tail.read(tail.firstIndex, limit, PAGE_BYTES) : []);
}
