/**
 * Reads the rest of a large message straight from the descriptor of an accepted socket.
 *
 * Node.js reads an accepted socket in chunks of 64 KiB. Each chunk gets a new buffer, passes through a stream, and must
 * then be copied into its message. The option `onread` avoids that, but only a dialled socket has it (read-buffers.ts).
 * So when a chunk has begun a large message, this class reads what else has arrived of it with one system call. The
 * descriptor does not block, and Node.js reads it on the same thread, so the bytes keep their order.
 */
import { readSync } from 'node:fs';
import type { Socket } from 'node:net';
import { systemClock } from '../../../base/clock.ts';
import { RUNTIME } from '../../../base/runtime.ts';
import { descriptorOf } from '../../socket-handle.ts';

/** Node.js reads this much at a time. A shorter chunk has emptied the socket, so a further read would find nothing. */
const CHUNK_BYTES = 64 * 1024;
/** One socket gets this much in a turn of the event loop, beside what Node.js reads, so that it starves no other. */
const MAX_TURN_BYTES = 2 * 1024 * 1024;

export class DirectReads {
  readonly #socket: Socket;
  #turnBytes = 0;

  private constructor(socket: Socket) {
    this.#socket = socket;
  }

  /** Returns null if the socket's descriptor does not carry the plain bytes, or if Node.js does not read it. */
  static of(socket: Socket): DirectReads | null {
    return RUNTIME === 'Node.js' && !('encrypted' in socket) ? new DirectReads(socket) : null;
  }

  /**
   * Reads the bytes that follow `chunk` into `space`, and returns their number, which may be 0. Call it at the end of
   * the `data` event of `chunk`. If the connection has failed, the socket is destroyed with that error.
   */
  readAfter(chunk: Uint8Array, space: Uint8Array): number {
    const socket = this.#socket;
    // Chunks that wait in the stream come before the bytes in the kernel.
    const isNext = socket.readableLength === 0 && socket.readableFlowing === true;
    const descriptor = descriptorOf(socket);
    if (!isNext || descriptor === null || chunk.length < CHUNK_BYTES || this.#turnBytes >= MAX_TURN_BYTES) return 0;
    try {
      const bytes = readSync(descriptor, space, 0, space.length, null);
      if (this.#turnBytes === 0) systemClock.soon(() => (this.#turnBytes = 0));
      this.#turnBytes += bytes;
      return bytes;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') socket.destroy(error as Error);
      return 0;
    }
  }
}
