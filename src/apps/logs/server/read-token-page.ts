/**
 * Answers a read of flushed records with read tokens, so that the client fetches the bytes from the scribes and the
 * worker need not relay them. This file decides whether that is worthwhile, and which extents the tokens cover.
 */

import type { DataBlobRange } from '../../../core/types.ts';
import type { DataBlobStore } from '../../../net/rpc/data-blobs.ts';
import { BLOB_BLOCK_BYTES } from '../../../wire/blob.ts';
import {
  encodeReadTokenPage,
  type FlushedPage,
  MAX_READ_TOKEN_BYTES,
  PAGE_BYTES,
  rangesOf,
} from '../format/flushed-page.ts';
import { decodePageHead, type ReadQuery } from '../format/queries.ts';
import type { Extent } from '../format/tiers.ts';

/**
 * Read tokens are used only if the extents have at least this size on average. Scribes send whole blocks, so with
 * smaller extents most of what a client receives would be wasted.
 */
const MIN_MEAN_BYTES = BLOB_BLOCK_BYTES;
/**
 * Small requests can be spread over several scribes, so a request normally has at most PAGE_BYTES. But each request
 * costs the client more processor time than copying a MiB. So if an answer covers at least LONG_READ_BYTES, its
 * requests are larger. With its checksums, the reply to such a request still fits into a buffer of 2 MiB.
 */
const LONG_READ_BYTES = 8 * PAGE_BYTES;
const LONG_READ_REQUEST_BYTES = 2 * PAGE_BYTES - BLOB_BLOCK_BYTES;

/** A token may cover an extent of which only the start is wanted, if the whole read is this many times as long. */
const MIN_LIMIT_FACTOR = 1.5;

/** Resolves with an encoded `ReadTokenPage`, or with null if the worker should deliver the records itself. */
export async function readTokenPage(
  dataBlobs: DataBlobStore,
  page: FlushedPage,
  query: ReadQuery,
): Promise<Uint8Array | null> {
  const extents = wantedOf(page, query);
  const bytes = extents.reduce((sum, extent) => sum + extent.bytes, 0);
  if (extents.length === 0 || bytes < MIN_MEAN_BYTES * extents.length) return null;
  const requests = requestsFor(extents, bytes < LONG_READ_BYTES ? PAGE_BYTES : LONG_READ_REQUEST_BYTES);
  const readTokens = await Promise.all(requests.map((ranges) => dataBlobs.readTokenFor(ranges)));
  if (!readTokens.every((readToken) => readToken !== null)) return null;
  const tail =
    extents.length === page.extents.length && bytes + page.tail.length <= PAGE_BYTES ? page.tail : new Uint8Array(0);
  return encodeReadTokenPage({ readTokens, extents, head: page.head, tail });
}

/**
 * Returns the extents to cover with read tokens. They are the first extents of the page, up to two bounds:
 * - Together they must fit into `readTokenBytes`, except that the first extent may be larger.
 * - They must not reach beyond the `limit` records that the reader wants, because a token covers whole extents.
 *   A reader that wants several extents may get the whole of its last one.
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
    if (bytes > 0 && bytes + extent.bytes > Math.min(readTokenBytes, MAX_READ_TOKEN_BYTES)) break;
    const wantedCount = Math.min(end - extent.firstIndex, limit);
    if (wantedCount <= 0 || (wantedCount < extent.count && limit < MIN_LIMIT_FACTOR * extent.count)) break;
    wanted.push(extent);
    bytes += extent.bytes;
  }
  return wanted;
}

/**
 * Groups the byte ranges of the extents into requests to the scribes. Each request gets one read token. A request has
 * at most `maxBytes`, unless it consists of one larger range.
 */
function requestsFor(extents: readonly Extent[], maxBytes: number): DataBlobRange[][] {
  const requests: DataBlobRange[][] = [];
  let bytes = Number.POSITIVE_INFINITY;
  for (const { dataBlob, offset, length } of extents.flatMap(rangesOf)) {
    // Scribes send whole blocks, which can add almost one block at each end of the range.
    const inBlocks = length + 2 * BLOB_BLOCK_BYTES;
    if (bytes + inBlocks > maxBytes) {
      requests.push([]);
      bytes = 0;
    }
    requests.at(-1)!.push({ dataBlob, offset, length });
    bytes += inBlocks;
  }
  return requests;
}
