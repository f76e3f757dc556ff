/** Collects and checks the pieces of the out-of-line values that come over one link. A value of one piece is not copied. */
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { MAX_OUT_OF_LINE_BYTES } from '../../../core/limits.ts';
import { OUT_OF_LINE_PIECE_BYTES, type OutOfLineValue } from '../../../wire/batch/bulk.ts';
import { blocksIn, checked, pieceIn } from '../../../wire/blob.ts';
import { badFrame } from '../../../wire/byte-reader.ts';

/** Pieces of unfinished out-of-line values, on all links of a process. */
const MAX_HELD_PIECES = 128;
/** At that bound, an out-of-line value that has taken so long makes way. */
const SLOW_MILLIS = 5000;

let heldPieces = 0;
/** When each has begun, the oldest first. */
const receiving = new Map<OutOfLineReceiver, number>();

export class OutOfLineReceiver {
  /** Fewer than `#count` if the out-of-line value has had to make way. */
  #pieces: Uint8Array[] = [];
  #count = 0;

  /** Takes a piece that is not the last. Throws BAD_FRAME. */
  add(piece: Uint8Array): void {
    if (++this.#count * OUT_OF_LINE_PIECE_BYTES >= MAX_OUT_OF_LINE_BYTES)
      throw badFrame('an out-of-line value beyond its limit');
    check(piece, OUT_OF_LINE_PIECE_BYTES);
    const now = systemClock.now();
    if (this.#count === 1) receiving.set(this, now);
    if (!receiving.has(this)) return;
    this.#pieces.push(Buffer.from(piece));
    if (++heldPieces <= MAX_HELD_PIECES) return;
    const [oldest, since] = receiving.entries().next().value!;
    (now - since > SLOW_MILLIS ? oldest : [...receiving.keys()].at(-1)!).release();
  }

  /** Returns the out-of-line value, or OVERLOADED if it has had to make way. Throws BAD_FRAME. */
  finish(length: number, last: Uint8Array): OutOfLineValue | ScriptoriumError {
    const pieces = [...this.#pieces, last];
    const count = this.#count;
    this.release();
    this.#count = 0;
    check(last, length - count * OUT_OF_LINE_PIECE_BYTES);
    return pieces.length > count
      ? { length, pieces }
      : new ScriptoriumError('OVERLOADED', 'too many large out-of-line values arrive at once; retry');
  }

  release(): void {
    receiving.delete(this);
    heldPieces -= this.#pieces.length;
    this.#pieces = [];
  }
}

function check(piece: Uint8Array, length: number): void {
  try {
    if (length > OUT_OF_LINE_PIECE_BYTES) throw new Error('a piece is missing');
    checked(pieceIn(piece, blocksIn(length)), 'it');
  } catch (error) {
    throw badFrame(`a damaged out-of-line value: ${(error as Error).message}`);
  }
}
