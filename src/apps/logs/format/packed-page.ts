/**
 * What the state machine answers to a read that begins in a pack. It never leaves the worker. Eight bytes 0xff, which no
 * page begins with, the extents from there on, u32 length and the head of the page, and the start of the tail if the page
 * may reach it.
 */
import { ByteReader, ByteWriter } from '../../../service.ts';
import { EXTENTS, type Extent } from './tiers.ts';

/** A page ends with the record that reaches this size at the latest, so it has less than 3 MiB. */
export const PAGE_BYTES = 1024 * 1024;
const MARK = new Uint8Array(8).fill(0xff);

export interface PackedPage {
  /** Those for this page, and more to read ahead. */
  readonly extents: readonly Extent[];
  /** An empty page. It ends with the u64 index of the first record that may be wanted. */
  readonly head: Uint8Array;
  readonly tail: Uint8Array;
}

export function encodePackedPage(extents: readonly Extent[], head: Uint8Array, tail: Iterable<Uint8Array>): Uint8Array {
  const writer = new ByteWriter(256);
  writer.raw(MARK);
  EXTENTS.write(writer, extents);
  writer.u32(head.length);
  return Buffer.concat([writer.written(), head, ...tail]);
}

/** Returns null if the answer is a page already. */
export function decodePackedPage(answer: Uint8Array): PackedPage | null {
  if (answer[MARK.length - 1] !== 0xff) return null;
  const reader = new ByteReader(answer, MARK.length);
  return { extents: EXTENTS.read(reader), head: reader.raw(reader.u32()), tail: reader.rest() };
}
