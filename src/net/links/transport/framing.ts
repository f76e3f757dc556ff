/** Turns the bytes of a connection into WebSocket frames and back. Either Node's streams do that, or the addon does. */
import type { Socket } from 'node:net';
import type { NativeLink } from '../../../base/addon/addon.ts';
import { RUNTIME } from '../../../base/runtime.ts';
import { handleOf } from '../../socket-handle.ts';
import { MARK_BYTES } from './receipts.ts';
import type { ListenOptions } from './transport.ts';
import { MAX_COPIED_BYTES, WriteGatherer } from './write-gatherer.ts';
import {
  BINARY,
  CONTINUATION,
  FINAL,
  type FrameHandlers,
  FrameReader,
  frameHeader,
  PONG,
  wholeFrame,
} from './ws-frames.ts';

export interface FramingHandlers extends FrameHandlers {
  /** Bytes have arrived, and their whole frames have been reported. `isInMessage`: a message has begun among them. */
  read(isInMessage: boolean): void;
  /** The peer sends nothing more. */
  ended(): void;
}

export interface Framing {
  /** Bytes that have arrived. */
  readonly received: number;
  readonly outboxBytes: number;
  readonly native: NativeLink | null;
  /** How long the message that is being reported was held back, in milliseconds. */
  readonly heldMillis: number;
  start(handlers: FramingHandlers): void;
  /** Returns false if the connection must be aborted, because too much would wait in it. */
  send(message: Uint8Array): boolean;
  sendControl(opcode: number, payload: Uint8Array): void;
  /** Ends this side after what is queued. The socket closes when both sides have ended. */
  end(): void;
}

export interface FramingOptions extends Pick<ListenOptions, 'maxFrameBytes' | 'maxOutboxBytes'> {
  readonly isDialled: boolean;
  /**
   * Whether a large message is sent in fragments, with a pong between them. uWebSockets.js does not report a part of a frame,
   * but it does report a pong, and so sees that the sender is alive. Default: false.
   */
  readonly sendsFragments?: boolean;
  /** What is sent before all frames: the answer to the upgrade, or nothing. */
  readonly answer: string;
  /** What has arrived behind the head of the upgrade. */
  readonly rest: Buffer;
}

/** Goes between two fragments. Its one byte tells it from a receipt, and from the answer to one. */
const MARK = wholeFrame(PONG, new Uint8Array(1), true);

const READ_BYTES = 256 * 1024;

/** Serves all sockets of this thread, because each read is handled before the next begins. */
let shared: Buffer | undefined;

/**
 * Reads sockets into one buffer. A `data` event would allocate for each read, and with TLS for each 16 KiB. Calls
 * `read` with all that `socket` has received and receives from now on. The first `length` bytes are valid, and only
 * during the call. If `next` returns memory, the next bytes go there instead.
 *
 * This is Node's option `onread`, which it offers neither for accepted sockets nor once a socket is open. So the fields
 * behind that option are set here. If a version of Node lacks them, `data` events do the same work more slowly.
 */
function readReusing(socket: Socket, read: (bytes: Buffer, length: number) => void, next: () => Buffer | null): void {
  socket.on('data', (bytes: Buffer) => read(bytes, bytes.length));
  while (socket.read() !== null); // emits what is buffered, which later reads would overtake
  if (RUNTIME !== 'Node.js') return; // others have fields of the same names, which do something else
  const fields = Object.getOwnPropertySymbols(socket);
  const [buffer, callback, generator] = ['kBuffer', 'kBufferCb', 'kBufferGen'].map((name) =>
    fields.find((it) => it.description === name),
  );
  const handle = handleOf(socket);
  if (buffer === undefined || callback === undefined || handle?.useUserBuffer === undefined) return;
  // With a byte to spare, no view covers all of this memory. That tells it from memory which a receiver may keep.
  shared ??= Buffer.allocUnsafeSlow(READ_BYTES + 1).subarray(0, READ_BYTES);
  Object.assign(socket, { [buffer]: shared, [callback]: (length: number, bytes: Buffer) => void read(bytes, length) });
  if (generator !== undefined) Object.assign(socket, { [generator]: () => next() ?? shared });
  handle.useUserBuffer(shared);
}

export class StreamFraming implements Framing {
  readonly native = null;
  readonly heldMillis = 0;
  received = 0;
  readonly #socket: Socket;
  readonly #options: FramingOptions;
  readonly #gatherer = new WriteGatherer((messages) => {
    const frames = messages.map((message) => wholeFrame(BINARY, message, this.#options.isDialled));
    if (this.#socket.writable) this.#socket.write(Buffer.concat(frames));
  });

  constructor(socket: Socket, options: FramingOptions) {
    this.#socket = socket;
    this.#options = options;
    if (options.answer !== '') socket.write(options.answer);
  }

  get outboxBytes(): number {
    return this.#socket.writableLength + this.#gatherer.bytes;
  }

  start(handlers: FramingHandlers): void {
    const { isDialled, maxFrameBytes, rest } = this.#options;
    const reader = new FrameReader(handlers, !isDialled, maxFrameBytes);
    const read = (bytes: Buffer, length: number): void => {
      this.received += length;
      reader.read(bytes, length);
      handlers.read(reader.isInMessage);
    };
    this.#socket.on('end', () => handlers.ended());
    read(rest, rest.length);
    readReusing(this.#socket, read, () => reader.destination);
  }

  send(message: Uint8Array): boolean {
    const { isDialled, maxOutboxBytes } = this.#options;
    if (this.outboxBytes + message.length > maxOutboxBytes) return false;
    if (this.#gatherer.gather(message)) return true;
    if (message.length <= MAX_COPIED_BYTES) this.#socket.write(wholeFrame(BINARY, message, isDialled));
    else this.#sendInPlace(message);
    return true;
  }

  sendControl(opcode: number, payload: Uint8Array): void {
    this.#gatherer.flush();
    this.#socket.write(wholeFrame(opcode, payload, this.#options.isDialled));
  }

  end(): void {
    this.#gatherer.flush();
    if (!this.#socket.writableEnded) this.#socket.end(); // a second call makes an error, with its stack, and drops it
  }

  /** Writes the message without a copy, in one system call. */
  #sendInPlace(message: Uint8Array): void {
    const socket = this.#socket;
    const { isDialled, sendsFragments = false } = this.#options;
    const step = sendsFragments ? MARK_BYTES : message.length;
    socket.cork();
    for (let at = 0; at < message.length; at += step) {
      const part = message.length <= step ? message : message.subarray(at, at + step);
      const first = (at === 0 ? BINARY : CONTINUATION) | (at + step >= message.length ? FINAL : 0);
      if (at > 0) socket.write(MARK);
      socket.write(frameHeader(first, part.length, isDialled));
      socket.write(part);
    }
    socket.uncork();
  }
}
