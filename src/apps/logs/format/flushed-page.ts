/**
 * What the state machine answers to a read that begins in a data blob. Eight bytes 0xff, which no
 * page begins with, the extents from there on, u32 length and the head of the page, and the start of the tail if the page
 * may reach it. A client that takes read tokens gets the same, with these in front of the extents.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import * as codec from '../../../wire/codec.ts';
import { fillInTimes, lengthOf, recordTime } from './records.ts';
import { EXTENTS, type Extent } from './tiers.ts';

/** A page ends with the record that reaches this size at the latest, so it has 3 MiB at most. */
export const PAGE_BYTES = 1024 * 1024;
/** A quick reader asks for read tokens to so much at a time. */
export const MAX_READ_TOKEN_PAGE_BYTES = 4 * PAGE_BYTES;
/** A longer record is in no page. Its reader asks for it in parts of this size, or with several read tokens. */
export const PART_BYTES = 2 * PAGE_BYTES;
export const isLong = ({ count, bytes }: Extent): boolean => count === 1 && bytes > PART_BYTES;
const MARK = new Uint8Array(8).fill(0xff);

export interface FlushedPage {
  /** Those for this page, and more to read ahead. */
  readonly extents: readonly Extent[];
  /** An empty page. It ends with the u64 index of the first record that may be wanted. */
  readonly head: Uint8Array;
  readonly tail: Uint8Array;
}

export function encodeFlushedPage(extents: readonly Extent[], head: Uint8Array, tail: Iterable<Uint8Array>): Uint8Array {
  const writer = new ByteWriter(256);
  writer.raw(MARK);
  EXTENTS.write(writer, extents);
  writer.u32(head.length);
  return Buffer.concat([writer.written(), head, ...tail]);
}

export const namesExtents = (answer: Uint8Array): boolean => answer[MARK.length - 1] === 0xff;

/** Returns null if the answer is a page already. */
export function decodeFlushedPage(answer: Uint8Array): FlushedPage | null {
  if (!namesExtents(answer)) return null;
  const reader = new ByteReader(answer, MARK.length);
  return { extents: EXTENTS.read(reader), head: reader.raw(reader.u32()), tail: reader.rest() };
}

const { bytes, list, rest, struct, u8, u32 } = codec;

/** The ranges of the read tokens, one after the other, are the extents that are not in memory. */
const READ_TOKEN_PAGE = struct({ readTokens: list(u8, bytes(u32)), extents: EXTENTS, head: bytes(u32), tail: rest });
export type ReadTokenPage = codec.ValueOf<typeof READ_TOKEN_PAGE>;

export function encodeReadTokenPage(page: ReadTokenPage): Uint8Array {
  const writer = new ByteWriter(1024 + page.tail.length);
  writer.raw(MARK);
  READ_TOKEN_PAGE.write(writer, page);
  return writer.written();
}

/** Returns null if a worker's answer is a page already. */
export const decodeReadTokenPage = (answer: Uint8Array): ReadTokenPage | null =>
  namesExtents(answer) ? READ_TOKEN_PAGE.decode(answer.subarray(MARK.length)) : null;

/** The `count` records of an extent, out of its bytes. Throws CORRUPT if these are not what the state machine noted. */
export function recordsOf(extent: Extent, bytes: Uint8Array): Uint8Array {
  const length = lengthOf(bytes, extent.count);
  const records = length === null ? null : fillInTimes(bytes.subarray(0, length), extent.oldestMillis);
  if (records !== null && recordTime(records, 0) === extent.oldestMillis) return records;
  throw new ScriptoriumError(
    'CORRUPT',
    `data blob ${extent.dataBlob} has other records at byte ${extent.offset} than it should`,
  );
}
