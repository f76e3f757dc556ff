/**
 * Snapshots of the key-value store are a list of records, which begin with their kind, a `u8`. Integers are little-endian.
 * A piece of the snapshot holds many whole records. store.ts and databases.ts say which records follow each other.
 */
import { WordReader } from './entry-codec.ts';

const PIECE_BYTES = 64 * 1024;
const TWO_32 = 2 ** 32;
const NO_BYTES = Buffer.alloc(0);

export class SnapshotWriter {
  #bytes = Buffer.allocUnsafe(2 * PIECE_BYTES);
  #end = 0;

  /** True if the records written so far are enough for a piece. */
  get isFull(): boolean {
    return this.#end >= PIECE_BYTES;
  }

  /** Returns what was written since the last call. The bytes are valid until more is written. */
  take(): Uint8Array {
    const taken = this.#bytes.subarray(0, this.#end);
    this.#end = 0;
    return taken;
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#end = this.#bytes.writeUInt8(value, this.#end);
  }

  /** Writes an integer from 0 to 2^53 - 1 as `u64`. */
  integer(value: number): void {
    this.#reserve(8);
    const low = value >>> 0;
    this.#end = this.#bytes.writeUInt32LE(low, this.#end);
    this.#end = this.#bytes.writeUInt32LE((value - low) / TWO_32, this.#end);
  }

  float(value: number): void {
    this.#reserve(8);
    this.#end = this.#bytes.writeDoubleLE(value, this.#end);
  }

  /** Writes a string in which each character stands for one byte. */
  word(word: string): void {
    this.#reserve(4 + word.length);
    this.#end = this.#bytes.writeUInt32LE(word.length, this.#end);
    this.#end += this.#bytes.write(word, this.#end, 'latin1');
  }

  #reserve(length: number): void {
    const end = this.#end + length;
    if (end <= this.#bytes.length) return;
    const grown = Buffer.allocUnsafe(Math.max(end, 2 * this.#bytes.length));
    grown.set(this.#bytes.subarray(0, this.#end));
    this.#bytes = grown;
  }
}

export class SnapshotReader {
  readonly #pieces: Iterator<Uint8Array>;
  #piece = new WordReader(NO_BYTES);

  constructor(pieces: Iterable<Uint8Array>) {
    this.#pieces = pieces[Symbol.iterator]();
  }

  /** Returns a reader that stands at the start of the next record. The caller must read all of the record. */
  next(): WordReader {
    while (this.#piece.isAtEnd) {
      const { done, value } = this.#pieces.next();
      if (done === true) throw new Error('the snapshot of the key-value store ends too early');
      this.#piece = new WordReader(value);
    }
    return this.#piece;
  }
}
