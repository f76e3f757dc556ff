/**
 * The format of a plan, which tells a scribe how to assemble a data blob from bytes that its disk already has: commands
 * in the log, and other data blobs. This saves sending those bytes again, and the scribe need not understand them. A
 * plan is a sequence of steps without a header, so plans can be concatenated. Each step begins with a u8 kind:
 *
 *    0 literal    u32 length, the bytes
 *    1 command    u64 log index, u32 offset in that entry's command, u32 length
 *    2 data blob  u64 id, u32 offset, u32 length
 *    3 check      u32 length, u32 CRC32C of the last `length` bytes assembled so far
 *
 * Each check step must cover all bytes that command steps have copied since the previous check step. A wrong index or
 * offset in a command step then makes the plan fail, rather than produce a data blob with wrong bytes.
 */
import { crc32c } from '../base/addon/addon.ts';
import type { DataBlobRange } from '../core/types.ts';
import { ByteReader, badFrame } from './byte-reader.ts';
import { ByteWriter } from './byte-writer.ts';
import { MAX_DATA_BLOB_BYTES } from './data-blob.ts';

/** The maximum size of an encoded `DataBlobPlan`: just under 4 MiB, so that the plan fits in one batch of the log. */
export const MAX_PLAN_BYTES = 4 * 1024 * 1024 - 4096;
const STEP = { literal: 0, command: 1, dataBlob: 2, check: 3 } as const;

/**
 * Builds a plan for `DataBlobStore.assemble`. `literal`, `fromCommand` and `fromDataBlob` each add bytes to the end of
 * the data blob.
 * @throws RangeError for a number that does not fit its field.
 */
export class DataBlobPlan {
  readonly #writer = new ByteWriter(128);

  /** Adds these bytes, which are stored in the plan itself. */
  literal(bytes: Uint8Array): void {
    this.#writer.u8(STEP.literal);
    this.#writer.u32(bytes.length);
    this.#writer.raw(bytes);
  }

  /** Adds a part of the command in the committed entry `index`. The next call of `check` must include these bytes. */
  fromCommand(index: number, offset: number, length: number): void {
    this.#copy(STEP.command, index, offset, length);
  }

  /** Adds a part of a stored data blob. */
  fromDataBlob({ dataBlob, offset, length }: DataBlobRange): void {
    this.#copy(STEP.dataBlob, dataBlob, offset, length);
  }

  /**
   * Makes the scribe verify that the data blob so far ends with `bytes`. These bytes must not overlap the bytes of an
   * earlier check. The plan stores only their checksum.
   */
  check(bytes: Uint8Array): void {
    this.#writer.u8(STEP.check);
    this.#writer.u32(bytes.length);
    this.#writer.u32(crc32c(bytes, 0, bytes.length));
  }

  /** The encoded plan. */
  written(): Uint8Array {
    return this.#writer.written();
  }

  #copy(kind: number, source: number, offset: number, length: number): void {
    this.#writer.u8(kind);
    this.#writer.u64(source);
    this.#writer.u32(offset);
    this.#writer.u32(length);
  }
}

/**
 * A step that copies `length` bytes from `offset` in `source` to the offset `to` in the new data blob. `source` is the
 * log index of a command, or the id of a data blob.
 */
export interface Copy {
  readonly source: number;
  readonly offset: number;
  readonly length: number;
  readonly to: number;
}

export interface PlanVisitor {
  literal(bytes: Uint8Array, to: number): void;
  command(copy: Copy): void;
  dataBlob(copy: Copy): void;
  check(start: number, end: number, checksum: number): void;
}

/** Calls `visitor` for each step, and returns the size of the data blob. Throws BAD_FRAME. */
export function walkPlan(plan: Uint8Array, visitor: Partial<PlanVisitor> = {}): number {
  let size = 0;
  let checkedTo = 0;
  let uncheckedFrom = Number.POSITIVE_INFINITY;
  const place = (length: number): number => {
    if (length === 0 || size + length > MAX_DATA_BLOB_BYTES)
      throw badFrame('a step of a plan is empty, or exceeds the maximum size of a data blob');
    size += length;
    return size - length;
  };
  for (const reader = new ByteReader(plan); !reader.isAtEnd; ) {
    const kind = reader.u8();
    if (kind === STEP.literal) {
      const bytes = reader.raw(reader.u32());
      const to = place(bytes.length);
      visitor.literal?.(bytes, to);
    } else if (kind === STEP.check) {
      const start = size - reader.u32();
      const checksum = reader.u32();
      if (start < checkedTo || start > uncheckedFrom) throw badFrame('a check of a plan covers too much or too little');
      checkedTo = size;
      uncheckedFrom = Number.POSITIVE_INFINITY;
      visitor.check?.(start, size, checksum);
    } else if (kind === STEP.command) {
      const copy = readCopy(reader, place);
      uncheckedFrom = Math.min(uncheckedFrom, copy.to);
      visitor.command?.(copy);
    } else if (kind === STEP.dataBlob) {
      const copy = readCopy(reader, place);
      visitor.dataBlob?.(copy);
    } else throw badFrame(`a plan has a step of the unknown kind ${kind}`);
  }
  if (size === 0 || uncheckedFrom < size) throw badFrame('a plan is empty, or lacks its last check');
  return size;
}

function readCopy(reader: ByteReader, place: (length: number) => number): Copy {
  const source = reader.u64();
  const offset = reader.u32();
  const length = reader.u32();
  return { source, offset, length, to: place(length) };
}
