/**
 * Collects the out-of-line values of a forming batch, and finishes them as the body of that batch (wire/batch/body.ts).
 * The values are copied once, into the buffer from which the batch is sent. That buffer has room for the head in front.
 */
import { bufferView, copyInto } from '../../../base/bytes.ts';
import type { Batch, DataBlobRange } from '../../../core/types.ts';
import { type BatchPlace, finishWithBody } from '../../../wire/batch/batch.ts';
import { HEAD_ENTRIES_OFFSET, summedBytesOf, sumParts } from '../../../wire/batch/body.ts';
import type { EntryWriter, ValuePlace } from '../../../wire/batch/entries.ts';
import { putU64 } from '../../../wire/byte-writer.ts';
import { FRAME_HEADROOM_BYTES, offerHeadroom } from '../../../wire/frame.ts';
import type { BatchBuffer } from './batch-memory.ts';

const BEFORE_ENTRIES_BYTES = FRAME_HEADROOM_BYTES + HEAD_ENTRIES_OFFSET;
/** A batch may be kept for a long time. It moves to a smaller buffer if it fills less than this share of a large one. */
const MIN_USED_SHARE = 1 / 4;
const LARGE_BYTES = 16 * 1024;

interface Value {
  readonly length: number;
  /** Writes the value's place into the entry of its command. */
  fillIn(place: ValuePlace): void;
}

export class BodyWriter {
  readonly buffer: BatchBuffer | undefined;
  byteLength = 0;
  readonly #values: Value[] = [];
  /** Where each value takes the batch's time. */
  readonly #timeOffset: number;
  #bytes: Buffer;
  /** The offset of the body in `#bytes`. */
  #start: number;

  /** `entriesBytes` and `bodyBytes` are the expected sizes. If they are too low, the body is moved. */
  constructor(buffer: BatchBuffer | undefined, timeOffset: number, entriesBytes: number, bodyBytes: number) {
    this.buffer = buffer;
    this.#timeOffset = timeOffset;
    this.#start = BEFORE_ENTRIES_BYTES + entriesBytes;
    this.#bytes = this.#allocate(this.#start + summedBytesOf(bodyBytes));
  }

  add(value: Uint8Array, fillIn: Value['fillIn']): void {
    const length = this.byteLength + value.length;
    if (this.#start + summedBytesOf(length) > this.#bytes.length) this.#move(this.#start, 2 * length);
    copyInto(this.#bytes, this.#start + this.byteLength, value);
    this.byteLength = length;
    this.#values.push({ length: value.length, fillIn });
  }

  /** Encodes the batch from the body and the entries in `writer`. The body belongs at `place`. */
  finish(writer: EntryWriter, { term, firstIndex, timestampMillis }: BatchPlace, place: DataBlobRange): Batch {
    const neededBytes = BEFORE_ENTRIES_BYTES + writer.byteLength;
    const { length: capacity } = this.#bytes;
    const isWasteful = capacity > LARGE_BYTES && neededBytes + this.byteLength < MIN_USED_SHARE * capacity;
    if (neededBytes > this.#start || isWasteful) this.#move(neededBytes, this.byteLength);
    const start = this.#start;
    let at = 0;
    for (const { length, fillIn } of this.#values) {
      putU64(this.#bytes, start + at + this.#timeOffset, timestampMillis);
      fillIn({ dataBlob: place.dataBlob, offset: place.offset + at, length, isTimed: true });
      at += length;
    }
    const { count, section } = writer.take();
    const { buffer, byteOffset } = this.#bytes;
    const view = (from: number, to: number): Buffer => bufferView(buffer, byteOffset + from, to - from);
    const end = start + summedBytesOf(at);
    this.#bytes.set(section, start - section.length);
    sumParts(view(start, start + at), view(start + at, end), place);
    const bytes = view(start - section.length - HEAD_ENTRIES_OFFSET, end);
    offerHeadroom(bytes);
    return finishWithBody(bytes, { term, firstIndex, timestampMillis, count }, place, section.length);
  }

  #allocate(bytes: number): Buffer {
    return this.buffer === undefined ? Buffer.allocUnsafe(bytes) : this.buffer.allocate(bytes);
  }

  /** Moves the body to the offset `start` of a new buffer, in which it can grow to `bodyBytes`. */
  #move(start: number, bodyBytes: number): void {
    const old = this.#bytes.subarray(this.#start, this.#start + this.byteLength);
    this.#bytes = this.#allocate(start + summedBytesOf(bodyBytes));
    this.#bytes.set(old, start);
    this.#start = start;
  }
}
