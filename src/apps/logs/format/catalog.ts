/**
 * Which packs the named logs need. The query is its `u8 kind`. Answer: u64 index, through, open, stored bytes and tail
 * bytes, u32 count, and for each pack `u64 id, u32 bytes, u64 used bytes`.
 */
import { ByteReader, ByteWriter } from '../../../service.ts';
import { QUERY } from './queries.ts';

export interface PackUsage {
  readonly id: number;
  readonly bytes: number;
  /** Bytes of the extents that lie in it. What forks share counts for each of them. */
  readonly usedBytes: number;
}

export interface Catalog {
  /** Index of the entry with the last operation. */
  readonly index: number;
  /** No pack up to this id will ever be added. */
  readonly through: number;
  /** The id of the pack that a leader may be writing; 0 if there is none. */
  readonly open: number;
  /** Bytes of the records of all logs, and of those among them that are in memory. */
  readonly storedBytes: number;
  readonly tailBytes: number;
  /** In order of their ids. */
  readonly packs: readonly PackUsage[];
}

export const encodeCatalogQuery = (): Uint8Array => Uint8Array.of(QUERY.catalog);

export function encodeCatalog({ index, through, open, storedBytes, tailBytes, packs }: Catalog): Uint8Array {
  const writer = new ByteWriter(64 + 20 * packs.length);
  for (const value of [index, through, open, storedBytes, tailBytes]) writer.u64(value);
  writer.u32(packs.length);
  for (const { id, bytes, usedBytes } of packs) {
    writer.u64(id);
    writer.u32(bytes);
    writer.u64(usedBytes);
  }
  return writer.written();
}

/** `live` has the ids of `packs`. */
export function decodeCatalog(answer: Uint8Array): Catalog & { readonly live: readonly number[] } {
  const reader = new ByteReader(answer);
  const [index, through, open] = [reader.u64(), reader.u64(), reader.u64()];
  const [storedBytes, tailBytes] = [reader.u64(), reader.u64()];
  const packs: PackUsage[] = [];
  for (let left = reader.u32(); left > 0; left--)
    packs.push({ id: reader.u64(), bytes: reader.u32(), usedBytes: reader.u64() });
  reader.end();
  return { index, through, open, storedBytes, tailBytes, packs, live: packs.map(({ id }) => id) };
}
