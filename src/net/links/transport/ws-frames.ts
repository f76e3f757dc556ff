/** The frames of RFC 6455 §5, without extensions and text. Only browsers need a mask, so the one that is sent is zero. */
import { BufferPool } from '../../../base/buffer-pool.ts';
import { CLOSE_NO_CODE, CLOSE_PROTOCOL_ERROR, CLOSE_TOO_BIG, CLOSE_UNSUPPORTED } from './close-codes.ts';

export const FINAL = 0x80;
export const CONTINUATION = 0;
const TEXT = 1;
export const BINARY = 2;
export const CLOSE = 8;
const PING = 9;
export const PONG = 10;

const RESERVED = 0x70;
const OPCODE = 0x0f;
const MASKED = 0x80;
const MASK_BYTES = 4;
const MAX_SHORT_LENGTH = 125;
const LENGTH_16 = 126;
const LENGTH_64 = 127;
const MAX_HEADER_BYTES = 14;

/** Returns the header of a frame of `length` bytes, with `extraBytes` behind it. `first`: the opcode and FINAL. */
export function frameHeader(first: number, length: number, isMasked: boolean, extraBytes = 0): Buffer {
  const short = length <= MAX_SHORT_LENGTH ? length : length <= 0xffff ? LENGTH_16 : LENGTH_64;
  const second = isMasked ? MASKED | short : short;
  const size = headerBytes(second);
  const bytes = Buffer.allocUnsafe(size + extraBytes);
  bytes[0] = first;
  bytes[1] = second;
  for (let at = 2; at < size; at++) bytes[at] = 0;
  if (short === LENGTH_16) bytes.writeUInt16BE(length, 2);
  else if (short === LENGTH_64) bytes.writeUInt32BE(length, 6);
  return bytes;
}

/** Returns a whole frame, with a copy of `payload`. */
export function wholeFrame(opcode: number, payload: Uint8Array, isMasked: boolean): Buffer {
  const bytes = frameHeader(FINAL | opcode, payload.length, isMasked, payload.length);
  bytes.set(payload, bytes.length - payload.length);
  return bytes;
}

function headerBytes(second: number): number {
  const short = second & ~MASKED;
  return 2 + (short === LENGTH_64 ? 8 : short === LENGTH_16 ? 2 : 0) + (second >= MASKED ? MASK_BYTES : 0);
}

/** All bytes are valid only during the call, except for a message that covers all of its memory. */
export interface FrameHandlers {
  message(bytes: Buffer): void;
  ping(bytes: Buffer): void;
  pong(): void;
  /** The peer has sent its close frame. Nothing is read after it. */
  closing(code: number, reason: string): void;
  /** The peer has broken the protocol. Nothing is read after that. */
  violated(code: number, reason: string): void;
}

/** A message that arrives in parts is put together in a pooled buffer. A larger one gets memory of its own. */
const MAX_POOLED_BYTES = 512 * 1024;
/** Those who dial mostly keep what they get, and would copy it out of a pooled buffer. */
const MAX_POOLED_REPLY_BYTES = 64 * 1024;
const pool = new BufferPool(8 * MAX_POOLED_BYTES);
/** A shorter rest of a frame is copied, so that one system call can also bring the frames after it. */
const MIN_DIRECT_BYTES = 64 * 1024;
const NOTHING: Buffer = Buffer.alloc(0);

/** Reads the frames of one connection. It holds one message at most, and copies none that arrives in one piece. */
export class FrameReader {
  readonly #handlers: FrameHandlers;
  readonly #isMasked: boolean;
  readonly #maxMessageBytes: number;
  readonly #header = Buffer.alloc(MAX_HEADER_BYTES);
  #headerLength = 0;
  /** Of the present frame: the length of its payload, or -1 until its header is complete, and how much of it was read. */
  #length = -1;
  #done = 0;
  #mask = 0;
  readonly #control = Buffer.alloc(MAX_SHORT_LENGTH);
  /** The parts of a message so far. */
  #parts = NOTHING;
  #partsLength = 0;
  #isPooled = false;
  #isInMessage = false;
  #isOver = false;

  /** `isMasked`: whether frames must have a mask, as those of a dialler do, or must not. */
  constructor(handlers: FrameHandlers, isMasked: boolean, maxMessageBytes: number) {
    this.#handlers = handlers;
    this.#isMasked = isMasked;
    this.#maxMessageBytes = maxMessageBytes;
  }

  /** True if a message has begun to arrive, and is not complete. */
  get isInMessage(): boolean {
    return this.#isInMessage;
  }

  /** Where the rest of a large frame belongs; null if there is none. `read` does not copy bytes that were received there. */
  get destination(): Buffer | null {
    const left = this.#length - this.#done;
    return this.#done > 0 && left >= MIN_DIRECT_BYTES
      ? this.#parts.subarray(this.#partsLength, this.#partsLength + left)
      : null;
  }

  /** Takes the next `end` bytes of the connection. May change them. */
  read(bytes: Buffer, end: number): void {
    let at = 0;
    while (at < end && !this.#isOver) {
      if (this.#length < 0) at = this.#readHeader(bytes, at, end);
      if (this.#length >= 0) at = this.#readPayload(bytes, at, end);
    }
  }

  #readHeader(bytes: Buffer, from: number, end: number): number {
    const header = this.#header;
    for (let at = from; at < end; ) {
      header[this.#headerLength++] = bytes[at++]!;
      if (this.#headerLength < 2 || this.#headerLength < headerBytes(header[1]!)) continue;
      this.#beginFrame(header);
      this.#headerLength = 0;
      return at;
    }
    return end;
  }

  #beginFrame(header: Buffer): void {
    const opcode = header[0]! & OPCODE;
    let length = header[1]! & ~MASKED;
    if (length === LENGTH_16) length = header.readUInt16BE(2);
    else if (length === LENGTH_64) length = header.readUInt32BE(2) * 2 ** 32 + header.readUInt32BE(6);
    if (!this.#isAllowed(header[0]!, header[1]!)) this.#refuse(CLOSE_PROTOCOL_ERROR, 'malformed frame');
    else if (opcode === TEXT) this.#refuse(CLOSE_UNSUPPORTED, 'text frame');
    else if (opcode < CLOSE && this.#partsLength + length > this.#maxMessageBytes)
      this.#refuse(CLOSE_TOO_BIG, 'message too large');
    else {
      this.#length = length;
      this.#done = 0;
      this.#mask = this.#isMasked ? header.readInt32LE(this.#headerLength - MASK_BYTES) : 0;
      if (opcode < CLOSE) this.#isInMessage = true;
    }
  }

  #isAllowed(first: number, second: number): boolean {
    if ((first & RESERVED) !== 0 || second >= MASKED !== this.#isMasked) return false;
    const opcode = first & OPCODE;
    if (opcode <= BINARY) return (opcode === CONTINUATION) === this.#isInMessage;
    return opcode >= CLOSE && opcode <= PONG && first >= FINAL && (second & ~MASKED) <= MAX_SHORT_LENGTH;
  }

  #readPayload(bytes: Buffer, from: number, end: number): number {
    const first = this.#header[0]!;
    const opcode = first & OPCODE;
    const length = this.#length;
    const done = this.#done;
    const to = Math.min(end, from + length - done);
    if (this.#mask !== 0)
      for (let at = from; at < to; at++) bytes[at]! ^= this.#mask >>> (8 * ((done + at - from) & 3));
    this.#done += to - from;
    const isComplete = this.#done === length;
    if (isComplete) this.#length = -1;
    if (opcode >= CLOSE) {
      bytes.copy(this.#control, done, from, to);
      if (isComplete) this.#endControl(opcode, length);
    } else if (first === (FINAL | BINARY) && to - from === length) {
      this.#isInMessage = false;
      this.#handlers.message(bytes.subarray(from, to));
    } else if (from < to || isComplete) {
      this.#reserve(this.#partsLength + length - done, first >= FINAL);
      const isInPlace = length > MIN_DIRECT_BYTES && bytes.buffer === this.#parts.buffer;
      this.#partsLength += isInPlace ? to - from : bytes.copy(this.#parts, this.#partsLength, from, to);
      if (isComplete && first >= FINAL) this.#endMessage();
    }
    return to;
  }

  /** A pooled buffer has a byte to spare, so that no message covers all of it. */
  #reserve(needed: number, isAll: boolean): void {
    if (needed + (this.#isPooled ? 1 : 0) <= this.#parts.length) return;
    const bytes = isAll ? needed : Math.min(2 * needed, this.#maxMessageBytes);
    const isPooled = bytes < (this.#isMasked ? MAX_POOLED_BYTES : MAX_POOLED_REPLY_BYTES);
    const parts = isPooled ? pool.take(bytes + 1) : Buffer.allocUnsafeSlow(bytes);
    this.#parts.copy(parts, 0, 0, this.#partsLength);
    this.#release();
    this.#parts = parts;
    this.#isPooled = isPooled;
  }

  #release(): void {
    if (this.#isPooled) pool.give(this.#parts);
    this.#parts = NOTHING;
    this.#isPooled = false;
  }

  #endMessage(): void {
    this.#isInMessage = false;
    this.#handlers.message(this.#parts.subarray(0, this.#partsLength));
    this.#partsLength = 0;
    this.#release();
  }

  #endControl(opcode: number, length: number): void {
    if (opcode === PING) this.#handlers.ping(this.#control.subarray(0, length));
    else if (opcode === PONG) this.#handlers.pong();
    else {
      const code = length === 0 ? CLOSE_NO_CODE : this.#control.readUInt16BE(0);
      this.#isOver = true;
      if (length === 0 || (length > 1 && maySend(code)))
        this.#handlers.closing(code, this.#control.toString('utf8', 2, length));
      else this.#refuse(CLOSE_PROTOCOL_ERROR, 'malformed close frame');
    }
  }

  #refuse(code: number, reason: string): void {
    this.#isOver = true;
    this.#handlers.violated(code, reason);
  }
}

/** Whether a close frame may have this code (RFC 6455 §7.4). */
const maySend = (code: number): boolean =>
  (code >= 1000 && code <= 1003) || (code >= 1007 && code <= 1014) || (code >= 3000 && code <= 4999);
