/** Reads many extents with few calls. Packs are sorted by log, so those of neighbouring logs lie side by side. */
import type { PackStore } from '../../../../net/rpc/packs.ts';
import { spansOf } from '../../../../wire/pack.ts';
import { recordsOf } from '../../format/packed-page.ts';
import type { Extent } from '../../format/tiers.ts';

const CONCURRENT_READS = 8;

/** Calls `take` for each extent that can be read, with a view of a larger buffer. Resolves with the first error, if any. */
export async function loadExtents(
  packs: PackStore,
  extents: readonly Extent[],
  take: (extent: Extent, records: Uint8Array) => void,
): Promise<unknown> {
  for (const extent of extents) if (extent.records !== undefined) take(extent, recordsOf(extent, extent.records));
  const packed = extents.filter(({ records }) => records === undefined);
  const spans = spansOf(
    packed.map((extent) => ({ pack: extent.pack, offset: extent.offset, length: extent.bytes, extent })),
  ).values();
  const errors = new Map<number, unknown>();
  const work = async (): Promise<void> => {
    for (const { pack, offset: start, length, ranges } of spans) {
      if (errors.has(pack)) continue;
      try {
        const bytes = await packs.read(pack, start, length);
        for (const { extent } of ranges) {
          const at = extent.offset - start;
          take(extent, recordsOf(extent, bytes.subarray(at, at + extent.bytes)));
        }
      } catch (error) {
        errors.set(pack, error);
      }
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_READS }, work));
  return errors.values().next().value;
}
