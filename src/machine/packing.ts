/** Batches and their results, as they move between the worker and the state machine's thread. */
import type { ApplyOutcome, MachineBatch, PlacedBatch } from './tasks.ts';

/** Copies log batches into one buffer, which then moves to the state machine's thread. The log keeps the original. */
export function pack(batches: readonly MachineBatch[]): { placed: PlacedBatch[]; bytes: Uint8Array<ArrayBuffer> } {
  let size = 0;
  for (const { section } of batches) size += section?.length ?? 0;
  const bytes = Buffer.allocUnsafeSlow(size);
  let offset = 0;
  const placed = batches.map(({ section, configuration: _, ...batch }) => {
    if (section !== null) bytes.set(section, offset);
    offset += section?.length ?? 0;
    return { ...batch, sectionBytes: section?.length ?? null };
  });
  return { placed, bytes };
}

/** A Buffer loses its type when it moves between threads. Callers get the same type from every worker. */
export const asBuffer = ({ buffer, byteOffset, byteLength }: Uint8Array): Buffer =>
  Buffer.from(buffer as ArrayBuffer, byteOffset, byteLength);

export function unpack({ bytes, sectionBytes }: ApplyOutcome): (Uint8Array | null)[] {
  const results = asBuffer(bytes);
  let offset = 0;
  return sectionBytes.map((length) => {
    if (length === null) return null;
    const section = results.subarray(offset, offset + length);
    offset += length;
    return section;
  });
}
