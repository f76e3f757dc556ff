/**
 * Receives large WebSocket messages into pooled memory.
 *
 * A large message arrives in many reads. The library `ws` joins them in a new buffer for each message. That costs a
 * copy and fresh memory pages, and V8 answers so much new memory with full garbage collections. `ws`
 * copies nothing if it gets a whole payload as one chunk. So `MessageJoiner` stands in front of `ws`, and collects each
 * large payload in a pooled buffer. A socket that can read into given memory reads straight into that buffer.
 *
 * The joiner reads only the lengths of frames. `ws` still gets every byte in order, and does all checking.
 */
import { BufferPool } from '../../../base/buffer-pool.ts';
import { assert } from '../../../core/assert.ts';
import { BINARY } from './framing.ts';

/** A shorter payload seldom spans two reads, and is cheap to copy if it does. */
const MIN_LARGE_BYTES = 32 * 1024;
/** The first byte of a frame that is a whole binary message. `ws` keeps a fragment, so its memory cannot be reused. */
const WHOLE_MESSAGE = 0x80 | BINARY;
const MAX_HEADER_BYTES = 14;

const pool = new BufferPool(16 * 1024 * 1024);
/** The pooled buffers that are in use, each with its number of holders. A buffer that is never released is collected. */
const inUse = new WeakMap<ArrayBufferLike, { readonly buffer: Buffer; holders: number }>();

/**
 * Keeps a received message valid after the `message` call, without a copy. Returns false if the message is not in
 * pooled memory. The caller must then copy it.
 */
export function holdMessage(message: Uint8Array): boolean {
  const use = inUse.get(message.buffer);
  if (use !== undefined) use.holders++;
  return use !== undefined;
}

/**
 * Ends one hold on the message that `view` is a part of. The message's memory is then reused, so no view of it may be
 * read afterwards. Does nothing if the message is not in pooled memory.
 */
export function releaseMessage(view: Uint8Array): void {
  const use = inUse.get(view.buffer);
  if (use === undefined || --use.holders > 0) return;
  inUse.delete(view.buffer);
  pool.give(use.buffer);
}

function takeMessage(bytes: number): Buffer {
  // Take one more byte, because a receiver may keep a message that fills its buffer (`keptFrame` in transport.ts).
  const buffer = pool.take(bytes + 1);
  inUse.set(buffer.buffer, { buffer, holders: 1 });
  return buffer.subarray(0, bytes);
}

/** Passes the bytes of one connection on, cut into chunks such that the payload of a large message is one chunk. */
export class MessageJoiner {
  readonly #maxJoinedBytes: number;
  readonly #pass: (chunk: Buffer) => void;
  readonly #header = Buffer.alloc(MAX_HEADER_BYTES);
  #headerBytes = 0;
  /** How many bytes of the current frame's payload are still to come. */
  #leftBytes = 0;
  /** The memory for the current frame's payload. Null if the payload is passed on as it arrives. */
  #payload: Buffer | null = null;

  /** The chunk of a large payload is valid only during the call of `pass`, unless it is held with `holdMessage`. */
  constructor(maxJoinedBytes: number, pass: (chunk: Buffer) => void) {
    this.#maxJoinedBytes = maxJoinedBytes;
    this.#pass = pass;
  }

  /** Where the next bytes belong, if they continue a large payload. Bytes that are read into this are not copied. */
  get space(): Buffer | null {
    return this.#payload?.subarray(-this.#leftBytes) ?? null;
  }

  write(chunk: Buffer): void {
    /** The bytes of `chunk` before this offset have been passed on or collected. */
    let done = 0;
    for (let at = 0; at < chunk.length; ) {
      if (this.#leftBytes > 0) {
        const end = Math.min(chunk.length, at + this.#leftBytes);
        this.#leftBytes -= end - at;
        if (this.#payload !== null) {
          this.#collect(this.#payload, chunk.subarray(at, end));
          done = end;
        }
        at = end;
      } else if (this.#addToHeader(chunk[at++]!) && this.#isLarge && at + this.#leftBytes > chunk.length) {
        this.#pass(chunk.subarray(done, at));
        done = at;
        this.#payload = takeMessage(this.#leftBytes);
      }
    }
    if (done < chunk.length) this.#pass(done === 0 ? chunk : chunk.subarray(done));
  }

  get #isLarge(): boolean {
    const bytes = this.#leftBytes;
    return bytes >= MIN_LARGE_BYTES && bytes <= this.#maxJoinedBytes && this.#header[0] === WHOLE_MESSAGE;
  }

  /** Returns true if `byte` completes a frame's header (RFC 6455 §5.2). `#leftBytes` is then the payload's length. */
  #addToHeader(byte: number): boolean {
    const header = this.#header;
    header[this.#headerBytes++] = byte;
    if (this.#headerBytes < 2) return false;
    const shortLength = header[1]! & 0x7f;
    const lengthBytes = shortLength === 127 ? 8 : shortLength === 126 ? 2 : 0;
    const maskBytes = header[1]! & 0x80 ? 4 : 0;
    if (this.#headerBytes < 2 + lengthBytes + maskBytes) return false;
    this.#headerBytes = 0;
    if (lengthBytes === 8) this.#leftBytes = header.readUInt32BE(2) * 2 ** 32 + header.readUInt32BE(6);
    else this.#leftBytes = lengthBytes === 2 ? header.readUInt16BE(2) : shortLength;
    return true;
  }

  /** Adds `part` to the payload. `#leftBytes` must already exclude the part. */
  #collect(payload: Buffer, part: Buffer): void {
    const offset = payload.length - this.#leftBytes - part.length;
    if (part.buffer !== payload.buffer) payload.set(part, offset);
    else assert(part.byteOffset === payload.byteOffset + offset, 'a read in place goes on where the last read ended');
    if (this.#leftBytes > 0) return;
    this.#payload = null;
    this.#pass(payload);
    releaseMessage(payload);
  }
}
