/** Decides whether a reader is sent to the scribes for a page, and for which extents. */

import type { DataBlobRange } from '../../../core/types.ts';
import type { DataBlobStore } from '../../../net/rpc/data-blobs.ts';
import { BLOB_BLOCK_BYTES } from '../../../wire/blob.ts';
import { encodeReadTokenPage, isLong, PAGE_BYTES, PART_BYTES, type FlushedPage } from '../format/flushed-page.ts';
import { decodePageHead, type ReadQuery } from '../format/queries.ts';
import type { Extent } from '../format/tiers.ts';

/** Scribes send whole blocks. With extents below this size on average, a client would get mostly what it does not want. */
const MIN_MEAN_BYTES = BLOB_BLOCK_BYTES;

/** Null if the worker is to deliver the records itself. */
export async function readTokenPage(dataBlobs: DataBlobStore, page: FlushedPage, query: ReadQuery): Promise<Uint8Array | null> {
  const extents = wantedOf(page, query);
  const bytes = extents.reduce((sum, extent) => sum + extent.bytes, 0);
  if (extents.length === 0 || bytes < MIN_MEAN_BYTES * extents.length) return null;
  const readTokens = await Promise.all(requestsFor(extents).map((ranges) => dataBlobs.readTokenFor(ranges)));
  if (!readTokens.every((readToken) => readToken !== null)) return null;
  const tail =
    extents.length === page.extents.length && bytes + page.tail.length <= PAGE_BYTES ? page.tail : new Uint8Array(0);
  return encodeReadTokenPage({ readTokens, extents, head: page.head, tail });
}

/** The extents that the reader wants up to their end. Only the worker searches one for a time, or cuts a few records out. */
function wantedOf(
  { extents, head }: FlushedPage,
  { limit, sinceMillis, readTokenBytes = 0 }: ReadQuery,
): readonly Extent[] {
  if (sinceMillis > 0) return [];
  const end = decodePageHead(head).start + limit;
  const wanted: Extent[] = [];
  let bytes = 0;
  for (const extent of extents) {
    if (bytes > 0 && bytes + extent.bytes > readTokenBytes) break;
    if (extent.firstIndex + extent.count > end || extent.count > limit) break;
    wanted.push(extent);
    bytes += extent.bytes;
  }
  return wanted;
}

function rangesOf(extent: Extent): DataBlobRange[] {
  const { dataBlob, offset, bytes, records } = extent;
  const step = isLong(extent) ? PART_BYTES : bytes;
  const length = records === undefined ? Math.ceil(bytes / step) : 0;
  return Array.from({ length }, (_, at) => ({
    dataBlob,
    offset: offset + at * step,
    length: Math.min(step, bytes - at * step),
  }));
}

/** Each has one range, or a page's bytes at most. So several scribes share the work, and none holds up its log for long. */
function requestsFor(extents: readonly Extent[]): DataBlobRange[][] {
  const requests: DataBlobRange[][] = [];
  let bytes = Number.POSITIVE_INFINITY;
  for (const { dataBlob, offset, length } of extents.flatMap(rangesOf)) {
    const inBlocks = length + 2 * BLOB_BLOCK_BYTES;
    if (bytes + inBlocks > PAGE_BYTES) {
      requests.push([]);
      bytes = 0;
    }
    requests.at(-1)!.push({ dataBlob, offset, length });
    bytes += inBlocks;
  }
  return requests;
}
