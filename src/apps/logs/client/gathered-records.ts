/**
 * The records of appends that wait together. A caller may reuse its buffer as soon as `append` has returned, and an
 * append may have to be sent again. So each record is copied at its call, and the copy is kept until the answer.
 */
import { BufferPool } from '../../../base/buffer-pool.ts';
import { isJson } from '../format/json.ts';
import { RECORD_HEADER_BYTES } from '../format/records.ts';

/** Appends are gathered up to this size, including the headers of their records. Four such groups fill a command. */
export const MAX_GATHERED_BYTES = 253 * 1024;
const GROWTH = 4;

/** Without reuse, V8 collected garbage so often that large appends lost a fifth of their rate. */
const pool = new BufferPool(16 * 1024 * 1024);

export class GatheredRecords {
  #memory: Buffer;
  #length = 0;
  /** The offset in `#memory` at which each record ends. */
  readonly #ends: number[] = [];
  /** How many records, from the first on, are known to be JSON. It is -1 once one of them is known not to be. */
  #jsonCount = 0;

  constructor(expectedBytes: number) {
    this.#memory = pool.take(expectedBytes);
  }

  get count(): number {
    return this.#ends.length;
  }

  /** The size of the records, with their headers. */
  get bytes(): number {
    return this.#length + RECORD_HEADER_BYTES * this.#ends.length;
  }

  add(records: readonly Uint8Array[]): void {
    for (const record of records) {
      const end = this.#length + record.length;
      if (end > this.#memory.length) this.#grow(Math.max(end, Math.min(GROWTH * end, MAX_GATHERED_BYTES)));
      this.#memory.set(record, this.#length);
      this.#length = end;
      this.#ends.push(end);
    }
  }

  /** Whether each record is one JSON value. No record is checked twice. */
  areJson(): boolean {
    while (this.#jsonCount >= 0 && this.#jsonCount < this.count)
      this.#jsonCount = isJson(this.#at(this.#jsonCount)) ? this.#jsonCount + 1 : -1;
    return this.#jsonCount >= 0;
  }

  /** The views are valid until the next call of `add` or `release`. */
  views(): Uint8Array[] {
    return this.#ends.map((_, position) => this.#at(position));
  }

  /** Lets other appends use the memory. */
  release(): void {
    pool.give(this.#memory);
  }

  #at(position: number): Uint8Array {
    return this.#memory.subarray(position === 0 ? 0 : this.#ends[position - 1], this.#ends[position]);
  }

  #grow(bytes: number): void {
    const memory = pool.take(bytes);
    this.#memory.copy(memory, 0, 0, this.#length);
    pool.give(this.#memory);
    this.#memory = memory;
  }
}
