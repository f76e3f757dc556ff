/**
 * Divides the records of the idempotency keys (table.ts) into blocks, which are the unit of a snapshot.
 *
 * A lane is a queue, so commands change only its first and its last block. All other blocks of a long lane keep their
 * pieces from one snapshot to the next. While the table is frozen, a block is copied before it loses its first record,
 * because the pages of that record are then reused.
 */
import { mixNumber, ownedBy } from '../../../node/machine/freezing/checksum.ts';
import { Partitions } from '../../../node/machine/freezing/partitions.ts';
import { END_OF_ROWS, joinFrozen } from '../../../node/machine/freezing/pieces.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import * as codec from '../../../wire/codec.ts';
import { TEXT } from '../timers/format.ts';
import { Block, type Lane } from './lanes.ts';
import { copyRange, type Pages } from './pages.ts';
import { HEADER_BYTES, Header } from './record.ts';

/**
 * A block is full when it has `share` of its lane's bytes, within these limits. A snapshot may have to copy two blocks of
 * every lane, so the blocks of a short lane must be small.
 */
const BLOCK = { share: 1 / 16, minBytes: 2 * 1024, maxBytes: 64 * 1024 };

export const KEYS_NAME = 'the idempotency keys';

const { bytes, flag, struct, u32, u64 } = codec;
/** One block in a snapshot. Only the first block of a lane has the number of the lane's lingering keys. */
export const BLOCK_ROW = struct({
  lane: u64,
  scope: TEXT,
  windowMillis: u64,
  keepMillis: u64,
  lingeringKeys: u32,
  endsPartition: flag,
  records: bytes(u32),
});
export type BlockRow = codec.ValueOf<typeof BLOCK_ROW>;

/** The term that each lingering key adds to the checksum, besides that of its record. */
const LINGERS = mixNumber(0, 1);

/** What a record adds to the table's running checksum. The value is left out, because it never changes. */
export const checksumOfRecord = (lane: Lane, header: Header): number => ownedBy(lane.number, header.hash);
/** What a key adds to the table's running checksum while it lingers. */
export const checksumOfLingering = (lane: Lane): number => ownedBy(lane.number, LINGERS);

/** Reads the header of each record into `header`, and then calls `visit`. Returns false if a record is cut off. */
export function forEachRecord(records: Uint8Array, header: Header, visit: () => void): boolean {
  let at = 0;
  while (at + HEADER_BYTES <= records.length) {
    copyRange(records, at, header.bytes, 0, HEADER_BYTES);
    at += header.recordBytes;
    if (at <= records.length) visit();
  }
  return at === records.length;
}

function checksumOf({ lane, lingeringKeys, records }: BlockRow): number {
  const header = new Header();
  let sum = Math.imul(lingeringKeys, LINGERS);
  forEachRecord(records, header, () => {
    sum = (sum + header.hash) | 0;
  });
  return ownedBy(lane, sum);
}

export class Blocks {
  readonly #partitions: Partitions<Block, BlockRow>;

  constructor(pages: Pages) {
    const rowsOf = (block: Block): BlockRow[] => {
      const { number, scope, windowMillis, keepMillis, lingering, firstBlock } = block.lane;
      const { endsPartition } = block;
      const lingeringKeys = block === firstBlock ? lingering.keys : 0;
      const records = Buffer.allocUnsafe(block.bytes);
      pages.read(block.start, records);
      return [{ lane: number, scope: scope.name, windowMillis, keepMillis, lingeringKeys, endsPartition, records }];
    };
    const { read, write } = BLOCK_ROW;
    this.#partitions = new Partitions({ name: KEYS_NAME, rowsOf, read, write, checksumOf });
  }

  /** Must be called before the record with this header is appended to the lane. */
  appending(lane: Lane, header: Header): void {
    const laneBytes = lane.guaranteed.bytes + lane.lingering.bytes;
    const fullBytes = Math.min(BLOCK.maxBytes, Math.max(BLOCK.minBytes, BLOCK.share * laneBytes));
    let block = lane.lastBlock;
    // The chance that a block ends its partition grows with its size, so that a partition has about `maxBytes`.
    if (block === null || block.bytes >= fullBytes)
      block = this.open(lane, (header.idWord(2) >>> 0) % BLOCK.maxBytes < fullBytes);
    this.#partitions.changing(block);
    block.bytes += header.recordBytes;
  }

  /** Begins an empty block at the end of the lane. */
  open(lane: Lane, endsPartition: boolean): Block {
    const block = new Block(lane, endsPartition);
    if (lane.lastBlock === null) lane.firstBlock = block;
    else lane.lastBlock.next = block;
    lane.lastBlock = block;
    this.#partitions.add(block, endsPartition);
    return block;
  }

  /** Must be called before one more key of the lane begins to linger. */
  endingWindow(lane: Lane): void {
    this.#partitions.changing(lane.firstBlock as Block);
  }

  /** Must be called before the lane's first record is dropped. That record has `bytes`, and the next lies at `next`. */
  dropping(lane: Lane, bytes: number, next: number): void {
    const block = lane.firstBlock as Block;
    this.#partitions.changing(block);
    block.start = next;
    block.bytes -= bytes;
    if (block.bytes > 0) return;
    this.#partitions.remove(block);
    if (block.next === null) lane.lastBlock = null;
    else this.#partitions.changing(block.next);
    lane.firstBlock = block.next;
  }

  /** `checksum` is the table's running checksum. */
  freeze(checksum: number): FrozenState {
    return joinFrozen([this.#partitions.freeze(checksum), END_OF_ROWS]);
  }
}
