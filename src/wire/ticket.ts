/**
 * A ticket lets a client read some ranges of packs straight from a scribe. A worker makes it: the ranges, and for each scribe a
 * MAC of them under that scribe's key. The reply has the blocks of all ranges first, so that direct I/O can fill them in place:
 *
 *    for each range, its blocks, of which a pack's last is padded with zeros
 *    for each range: u32 size of its pack; u32 checksum of each of its blocks
 */
import { createHmac } from 'node:crypto';
import { ScriptoriumError } from '../base/errors.ts';
import { MAX_SCRIBES } from '../core/limits.ts';
import { u32At } from './byte-reader.ts';
import { bytes, type Codec, list, struct, u8, u32, u64 } from './codec.ts';
import { ADDRESS } from './fields.ts';
import { blocksIn, checkBlocks, MAX_PACK_BYTES, PACK_BLOCK_BYTES, SUM_BYTES } from './pack.ts';

/** Some bytes of a pack: at least one. */
export interface PackRange {
  readonly pack: number;
  readonly offset: number;
  readonly length: number;
}

/** The ranges of one ticket touch at most so many blocks: 3 MiB. */
export const MAX_TICKET_BLOCKS = 192;
const MAC_BYTES = 32;
const SIZE_BYTES = 4;

const firstBlockOf = ({ offset }: PackRange): number => Math.floor(offset / PACK_BLOCK_BYTES);
const blockCountOf = (range: PackRange): number => blocksIn(range.offset + range.length) - firstBlockOf(range);

export const blocksTouchedBy = (ranges: readonly PackRange[]): number =>
  ranges.reduce((sum, range) => sum + blockCountOf(range), 0);

export const fitsTicket = (ranges: readonly PackRange[]): boolean =>
  ranges.length > 0 &&
  ranges.every(({ offset, length }) => length > 0 && offset + length <= MAX_PACK_BYTES) &&
  blocksTouchedBy(ranges) <= MAX_TICKET_BLOCKS;

export const RANGES: Codec<readonly PackRange[]> = list(u8, struct({ pack: u64, offset: u32, length: u32 })).refuse(
  'ranges beyond the limits of a ticket',
  (ranges) => !fitsTicket(ranges),
);
export const MAC = bytes(u8).refuse('a MAC of another length', ({ length }) => length !== MAC_BYTES);

/** While the members change, both the old and the new ones vote. */
export const TICKET = struct({
  ranges: RANGES,
  scribes: list(u8, struct({ address: ADDRESS, mac: MAC }), 2 * MAX_SCRIBES),
});

export const macOf = (key: Uint8Array, encodedRanges: Uint8Array): Uint8Array =>
  createHmac('sha256', key).update(encodedRanges).digest();

export const replyBytesOf = (ranges: readonly PackRange[]): number =>
  blocksTouchedBy(ranges) * (PACK_BLOCK_BYTES + SUM_BYTES) + ranges.length * SIZE_BYTES;

/** What a reply has for one range, as views of it. */
export interface RangeSlot {
  readonly range: PackRange;
  readonly firstBlock: number;
  readonly blocks: Uint8Array;
  readonly size: Uint8Array;
  readonly sums: Uint8Array;
}

/** Throws CORRUPT unless `reply` has the length for these ranges. */
export function slotsOf(ranges: readonly PackRange[], reply: Uint8Array): RangeSlot[] {
  if (reply.length !== replyBytesOf(ranges))
    throw new ScriptoriumError('CORRUPT', 'a reply has other ranges than were asked for');
  let blocksEnd = 0;
  let sumsEnd = blocksTouchedBy(ranges) * PACK_BLOCK_BYTES;
  return ranges.map((range) => {
    const count = blockCountOf(range);
    const blocks = reply.subarray(blocksEnd, blocksEnd + count * PACK_BLOCK_BYTES);
    const size = reply.subarray(sumsEnd, sumsEnd + SIZE_BYTES);
    const sums = reply.subarray(sumsEnd + SIZE_BYTES, sumsEnd + SIZE_BYTES + count * SUM_BYTES);
    blocksEnd += blocks.length;
    sumsEnd += size.length + sums.length;
    return { range, firstBlock: firstBlockOf(range), blocks, size, sums };
  });
}

/** The bytes of a slot's range. Throws CORRUPT unless they are those that the writer of the pack has summed. */
export function checkedBytesOf(clusterId: string, slot: RangeSlot): Uint8Array {
  const { range, sums } = slot;
  const [size, offset, end] = [u32At(slot.size, 0), slot.firstBlock * PACK_BLOCK_BYTES, range.offset + range.length];
  if (end > size) throw beyondEnd(range.pack, end);
  const data = slot.blocks.subarray(0, size - offset);
  checkBlocks({ clusterId, id: range.pack }, { size, offset, sums, data });
  return data.subarray(range.offset - offset, end - offset);
}

export const beyondEnd = (id: number, end: number): ScriptoriumError =>
  new ScriptoriumError('CORRUPT', `pack ${id} ends before byte ${end}`);
