/**
 * Encodes commands, queries and their answers for the message port between the application's thread and the node's
 * thread. All calls or answers of one event loop tick are written into one binary message, a frame, so that the other
 * thread wakes only once. Posting each call as an object would cost more than executing the call.
 */
import type { MessagePort } from 'node:worker_threads';
import type { BufferPool } from '../../base/buffer-pool.ts';

/** One call or one answer in a frame. */
export interface Item {
  /** The id of the call. An answer repeats it. */
  readonly id: number;
  readonly flags: number;
  /** How many commands or queries the call has. */
  readonly count: number;
  /**
   * The meaning depends on the item:
   * - In a call: the deadline, in milliseconds from now.
   * - In an answer to commands: the log index of the first command.
   * - In an answer to a query: the position of that query in its call.
   */
  readonly value: number;
  readonly bytes: Uint8Array;
}

/** An item that was read from a frame. Its bytes are a view of the frame, not a copy. */
export type Received = Item & { readonly bytes: Buffer };

/** Flag: the call has the option `evenIfFull`. */
export const EVEN_IF_FULL = 1;
/** Flag: the call has an abort signal. */
export const MAY_ABORT = 2;
/** Flag: the call consists of queries, and not of commands. */
export const READS = 4;

/** A small frame is sent as a Latin-1 string, which avoids allocating memory outside the heap. */
export type Frame = Uint8Array<ArrayBuffer> | string;

const HEADER_BYTES = 24;
/**
 * Maximum size of a frame. An answer is a view of its frame, so an application that keeps one answer keeps the whole
 * frame in memory. An item above this size gets a frame of its own.
 */
const MAX_FRAME_BYTES = 256 * 1024;
/**
 * If a frame of calls has at least this size, the node's thread later returns the frame's buffer to the application's
 * thread for reuse. Smaller buffers are not worth returning.
 */
export const MIN_REUSED_BYTES = 32 * 1024;
const smallFrame = Buffer.allocUnsafeSlow(2048);

export const isFrame = (message: unknown): message is Frame =>
  typeof message === 'string' || ArrayBuffer.isView(message);

export class FrameWriter {
  readonly #port: MessagePort;
  readonly #pool: BufferPool | undefined;
  #items: Item[] = [];
  #bytes = 0;

  constructor(port: MessagePort, pool?: BufferPool) {
    this.#pool = pool;
    this.#port = port;
  }

  get isEmpty(): boolean {
    return this.#bytes === 0;
  }

  /** Adds an item to the next frame. The item's bytes are copied only by `flush`, and must not change until then. */
  add(item: Item): void {
    const bytes = HEADER_BYTES + item.bytes.length;
    if (this.#bytes + bytes > MAX_FRAME_BYTES) this.flush();
    this.#items.push(item);
    this.#bytes += bytes;
  }

  readonly flush = (): void => {
    if (this.isEmpty) return;
    const frame = this.#allocate(this.#bytes);
    let at = 0;
    for (const { id, flags, count, value, bytes } of this.#items) {
      frame.writeInt32LE(id, at);
      frame.writeInt32LE(flags, at + 4);
      frame.writeInt32LE(count, at + 8);
      frame.writeInt32LE(bytes.length, at + 12);
      frame.writeDoubleLE(value, at + 16);
      if (bytes.length > 0) frame.set(bytes, at + HEADER_BYTES);
      at += HEADER_BYTES + bytes.length;
    }
    this.#items = [];
    this.#bytes = 0;
    if (frame === smallFrame) this.#port.postMessage(frame.toString('latin1', 0, at));
    else this.#port.postMessage(frame.subarray(0, at), [frame.buffer as ArrayBuffer]);
  };

  #allocate(bytes: number): Buffer {
    if (bytes <= smallFrame.length) return smallFrame;
    return this.#pool !== undefined && bytes >= MIN_REUSED_BYTES
      ? this.#pool.take(bytes)
      : Buffer.allocUnsafeSlow(bytes);
  }
}

export function readFrame(message: Frame, visit: (item: Received) => void): void {
  const frame =
    typeof message === 'string' ? Buffer.from(message, 'latin1') : Buffer.from(message.buffer, 0, message.length);
  for (let at = 0; at < frame.length; ) {
    const end = at + HEADER_BYTES + frame.readInt32LE(at + 12);
    visit({
      id: frame.readInt32LE(at),
      flags: frame.readInt32LE(at + 4),
      count: frame.readInt32LE(at + 8),
      value: frame.readDoubleLE(at + 16),
      bytes: frame.subarray(at + HEADER_BYTES, end),
    });
    at = end;
  }
}
