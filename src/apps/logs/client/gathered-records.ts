/**
 * The records of appends that wait together. A caller may reuse its buffer as soon as `append` has returned, and an
 * append may have to be sent again. So each record is copied at its call, and the copy is kept until the answer. The
 * copy has the form in which the scribes store the record (../format/records.ts), so it is never encoded again.
 */
import { BufferPool } from '../../../base/buffer-pool.ts';
import { putU32 } from '../../../wire/byte-writer.ts';
import { isJson } from '../format/json.ts';
import { MAX_RUN_BYTES, type OutOfLineRecords } from '../format/out-of-line.ts';
import { RECORD_HEADER_BYTES, recordAfter, TIME_OFFSET } from '../format/records.ts';

/**
 * Bounds of the size up to which appends are gathered, including the headers of their records. With its command, such
 * a size fits a pooled buffer of 128 or 512 KiB.
 */
export const GATHERED_BYTES = { min: 127 * 1024, max: 511 * 1024 };
const GROWTH = 4;

/** Without reuse, V8 collected garbage so often that large appends lost a fifth of their rate. */
const pool = new BufferPool(16 * 1024 * 1024);

export class GatheredRecords {
  count = 0;
  /** The size of the records, with their headers. */
  bytes = 0;
  #memory: Buffer;
  /** The records up to this offset are known to be JSON. It is -1 once one of them is known not to be. */
  #jsonBytes = 0;

  constructor(expectedBytes: number) {
    this.#memory = pool.take(expectedBytes);
  }

  /** The encoded records. The view is valid until the next call of `add` or `release`. */
  get encoded(): Uint8Array {
    return this.#memory.subarray(0, this.bytes);
  }

  add(record: Uint8Array): void {
    const start = this.bytes;
    const end = start + RECORD_HEADER_BYTES + record.length;
    if (end > this.#memory.length) this.#grow(Math.max(end, Math.min(GROWTH * end, GATHERED_BYTES.max)));
    const memory = this.#memory;
    putU32(memory, start, record.length);
    putU32(memory, start + TIME_OFFSET, 0);
    putU32(memory, start + TIME_OFFSET + 4, 0);
    memory.set(record, start + RECORD_HEADER_BYTES);
    this.bytes = end;
    this.count++;
  }

  /** Whether each record is one JSON value. No record is checked twice. */
  areJson(): boolean {
    for (let at = this.#jsonBytes; at >= 0 && at < this.bytes; at = this.#jsonBytes)
      this.#jsonBytes = isJson(this.#contentAt(at)) ? recordAfter(this.#memory, at) : -1;
    return this.#jsonBytes >= 0;
  }

  /** Divides the records into runs (../format/out-of-line.ts). */
  runs(): OutOfLineRecords['runs'] {
    if (this.bytes <= MAX_RUN_BYTES) return [{ count: this.count, bytes: this.bytes }];
    const runs = [{ count: 0, bytes: 0 }];
    for (let at = 0; at < this.bytes; at = recordAfter(this.#memory, at)) {
      const bytes = recordAfter(this.#memory, at) - at;
      if (runs.at(-1)!.count > 0 && runs.at(-1)!.bytes + bytes > MAX_RUN_BYTES) runs.push({ count: 0, bytes: 0 });
      runs.at(-1)!.count++;
      runs.at(-1)!.bytes += bytes;
    }
    return runs;
  }

  /** The records without their headers. The views are valid until the next call of `add` or `release`. */
  views(): Uint8Array[] {
    const views: Uint8Array[] = [];
    for (let at = 0; at < this.bytes; at = recordAfter(this.#memory, at)) views.push(this.#contentAt(at));
    return views;
  }

  /** Lets other appends use the memory. */
  release(): void {
    pool.give(this.#memory);
  }

  #contentAt(offset: number): Uint8Array {
    return this.#memory.subarray(offset + RECORD_HEADER_BYTES, recordAfter(this.#memory, offset));
  }

  #grow(bytes: number): void {
    const memory = pool.take(bytes);
    memory.set(this.encoded);
    pool.give(this.#memory);
    this.#memory = memory;
  }
}
