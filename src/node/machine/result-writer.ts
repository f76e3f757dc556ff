/**
 * Collects the results of commands and queries in one buffer, in the format of wire/results.ts. It runs in the state
 * machine's thread. A return value of the wrong type or size is recorded as an error (M11). Each result is copied
 * immediately, so the state machine may reuse the result's buffer.
 *
 * Do not change the error texts in this file. They become results of commands, and every worker must compute the same
 * results, whichever version it runs.
 */
import { types } from 'node:util';
import { MAX_RESULT_BYTES } from '../../core/limits.ts';
import { u32At } from '../../wire/byte-reader.ts';
import { putU32 } from '../../wire/byte-writer.ts';
import { RESULT_STATUS } from '../../wire/results.ts';
import { codeOfThrown, encodeThrown, type ThrownCode } from '../../wire/thrown-error.ts';
import type { KeptAnswer } from './sessions.ts';

const INITIAL_BYTES = 64 * 1024;
/** A buffer that has grown beyond this size is replaced by a small buffer after use. */
const KEPT_BYTES = 1024 * 1024;
const HEADER_BYTES = 5;
const INDEX_BYTES = 8;
/** Up to this size, a loop copies faster than a call of `set`. */
const SHORT_BYTES = 16;
/** The message of an error that a state machine throws is cut to this length. */
export const MAX_ERROR_CHARACTERS = 1024;

export class ResultWriter {
  #bytes = Buffer.allocUnsafeSlow(INITIAL_BYTES);
  #length = 0;
  #space = Number.POSITIVE_INFINITY;

  get byteLength(): number {
    return this.#length;
  }

  /** Limits the total bytes of all results recorded from now on. A result that does not fit is replaced by an error. */
  allow(space: number): void {
    this.#space = space;
  }

  /** Discards everything that was recorded after the first `byteLength` bytes. */
  cut(byteLength: number): void {
    this.#length = byteLength;
  }

  /** Records what the state machine returned. */
  returned(result: unknown): void {
    if (result === undefined) {
      this.#append(0, EMPTY);
      return;
    }
    // The size is read only once, because V8 does not inline `byteLength`.
    const length = types.isUint8Array(result) ? result.byteLength : Number.POSITIVE_INFINITY;
    if (length <= MAX_RESULT_BYTES) this.#write(0, result as Uint8Array, length);
    else this.#fail(`the state machine returned ${describeWrong(result)}`);
  }

  /** Records an error that the state machine threw as the result of the command or query (R33). */
  threw(error: unknown): void {
    this.#fail(textOf(error), codeOfThrown(error));
  }

  /** The buffer of the recorded results. It is valid until the next result is recorded. */
  get bytes(): Buffer {
    return this.#bytes;
  }

  /** Records the answer to a duplicate call of `count` commands: the results that were saved when it took effect. */
  repeat({ firstIndex, results }: KeptAnswer, count: number): void {
    const index = Buffer.alloc(INDEX_BYTES);
    index.writeBigUInt64LE(BigInt(firstIndex));
    if (results === null || results.length > this.#space) {
      this.#append(RESULT_STATUS.repeated | RESULT_STATUS.failed, index);
      for (let command = 1; command < count; command++) this.#append(RESULT_STATUS.failed, EMPTY);
      return;
    }
    this.#space -= results.length;
    const firstEnd = HEADER_BYTES + u32At(results, 1);
    const first = Buffer.concat([index, results.subarray(HEADER_BYTES, firstEnd)]);
    this.#append(RESULT_STATUS.repeated | (results[0] as number), first);
    this.#copy(results.subarray(firstEnd));
  }

  /** Records that a call of `count` commands was not applied, because its session was forgotten. */
  refuse(count: number): void {
    for (let command = 0; command < count; command++) this.#append(RESULT_STATUS.expired, EMPTY);
  }

  /** Returns the collected results in a buffer of exactly their size, ready to be moved to another thread. */
  take(allocate: (length: number) => Buffer = Buffer.allocUnsafeSlow): Uint8Array<ArrayBuffer> {
    const taken = allocate(this.#length) as Buffer<ArrayBuffer>;
    taken.set(new Uint8Array(this.#bytes.buffer, 0, this.#length));
    this.#length = 0;
    if (this.#bytes.length > KEPT_BYTES) this.#resize(INITIAL_BYTES);
    return taken;
  }

  #fail(text: string, code?: ThrownCode): void {
    this.#write(
      1,
      encodeThrown(text.slice(0, MAX_ERROR_CHARACTERS) || 'the state machine threw an error without a text', code),
    );
  }

  #write(failed: 0 | 1, bytes: Uint8Array, length = bytes.length): void {
    if (length > this.#space) this.#append(1, EMPTY);
    else {
      this.#space -= length;
      this.#append(failed, bytes, length);
    }
  }

  #append(status: number, bytes: Uint8Array, length = bytes.length): void {
    const at = this.#length;
    const start = at + HEADER_BYTES;
    if (start + length > this.#bytes.length) this.#grow(start + length);
    const target = this.#bytes;
    target[at] = status;
    putU32(target, at + 1, length);
    if (length > SHORT_BYTES) target.set(bytes, start);
    else for (let offset = 0; offset < length; offset++) target[start + offset] = bytes[offset]!;
    this.#length = start + length;
  }

  #copy(bytes: Uint8Array): void {
    const end = this.#length + bytes.byteLength;
    if (end > this.#bytes.length) this.#grow(end);
    this.#bytes.set(bytes, this.#length);
    this.#length = end;
  }

  #grow(needed: number): void {
    this.#resize(Math.max(needed, this.#bytes.length * 2));
  }

  #resize(size: number): void {
    const resized = Buffer.allocUnsafeSlow(size);
    this.#bytes.copy(resized, 0, 0, this.#length);
    this.#bytes = resized;
  }
}

const EMPTY = new Uint8Array(0);

export const isResult = (result: unknown): result is Uint8Array =>
  types.isUint8Array(result) && result.byteLength <= MAX_RESULT_BYTES;

export function describeWrong(result: unknown): string {
  if (types.isUint8Array(result)) return `${result.byteLength} bytes; the limit is ${MAX_RESULT_BYTES}`;
  return types.isPromise(result)
    ? 'a promise; it must return its result at once'
    : 'something that is not a Uint8Array';
}

/** Returns the text of a thrown value. State machines may throw any value, not only an Error. */
export function textOf(thrown: unknown): string {
  try {
    return thrown instanceof Error ? String(thrown.message) : String(thrown);
  } catch {
    return 'the state machine threw a value without a text';
  }
}
