/**
 * Tells how many bytes of the log follow an entry. The journal knows only the sum, so this notes marks while the log
 * grows, and interpolates between them. For what was there at the start of the process, that is an estimate.
 */
import type { Index } from '../../../core/types.ts';

const MIN_STEP_BYTES = 4096;
const MARKS = 1024;

interface Mark {
  readonly index: Index;
  /** Bytes up to this entry, counted from anywhere. */
  readonly bytes: number;
}

export class LogSizes {
  #marks: Mark[];
  #tail: Index;
  #bytes: number;
  #nextMarkBytes = 0;

  constructor(logStart: Index, tail: Index, bytes: number) {
    this.#marks = [
      { index: logStart, bytes: 0 },
      { index: tail, bytes },
    ];
    this.#tail = tail;
    this.#bytes = bytes;
  }

  /** A count that grows with the log. Only differences mean something. */
  get position(): number {
    return this.#bytes;
  }

  after(index: Index): number {
    return Math.round(this.#bytes - this.#upTo(index));
  }

  appended(tail: Index, bytes: number): void {
    this.#tail = tail;
    this.#bytes += bytes;
    if (this.#bytes < this.#nextMarkBytes) return;
    this.#marks.push({ index: tail, bytes: this.#bytes });
    this.#nextMarkBytes = this.#bytes + Math.max(MIN_STEP_BYTES, (this.#bytes - this.#marks[0]!.bytes) / MARKS);
  }

  truncatedFrom(from: Index): void {
    this.#bytes = this.#upTo(from - 1);
    this.#tail = from - 1;
    this.#marks = [...this.#marks.filter(({ index }) => index < this.#tail), { index: this.#tail, bytes: this.#bytes }];
  }

  droppedThrough(index: Index): void {
    this.#marks = [{ index, bytes: this.#upTo(index) }, ...this.#marks.filter((mark) => mark.index > index)];
    this.#tail = Math.max(this.#tail, index);
  }

  #upTo(index: Index): number {
    if (index >= this.#tail) return this.#bytes;
    let position = -1;
    for (let end = this.#marks.length; position + 1 < end; ) {
      const middle = (position + end) >> 1;
      if (this.#marks[middle]!.index <= index) position = middle;
      else end = middle;
    }
    const before = this.#marks[position];
    if (before === undefined) return this.#marks[0]!.bytes;
    const next = this.#marks[position + 1] ?? { index: this.#tail, bytes: this.#bytes };
    return before.bytes + ((next.bytes - before.bytes) * (index - before.index)) / (next.index - before.index);
  }
}
