/** Reads many extents with few calls. Packs are sorted by log, so those of neighbouring logs lie side by side. */
import { PACK_BLOCK_BYTES, type PackStore } from '../../../../service.ts';
import { recordsOf } from '../../format/packed-page.ts';
import type { Extent } from '../../format/tiers.ts';

const MAX_GAP_BYTES = 2 * PACK_BLOCK_BYTES;
const MAX_SPAN_BYTES = 1024 * 1024;
const CONCURRENT_READS = 8;

interface Span {
  readonly pack: number;
  readonly start: number;
  end: number;
  readonly extents: Extent[];
}

/** Calls `take` for each extent that can be read, with a view of a larger buffer. Resolves with the first error, if any. */
export async function loadExtents(
  packs: PackStore,
  extents: readonly Extent[],
  take: (extent: Extent, records: Uint8Array) => void,
): Promise<unknown> {
  const spans = spansOf(extents).values();
  const errors = new Map<number, unknown>();
  const work = async (): Promise<void> => {
    for (const { pack, start, end, extents: inside } of spans) {
      if (errors.has(pack)) continue;
      try {
        const bytes = await packs.read(pack, start, end - start);
        for (const extent of inside) {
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

function spansOf(extents: readonly Extent[]): Span[] {
  const spans: Span[] = [];
  for (const extent of extents.toSorted((one, other) => one.pack - other.pack || one.offset - other.offset)) {
    const { pack, offset, bytes } = extent;
    const last = spans.at(-1);
    if (last?.pack === pack && offset <= last.end + MAX_GAP_BYTES && offset + bytes <= last.start + MAX_SPAN_BYTES) {
      last.end = Math.max(last.end, offset + bytes);
      last.extents.push(extent);
    } else spans.push({ pack, start: offset, end: offset + bytes, extents: [extent] });
  }
  return spans;
}
