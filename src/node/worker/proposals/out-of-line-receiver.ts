/**
 * Collects and checks the pieces of an out-of-line value that a client sends, because the value is large or the client
 * speaks protocol 20. Each link has its own receiver.
 *
 * The number of pieces in memory is limited across all links. If the limit is exceeded, one unfinished value is
 * dropped, and its proposal fails with OVERLOADED.
 */
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import { MAX_OUT_OF_LINE_BYTES } from '../../../core/limits.ts';
import { OUT_OF_LINE_PIECE_BYTES } from '../../../wire/batch/bulk.ts';
import { blocksIn, checked, pieceIn } from '../../../wire/blob.ts';
import { badFrame } from '../../../wire/byte-reader.ts';

/** Maximum number of pieces of unfinished values, over all links of this thread. */
const MAX_HELD_PIECES = 128;
/**
 * Decides which unfinished value is dropped when MAX_HELD_PIECES is exceeded. If the oldest value has been arriving for
 * longer than this, that value is dropped. Otherwise the newest value is dropped.
 */
const SLOW_MILLIS = 5000;

let heldPieces = 0;
/** The receivers with an unfinished value, each with the time of its first piece, oldest first. */
const receiving = new Map<OutOfLineReceiver, number>();

export class OutOfLineReceiver {
  /**
   * The pieces of the unfinished value. Once the value is dropped, this list is emptied and stays empty, but `#count`
   * still counts every piece that arrives. `finish` detects the drop because the list is shorter than `#count`.
   */
  #pieces: Uint8Array[] = [];
  #count = 0;

  /** Adds a piece other than the last. Throws BAD_FRAME if the piece is damaged or the value is too large. */
  add(piece: Uint8Array): void {
    if (++this.#count * OUT_OF_LINE_PIECE_BYTES >= MAX_OUT_OF_LINE_BYTES)
      throw badFrame('an out-of-line value exceeds the size limit');
    const data = dataIn(piece, OUT_OF_LINE_PIECE_BYTES);
    const now = systemClock.now();
    if (this.#count === 1) receiving.set(this, now);
    if (!receiving.has(this)) return;
    this.#pieces.push(Buffer.from(data));
    if (++heldPieces <= MAX_HELD_PIECES) return;
    const [oldest, since] = receiving.entries().next().value!;
    (now - since > SLOW_MILLIS ? oldest : [...receiving.keys()].at(-1)!).release();
  }

  /**
   * Adds the last piece. Returns the whole value, or an OVERLOADED error if the value was dropped. Throws BAD_FRAME if
   * the piece is damaged or does not match `length`.
   */
  finish(length: number, last: Uint8Array): Uint8Array | ScriptoriumError {
    const pieces = this.#pieces;
    const count = this.#count;
    this.release();
    this.#count = 0;
    const data = dataIn(last, length - count * OUT_OF_LINE_PIECE_BYTES);
    if (pieces.length === count) return count === 0 ? data : Buffer.concat([...pieces, data]);
    return new ScriptoriumError(
      'OVERLOADED',
      'too many large out-of-line values are arriving concurrently; retry later',
    );
  }

  release(): void {
    receiving.delete(this);
    heldPieces -= this.#pieces.length;
    assert(heldPieces >= 0, 'every held piece of an out-of-line value is counted');
    this.#pieces = [];
  }
}

/** Checks a piece, and returns a view of the `length` bytes of the value in it. */
function dataIn(piece: Uint8Array, length: number): Uint8Array {
  try {
    if (length > OUT_OF_LINE_PIECE_BYTES) throw new Error('a piece is missing');
    return checked(pieceIn(piece, blocksIn(length)), 'it').data.subarray(0, length);
  } catch (error) {
    throw badFrame(`a damaged out-of-line value: ${(error as Error).message}`);
  }
}
