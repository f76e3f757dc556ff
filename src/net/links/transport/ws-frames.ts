/**
 * Reads and writes the WebSocket frames of one of Node's sockets with the library `ws`, after the opening handshake.
 * `SocketLink` uses this file for every link that the C++ addon does not serve.
 *
 * A peer can make this code buffer at most one message of `maxFrameBytes`. A larger message is refused by its declared
 * length, before its content arrives.
 */
import type { Socket } from 'node:net';
import { CLOSE_POLICY, CLOSE_PROTOCOL_ERROR, CLOSE_TOO_BIG, CLOSE_UNSUPPORTED } from './close-codes.ts';
import { DirectReads } from './direct-reads.ts';
import { BINARY, CONTINUATION, type Framing, type FramingHandlers, type FramingOptions, PONG } from './framing.ts';
import { MessageJoiner } from './large-messages.ts';
import type { ReadBuffers } from './read-buffers.ts';
import { MARK_BYTES } from './receipts.ts';
import { MAX_COPIED_BYTES, WriteGatherer } from './write-gatherer.ts';
import { Receiver, Sender } from './ws-library.ts';

/**
 * The payload of the pong that is sent between two fragments of a large message, to show that the sender is alive. The
 * payload is one byte long, so that the receiver can tell this pong from the empty pongs of receipts.ts.
 */
const MARK = new Uint8Array(1);

/**
 * `WsFraming.start` limits the number of pieces in which a message may arrive, because each piece has a cost:
 *
 * - `maxFragments` limits WebSocket fragments. Each fragment keeps a whole read buffer in memory. Our diallers send
 *   fragments of `MARK_BYTES`, so the limit assumes that size.
 * - `maxBufferedChunks` limits chunks, which are the reads from the socket. Joining many chunks can block the thread so
 *   long that a leader loses its leadership. The limit assumes chunks of 1 KiB, which is less than a full TCP segment.
 *
 * `SPARE_PIECES` is added to each limit as a margin.
 */
const SPARE_PIECES = 64;
const MIN_MEAN_CHUNK_BYTES = 1024;

/**
 * `MessageJoiner` takes the memory for a message when its header arrives. A caller should not get much memory for a few
 * bytes, so an accepted link leaves larger messages to `ws`. The pieces of out-of-line values and blobs are smaller.
 */
const MAX_ACCEPTED_JOINED_BYTES = 1024 * 1024 - 1;

/** Maps the error codes of `ws` to a close code and a reason. Any other error counts as a malformed frame. */
const VIOLATIONS: Readonly<Record<string, readonly [code: number, reason: string]>> = {
  WS_ERR_UNSUPPORTED_MESSAGE_LENGTH: [CLOSE_TOO_BIG, 'message too large'],
  WS_ERR_UNSUPPORTED_DATA_PAYLOAD_LENGTH: [CLOSE_TOO_BIG, 'message too large'],
  WS_ERR_TOO_MANY_BUFFERED_PARTS: [CLOSE_POLICY, 'message in too many pieces'],
};

/** Only browsers need an unpredictable WebSocket mask. With a mask of zeros, neither side has to touch the payload. */
function generateMask(mask: Buffer): void {
  mask[0] = mask[1] = mask[2] = mask[3] = 0;
}

export class WsFraming implements Framing {
  readonly native = null;
  readonly heldMillis = 0;
  received = 0;
  readonly #socket: Socket;
  readonly #options: FramingOptions;
  readonly #buffers: ReadBuffers | null;
  readonly #gatherer = new WriteGatherer((messages) => {
    const pieces: Uint8Array[] = [];
    for (const message of messages) pieces.push(...this.#frame(BINARY, message));
    if (this.#socket.writable) this.#socket.write(Buffer.concat(pieces));
  });

  /** `buffers` are the buffers into which the socket reads, or null if the socket emits `data` events itself. */
  constructor(socket: Socket, options: FramingOptions, buffers: ReadBuffers | null) {
    this.#socket = socket;
    this.#options = options;
    this.#buffers = buffers;
    if (options.answer !== '') socket.write(options.answer);
  }

  get outboxBytes(): number {
    return this.#socket.writableLength + this.#gatherer.bytes;
  }

  start(handlers: FramingHandlers): void {
    const { isDialled, maxFrameBytes, rest } = this.#options;
    const receiver = new Receiver({
      isServer: !isDialled,
      maxPayload: maxFrameBytes,
      maxFragments: SPARE_PIECES + Math.ceil(maxFrameBytes / MARK_BYTES),
      maxBufferedChunks: SPARE_PIECES + Math.ceil(maxFrameBytes / MIN_MEAN_CHUNK_BYTES),
      skipUTF8Validation: true,
    });
    /** Whether the chunk that is being read has completed a message, a ping or a pong. */
    let hasReported = false;
    let hasStoppedReading = false;
    const refuse = (code: number, reason: string): void => {
      if (hasStoppedReading) return;
      hasStoppedReading = true;
      handlers.violated(code, reason);
    };
    receiver.on('message', (message: Buffer, isBinary: boolean) => {
      hasReported = true;
      if (!isBinary) refuse(CLOSE_UNSUPPORTED, 'text frame');
      if (hasStoppedReading) return;
      handlers.message(message);
      this.#buffers?.releaseEarlierChunks();
    });
    receiver.on('ping', (payload: Buffer) => {
      hasReported = true;
      if (!hasStoppedReading) handlers.ping(payload);
    });
    receiver.on('pong', () => {
      hasReported = true;
      if (!hasStoppedReading) handlers.pong();
    });
    receiver.on('conclude', (code: number, reason: Buffer) => {
      if (hasStoppedReading) return;
      hasStoppedReading = true;
      handlers.closing(code, reason.toString());
    });
    receiver.on('error', ({ code = '' }: NodeJS.ErrnoException) =>
      refuse(...(VIOLATIONS[code] ?? [CLOSE_PROTOCOL_ERROR, 'malformed frame'])),
    );
    const maxJoinedBytes = isDialled ? maxFrameBytes : Math.min(maxFrameBytes, MAX_ACCEPTED_JOINED_BYTES);
    const joiner = new MessageJoiner(maxJoinedBytes, (chunk) => void receiver.write(chunk));
    if (this.#buffers !== null) this.#buffers.joiner = joiner;
    const read = (chunk: Buffer): void => {
      this.received += chunk.length;
      hasReported = false;
      if (!hasStoppedReading) joiner.write(chunk);
      handlers.read(!hasReported && !hasStoppedReading);
    };
    this.#socket.on('end', () => handlers.ended());
    if (rest.length > 0) read(rest);
    const direct = this.#buffers === null ? DirectReads.of(this.#socket) : null;
    (this.#buffers ?? this.#socket).on('data', (chunk: Buffer) => {
      read(chunk);
      if (direct === null || hasStoppedReading) return;
      const { space } = joiner;
      const bytes = space === null ? 0 : direct.readAfter(chunk, space);
      if (bytes > 0) read(space!.subarray(0, bytes));
    });
  }

  send(message: Uint8Array): boolean {
    if (this.outboxBytes + message.length > this.#options.maxOutboxBytes) return false;
    if (this.#gatherer.gather(message)) return true;
    if (message.length <= MAX_COPIED_BYTES) this.#writeCopy(BINARY, message);
    else this.#writeInPlace(message);
    return true;
  }

  sendControl(opcode: number, payload: Uint8Array): void {
    this.#gatherer.flush();
    this.#writeCopy(opcode, payload);
  }

  end(): void {
    this.#gatherer.flush();
    if (!this.#socket.writableEnded) this.#socket.end(); // A second call would create an Error, which is costly.
  }

  #frame(opcode: number, payload: Uint8Array, fin = true): Uint8Array[] {
    return Sender.frame(payload, { opcode, fin, mask: this.#options.isDialled, generateMask, readOnly: true });
  }

  #writeCopy(opcode: number, payload: Uint8Array): void {
    this.#socket.write(Buffer.concat(this.#frame(opcode, payload)));
  }

  /** Writes the message without a copy, in one system call. */
  #writeInPlace(message: Uint8Array): void {
    const socket = this.#socket;
    const step = this.#options.sendsFragments === true ? MARK_BYTES : message.length;
    socket.cork();
    for (let at = 0; at < message.length; at += step) {
      if (at > 0) this.#writeCopy(PONG, MARK);
      const opcode = at === 0 ? BINARY : CONTINUATION;
      const isLast = at + step >= message.length;
      for (const piece of this.#frame(opcode, message.subarray(at, at + step), isLast)) socket.write(piece);
    }
    socket.uncork();
  }
}
