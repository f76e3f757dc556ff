/**
 * The records of one consumer group that have failed and wait for their retry. When a system that the handlers call is
 * down, there can be a million of them. So a record is four numbers in a flat array, and no operation visits them all.
 *
 * The group needs the records in two orders: by the time of their retry, and by index (for its floor, and to notice
 * trimmed records). They are therefore sorted by index and split into blocks, and each block knows its earliest retry.
 * The division into blocks depends on history, and differs after a restore. It never affects a result or a snapshot.
 */

import { countWhile } from './count-while.ts';
import { hashOfWaiting } from './snapshot/rows.ts';

export interface WaitingRecord {
  readonly index: number;
  /** The time from which the record may be retried. */
  readonly dueMillis: number;
  readonly deliveries: number;
  /** See `Attempts.excused` in blame.ts. */
  readonly excused: number;
}

interface Block {
  /** The fields of one record after another, in the order of `WaitingRecord`. Never empty. */
  numbers: number[];
  /** The lowest `dueMillis` in the block. */
  earliestMillis: number;
  /** Whether the result of `copy` refers to `numbers`, which must then be replaced before a change. */
  isShared: boolean;
}

const FIELDS = 4;
/** The position of `dueMillis` among a record's fields. */
const DUE = 1;
const MAX_BLOCK_NUMBERS = 1024 * FIELDS;

export class WaitingRecords {
  readonly #blocks: Block[] = [];
  /** The number of waiting records in all groups. This object keeps its own part of that number up to date. */
  readonly #total: { count: number };
  #size = 0;
  #checksum = 0;

  constructor(total: { count: number }) {
    this.#total = total;
  }

  get size(): number {
    return this.#size;
  }

  /** The running checksum of all records, against which a snapshot is checked. */
  get checksum(): number {
    return this.#checksum;
  }

  /** The time of the earliest retry; Infinity if no record waits. */
  get earliestMillis(): number {
    return this.#blocks[this.#earliestBlock()]?.earliestMillis ?? Number.POSITIVE_INFINITY;
  }

  has(index: number): boolean {
    const numbers = this.#blocks[this.#blockOf(index)]?.numbers;
    return numbers !== undefined && numbers[offsetOf(numbers, index)] === index;
  }

  /** Adds a record that does not wait yet. */
  add(record: WaitingRecord): void {
    const { index, dueMillis, deliveries, excused } = record;
    this.#count(record, 1);
    const position = this.#blockOf(index);
    const block = this.#blocks[position];
    if (block === undefined) {
      this.#blocks.push(blockWith([index, dueMillis, deliveries, excused]));
      return;
    }
    const numbers = numbersToChange(block);
    numbers.splice(offsetOf(numbers, index), 0, index, dueMillis, deliveries, excused);
    block.earliestMillis = Math.min(block.earliestMillis, dueMillis);
    if (numbers.length <= MAX_BLOCK_NUMBERS) return;
    const half = MAX_BLOCK_NUMBERS / 2;
    this.#blocks.splice(position, 1, blockWith(numbers.slice(0, half)), blockWith(numbers.slice(half)));
  }

  /**
   * Removes and returns the record that has been due for the longest time. Of records with the same time, that is the
   * record with the lowest index. Returns null if no record is due.
   */
  takeDue(nowMillis: number): WaitingRecord | null {
    const position = this.#earliestBlock();
    const block = this.#blocks[position];
    if (block === undefined || block.earliestMillis > nowMillis) return null;
    let offset = 0;
    while (block.numbers[offset + DUE] !== block.earliestMillis) offset += FIELDS;
    return this.#removeAt(position, offset);
  }

  /** Removes the record, if it waits. */
  delete(index: number): void {
    const position = this.#blockOf(index);
    if (this.has(index)) this.#removeAt(position, offsetOf(this.#blocks[position]!.numbers, index));
  }

  clear(): void {
    this.#total.count -= this.#size;
    this.#size = 0;
    this.#checksum = 0;
    this.#blocks.length = 0;
  }

  /** Counts the records that are due, but stops at `limit`. */
  countDue(nowMillis: number, limit: number): number {
    let count = 0;
    for (const { numbers, earliestMillis } of this.#blocks) {
      if (earliestMillis > nowMillis) continue;
      for (let offset = DUE; offset < numbers.length && count < limit; offset += FIELDS)
        if (numbers[offset]! <= nowMillis) count++;
    }
    return count;
  }

  /** Counts the records whose index is below `index`. */
  countBelow(index: number): number {
    let count = 0;
    for (const { numbers } of this.#blocks) {
      if (numbers[0]! >= index) break;
      count += numbers.at(-FIELDS)! < index ? numbers.length / FIELDS : offsetOf(numbers, index) / FIELDS;
    }
    return count;
  }

  /** Removes the records whose index is below `index`, except those for which `stays` is true. */
  deleteBelow(index: number, stays: (index: number) => boolean): void {
    const kept: WaitingRecord[] = [];
    for (let first = this.#blocks[0]; first !== undefined && first.numbers[0]! < index; first = this.#blocks[0]) {
      const removed = numbersToChange(first).splice(0, offsetOf(first.numbers, index));
      for (const record of recordsIn([removed])) {
        this.#count(record, -1);
        if (stays(record.index)) kept.push(record);
      }
      this.#shrunk(0);
    }
    for (const record of kept) this.add(record);
  }

  /** Yields the indexes in ascending order. */
  *indexes(): Generator<number, void> {
    for (const { numbers } of this.#blocks)
      for (let offset = 0; offset < numbers.length; offset += FIELDS) yield numbers[offset]!;
  }

  /** Returns the records as they are now, in ascending order. A block is copied only when it next changes. */
  copy(): Iterable<WaitingRecord> {
    for (const block of this.#blocks) block.isShared = true;
    return recordsIn(this.#blocks.map(({ numbers }) => numbers));
  }

  #count(record: WaitingRecord, sign: 1 | -1): void {
    this.#size += sign;
    this.#total.count += sign;
    this.#checksum = (this.#checksum + sign * hashOfWaiting(record)) | 0;
  }

  /** The position of the block to which `index` belongs. */
  #blockOf(index: number): number {
    return Math.max(0, countWhile(this.#blocks, ({ numbers }) => numbers[0]! <= index) - 1);
  }

  /** The position of the first block that has the earliest retry; 0 if there is no block. */
  #earliestBlock(): number {
    const blocks = this.#blocks;
    let best = 0;
    for (let position = 1; position < blocks.length; position++)
      if (blocks[position]!.earliestMillis < blocks[best]!.earliestMillis) best = position;
    return best;
  }

  #removeAt(position: number, offset: number): WaitingRecord {
    const record = recordAt(numbersToChange(this.#blocks[position]!).splice(offset, FIELDS), 0);
    this.#count(record, -1);
    this.#shrunk(position);
    return record;
  }

  /**
   * Updates a block from which records were removed. Small neighbours are joined. Otherwise a few records that fail for
   * a long time could each keep a block.
   */
  #shrunk(position: number): void {
    const blocks = this.#blocks;
    const block = blocks[position]!;
    if (block.numbers.length === 0) {
      blocks.splice(position, 1);
      return;
    }
    block.earliestMillis = earliestIn(block.numbers);
    for (const left of [position, position - 1]) {
      const one = blocks[left]?.numbers;
      const other = blocks[left + 1]?.numbers;
      if (one !== undefined && other !== undefined && one.length + other.length <= MAX_BLOCK_NUMBERS / 2)
        blocks.splice(left, 2, blockWith(one.concat(other)));
    }
  }
}

const blockWith = (numbers: number[]): Block => ({ numbers, earliestMillis: earliestIn(numbers), isShared: false });

function numbersToChange(block: Block): number[] {
  if (block.isShared) block.numbers = block.numbers.slice();
  block.isShared = false;
  return block.numbers;
}

function* recordsIn(blocks: readonly (readonly number[])[]): Generator<WaitingRecord, void> {
  for (const numbers of blocks)
    for (let offset = 0; offset < numbers.length; offset += FIELDS) yield recordAt(numbers, offset);
}

function earliestIn(numbers: readonly number[]): number {
  let earliest = Number.POSITIVE_INFINITY;
  for (let offset = DUE; offset < numbers.length; offset += FIELDS)
    if (numbers[offset]! < earliest) earliest = numbers[offset]!;
  return earliest;
}

const recordAt = (numbers: readonly number[], offset: number): WaitingRecord => ({
  index: numbers[offset]!,
  dueMillis: numbers[offset + DUE]!,
  deliveries: numbers[offset + 2]!,
  excused: numbers[offset + 3]!,
});

/** The offset of the first record whose index is at least `index`, or the length of `numbers` if there is none. */
function offsetOf(numbers: readonly number[], index: number): number {
  let low = 0;
  let high = numbers.length / FIELDS;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (numbers[middle * FIELDS]! < index) low = middle + 1;
    else high = middle;
  }
  return low * FIELDS;
}
