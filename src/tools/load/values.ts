/**
 * Makes and checks the values that a load writes. Values that repeat would flatter a disk that compresses or
 * deduplicates. A list of the values written would grow with the run. So each value is computed from its sequence
 * number, and a reader checks a value by computing it again.
 *
 * A value is its sequence number in 16 decimal digits, followed by a body. Running a cipher for each body would slow
 * the load down. So one random body is derived from the seed and the size, and each value XORs every 64-bit word of that
 * body with a mask. No two sequence numbers have the same mask.
 */
import { createCipheriv, createHash } from 'node:crypto';

const SEQUENCE_DIGITS = 16;
const HALF_DIGITS = SEQUENCE_DIGITS / 2;
const HALF_RANGE = 10 ** HALF_DIGITS;
const WORD_BYTES = 8;
/** As in fio, every 512 bytes have their share of zeros. So a disk saves the same share, whatever its block size. */
const CHUNK_WORDS = 512 / WORD_BYTES;

/** Writes a number below 2^31 as `count` decimal digits. Using strings or floating point is several times slower. */
export function writeDigits(bytes: Buffer, value: number, offset: number, count: number): void {
  let rest = value | 0;
  for (let at = offset + count - 1; at >= offset; at -= 1) {
    bytes[at] = 48 + (rest % 10);
    rest = (rest / 10) | 0;
  }
}

/** Reads the sequence number from a log entry. The value must be the last `blockSize` bytes of the entry. */
export function sequenceOf(command: Uint8Array, blockSize: number): number {
  const start = command.length - blockSize;
  let sequence = 0;
  for (let at = start; at < start + SEQUENCE_DIGITS; at += 1) sequence = 10 * sequence + (command[at]! - 48);
  return sequence;
}

/** The finalizer of MurmurHash3. It maps different 32-bit numbers to different numbers that look random. */
function mix(value: number): number {
  const once = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  const twice = Math.imul(once ^ (once >>> 13), 0xc2b2ae35);
  return twice ^ (twice >>> 16);
}

export interface ValueOptions {
  /** Different seeds give unrelated values. */
  readonly seed: number;
  /** The size of each value in bytes, at least 16. */
  readonly blockSize: number;
  /** The percentage of each body that is zeros, rounded to whole words. Default: 0. */
  readonly compressibility?: number;
}

/** The values of one load. Equal options give equal values in any process. An instance holds two values' memory. */
export class Values {
  readonly #random: BigInt64Array;
  readonly #randomShare: number;
  readonly #mask = new BigInt64Array(1);
  readonly #maskView = new DataView(this.#mask.buffer);
  /** The value that was computed last. `#body` is a view of the same memory. */
  readonly #value: Buffer;
  readonly #body: BigInt64Array;

  constructor({ seed, blockSize, compressibility = 0 }: ValueOptions) {
    const memory = new ArrayBuffer(WORD_BYTES * Math.ceil(blockSize / WORD_BYTES));
    this.#value = Buffer.from(memory, 0, blockSize);
    this.#body = new BigInt64Array(memory, SEQUENCE_DIGITS);
    const key = createHash('sha256').update(`${seed} ${blockSize}`).digest();
    const random = createCipheriv('aes-256-ctr', key, Buffer.alloc(16)).update(Buffer.alloc(this.#body.byteLength));
    this.#random = new BigInt64Array(new Uint8Array(random).buffer);
    this.#randomShare = 1 - compressibility / 100;
  }

  /** Writes the value with this sequence number into `target` at `offset`, and returns `target`. */
  make(sequence: number, target: Buffer = Buffer.allocUnsafe(this.#value.length), offset = 0): Buffer {
    target.set(this.#compute(sequence), offset);
    return target;
  }

  /** Returns whether `value` is exactly the value with this sequence number. `sequenceOf` reads the number it claims. */
  check(sequence: number, value: Uint8Array): boolean {
    return this.#compute(sequence).equals(value);
  }

  #compute(sequence: number): Buffer {
    const high = Math.floor(sequence / HALF_RANGE);
    const low = sequence - high * HALF_RANGE;
    writeDigits(this.#value, high, 0, HALF_DIGITS);
    writeDigits(this.#value, low, HALF_DIGITS, HALF_DIGITS);
    // Both steps can be reversed, so the mask is unique.
    const half = mix(high ^ mix(low));
    this.#maskView.setInt32(0, half);
    this.#maskView.setInt32(4, mix(low ^ half));
    const mask = this.#mask[0]!;
    const body = this.#body;
    const random = this.#random;
    const words = body.length | 0;
    for (let start = 0; start < words; start += CHUNK_WORDS) {
      const end = (start + Math.round(Math.min(CHUNK_WORDS, words - start) * this.#randomShare)) | 0;
      let at = start;
      // V8 checks both arrays again in every round, so a round handles four words.
      for (; at + 4 <= end; at += 4) {
        body[at] = random[at]! ^ mask;
        body[at + 1] = random[at + 1]! ^ mask;
        body[at + 2] = random[at + 2]! ^ mask;
        body[at + 3] = random[at + 3]! ^ mask;
      }
      for (; at < end; at += 1) body[at] = random[at]! ^ mask;
    }
    return this.#value;
  }
}
