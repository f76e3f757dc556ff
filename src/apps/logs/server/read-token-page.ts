/**
 * Answers a read of flushed records with read tokens, so that the client fetches the bytes from the scribes and the
 * worker need not relay them. This file decides whether that is worthwhile, and which extents the tokens cover.
 */

import type { DataBlobRange } from '../../../core/types.ts';
import type { DataBlobStore } from '../../../net/rpc/data-blobs.ts';
import { BLOB_BLOCK_BYTES } from '../../../wire/blob.ts';
import { encodeReadTokenPage, type FlushedPage, isLong, PAGE_BYTES, PART_BYTES } from '../format/flushed-page.ts';
import { decodePageHead, type ReadQuery } from '../format/queries.ts';
import type { Extent } from '../format/tiers.ts';

/**
 * Read tokens are used only if the extents have at least this size on average. Scribes send whole blocks, so with
 * smaller extents most of what a client receives would be wasted.
 */
const MIN_MEAN_BYTES = BLOB_BLOCK_BYTES;

/** Resolves with an encoded `ReadTokenPage`, or with null if the worker should deliver the records itself. */
export async function readTokenPage(
  dataBlobs: DataBlobStore,
  page: FlushedPage,
  query: ReadQuery,
): Promise<Uint8Array | null> {
  const extents = wantedOf(page, query);
  const bytes = extents.reduce((sum, extent) => sum + extent.bytes, 0);
  if (extents.length === 0 || bytes < MIN_MEAN_BYTES * extents.length) return null;
  const readTokens = await Promise.all(requestsFor(extents).map((ranges) => dataBlobs.readTokenFor(ranges)));
  if (!readTokens.every((readToken) => readToken !== null)) return null;
  const tail =
    extents.length === page.extents.length && bytes + page.tail.length <= PAGE_BYTES ? page.tail : new Uint8Array(0);
  return encodeReadTokenPage({ readTokens, extents, head: page.head, tail });
}

/**
 * Returns the extents to cover with read tokens. They are the first extents of the page, up to two bounds:
 * - Together they must fit into `readTokenBytes`, except that the first extent may be larger.
 * - They must not reach beyond the `limit` records that the reader wants, because a token covers whole extents.
 *
 * An empty list means that the worker must deliver the records itself. A read that starts at a given time
 * (`sinceMillis`) always gets an empty list.
 */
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

/**
 * Returns the byte ranges to fetch for an extent. That is normally one range. An extent that is still in memory has its
 * bytes in `records`, and needs no range. A single record larger than PART_BYTES needs several.
 */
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

/**
 * Groups the byte ranges of the extents into requests to the scribes. Each request gets one read token. A request has
 * at most PAGE_BYTES, unless it consists of one larger range. Small requests can be spread over several scribes, and do
 * not delay a scribe's appends for long.
 */
function requestsFor(extents: readonly Extent[]): DataBlobRange[][] {
  const requests: DataBlobRange[][] = [];
  let bytes = Number.POSITIVE_INFINITY;
  for (const { dataBlob, offset, length } of extents.flatMap(rangesOf)) {
    // Scribes send whole blocks, which can add almost one block at each end of the range.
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
