/**
 * The memory into which a dialled socket reads.
 *
 * By default, Node.js allocates a new buffer for every read, and reads at most 64 KiB at a time. For a client that reads large
 * records, that adds about half to its processor time (decision 0062). With the socket option `onread`, Node.js reads into memory
 * that we give it instead.
 *
 * `ws` keeps the chunks of a message until the message is complete, so that memory cannot be overwritten at once. Each read
 * therefore goes behind the one before it, and a buffer that is full waits until a later message has been delivered. Only then
 * is it used again.
 */
import { EventEmitter } from 'node:events';
import type { OnReadOpts } from 'node:net';
import { BufferPool } from '../../../base/buffer-pool.ts';

/** A connection that brings little at a time reads into small buffers, so that many idle connections hold little memory. */
const SMALL_BYTES = 16 * 1024;
const LARGE_BYTES = 256 * 1024;
/** A read of this size shows that much is arriving. A full TLS record counts. */
const LARGE_READ_BYTES = 8 * 1024;
/** Further full buffers are left to the garbage collector. A peer that sends only pings would otherwise make the list grow. */
const MAX_FULL_BUFFERS = 32;

const pool = new BufferPool(16 * LARGE_BYTES);

/** Emits `data` in place of the socket that was opened with `onread`. */
export class ReadBuffers extends EventEmitter {
  #current = pool.take(SMALL_BYTES);
  #usedBytes = 0;
  #lastReadBytes = 0;
  readonly #full: Buffer[] = [];

  /** For `net.connect` or `tls.connect`. */
  readonly onread: OnReadOpts = {
    buffer: () => this.#freeSpace(),
    callback: (length) => {
      const start = this.#usedBytes;
      this.#usedBytes += length;
      this.#lastReadBytes = length;
      this.emit('data', this.#current.subarray(start, start + length));
      return true;
    },
  };

  /** To be called within a `data` event: nobody needs the chunks of the earlier events any more. */
  releaseEarlierChunks(): void {
    if (this.#full.length > 0) for (const buffer of this.#full.splice(0)) pool.give(buffer);
  }

  #freeSpace(): Buffer {
    const isBusy = this.#lastReadBytes >= LARGE_READ_BYTES;
    if (this.#current.length - this.#usedBytes <= (isBusy ? SMALL_BYTES : LARGE_READ_BYTES)) {
      if (this.#full.length < MAX_FULL_BUFFERS) this.#full.push(this.#current);
      this.#current = pool.take(isBusy ? LARGE_BYTES : SMALL_BYTES);
      this.#usedBytes = 0;
    }
    // The last byte stays unused. So no message covers all of a buffer, and `keptFrame` copies every message that lies in one.
    return this.#current.subarray(this.#usedBytes, -1);
  }
}
