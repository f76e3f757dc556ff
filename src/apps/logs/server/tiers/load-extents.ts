/**
 * Reads many extents of named logs with few requests, for compaction and trimming. A data blob holds its extents back
 * to back, sorted by log, so one request can cover the extents of several logs.
 */
import type { DataBlobStore } from '../../../../net/rpc/data-blobs.ts';
import { spansOf } from '../../../../wire/data-blob.ts';
import { recordsOf } from '../../format/flushed-page.ts';
import type { Extent } from '../../format/tiers.ts';

const CONCURRENT_READS = 8;

/** The error of each data blob that could not be read, by the data blob's id. */
export type ReadErrors = ReadonlyMap<number, unknown>;

/**
 * Calls `take` with the records of each extent that can be read. `records` is a view of a larger buffer. Does not
 * reject if a read fails. Instead it resolves with the errors.
 */
export async function loadExtents(
  dataBlobs: DataBlobStore,
  extents: readonly Extent[],
  take: (extent: Extent, records: Uint8Array) => void,
): Promise<ReadErrors> {
  // An extent that is not in a data blob yet carries its bytes in `records`, and needs no request.
  for (const extent of extents) if (extent.records !== undefined) take(extent, recordsOf(extent, extent.records));
  const flushed = extents.filter(({ records }) => records === undefined);
  // A span is a range of a data blob that one request reads. `spans` is an iterator, which all concurrent calls of
  // `work` share, so each span is read only once.
  const spans = spansOf(
    flushed.map((extent) => ({ dataBlob: extent.dataBlob, offset: extent.offset, length: extent.bytes, extent })),
  ).values();
  const errors = new Map<number, unknown>();
  const work = async (): Promise<void> => {
    for (const { dataBlob, offset: start, length, ranges } of spans) {
      if (errors.has(dataBlob)) continue;
      try {
        const bytes = await dataBlobs.read(dataBlob, start, length);
        for (const { extent } of ranges) {
          const at = extent.offset - start;
          take(extent, recordsOf(extent, bytes.subarray(at, at + extent.bytes)));
        }
      } catch (error) {
        errors.set(dataBlob, error);
      }
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_READS }, work));
  return errors;
}
