/**
 * Encodes commands, queries and their answers for the message port between the application's thread and the node's
 * thread. All calls or answers of one event loop tick are written into one binary message, a frame, so that the other
 * thread wakes only once. Posting each call as an object would cost more than executing the call.
 *
 * Commands are not copied into a frame. They were gathered in shared memory (command-memory.ts), and the frame only says
 * where they are. A small frame travels through shared memory too (base/staging-buffer.ts).
 */
import { types } from 'node:util';
import type { MessagePort } from 'node:worker_threads';
import { bufferView, copyInto } from '../../base/bytes.ts';
import { type Parcel, StagingBuffer, transferListOf } from '../../base/staging-buffer.ts';
import { COMMAND_MEMORY_BYTES } from './command-memory.ts';

/** The memory that the two threads share. */
export interface ChannelMemory {
  readonly commands: SharedArrayBuffer;
  /** The memory of the `StagingBuffer` for frames of calls. */
  readonly calls: SharedArrayBuffer;
  /** The memory of the `StagingBuffer` for frames of answers. */
  readonly answers: SharedArrayBuffer;
}

export const createChannelMemory = (commandBytes = COMMAND_MEMORY_BYTES): ChannelMemory =>
  channelMemoryWith(new SharedArrayBuffer(commandBytes));

/** Returns the memory of a new channel for a `Caller` that already gathers its commands in `commands`. */
export const channelMemoryWith = (commands: SharedArrayBuffer): ChannelMemory => ({
  commands,
  calls: new StagingBuffer().memory,
  answers: new StagingBuffer().memory,
});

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

/** An item that was read from a frame. Its bytes are a view of the frame or of the commands' memory, not a copy. */
export type Received = Item & { readonly bytes: Buffer };

/** Flag: the call has the option `evenIfFull`. */
export const EVEN_IF_FULL = 1;
/** Flag: the call has an abort signal. */
export const MAY_ABORT = 2;
/** Flag: the call consists of queries, and not of commands. */
export const READS = 4;
/** Flag: the call has one command, and its out-of-line value follows. */
export const HAS_VALUE = 8;

export type Frame = Parcel;

/**
 * An item begins with five i32: `id`, `flags`, `count`, the length of its bytes, and their offset in the commands' memory.
 * A float64 with `value` follows. If the offset is INLINE, the bytes come next.
 */
const HEADER_BYTES = 28;
const INLINE = -1;
/**
 * Maximum size of a frame. An answer is a view of its frame, so an application that keeps one answer keeps the whole
 * frame in memory. An item above this size gets a frame of its own.
 */
const MAX_FRAME_BYTES = 256 * 1024;

export const isFrame = (message: unknown): message is Frame =>
  typeof message === 'number' || types.isArrayBuffer(message);

export class FrameWriter {
  readonly #port: MessagePort;
  readonly #staging: StagingBuffer;
  readonly #commands: SharedArrayBuffer;
  #items: Item[] = [];
  #bytes = 0;

  constructor(port: MessagePort, memory: ChannelMemory, direction: 'calls' | 'answers') {
    this.#port = port;
    this.#staging = new StagingBuffer(memory[direction]);
    this.#commands = memory.commands;
  }

  get isEmpty(): boolean {
    return this.#bytes === 0;
  }

  /**
   * Adds an item to the next frame. The item's bytes must not change until `flush`. If they are in the commands' memory,
   * they must not change until the item is answered.
   */
  add(item: Item): void {
    const bytes = HEADER_BYTES + (item.bytes.buffer === this.#commands ? 0 : item.bytes.length);
    if (this.#bytes + bytes > MAX_FRAME_BYTES) this.flush();
    this.#items.push(item);
    this.#bytes += bytes;
  }

  readonly flush = (): void => {
    if (this.isEmpty) return;
    const frame = this.#staging.allocate(this.#bytes);
    const view = new DataView(frame.buffer, frame.byteOffset, frame.length);
    let at = 0;
    for (const { id, flags, count, value, bytes } of this.#items) {
      const isInline = bytes.buffer !== this.#commands;
      view.setInt32(at, id, true);
      view.setInt32(at + 4, flags, true);
      view.setInt32(at + 8, count, true);
      view.setInt32(at + 12, bytes.length, true);
      view.setInt32(at + 16, isInline ? INLINE : bytes.byteOffset, true);
      view.setFloat64(at + 20, value, true);
      at += HEADER_BYTES;
      if (!isInline || bytes.length === 0) continue;
      copyInto(frame, at, bytes);
      at += bytes.length;
    }
    this.#items = [];
    this.#bytes = 0;
    const parcel = this.#staging.parcelOf(frame);
    this.#port.postMessage(parcel, transferListOf(parcel));
  };
}

export class FrameReader {
  readonly #staging: StagingBuffer;
  readonly #commands: SharedArrayBuffer;

  constructor(memory: ChannelMemory, direction: 'calls' | 'answers') {
    this.#staging = new StagingBuffer(memory[direction]);
    this.#commands = memory.commands;
  }

  /** Passes each item of a frame to `visit`. A frame can be read only once. */
  read(frame: Frame, visit: (item: Received) => void): void {
    const { buffer, byteOffset, length: frameBytes } = this.#staging.open(frame);
    const view = new DataView(buffer, byteOffset, frameBytes);
    for (let at = 0; at < frameBytes; ) {
      const length = view.getInt32(at + 12, true);
      const offset = view.getInt32(at + 16, true);
      const isInline = offset === INLINE;
      visit({
        id: view.getInt32(at, true),
        flags: view.getInt32(at + 4, true),
        count: view.getInt32(at + 8, true),
        value: view.getFloat64(at + 20, true),
        bytes: isInline
          ? bufferView(buffer, byteOffset + at + HEADER_BYTES, length)
          : bufferView(this.#commands, offset, length),
      });
      at += HEADER_BYTES + (isInline ? length : 0);
    }
  }
}
