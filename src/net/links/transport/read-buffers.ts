/**
 * Provides the memory into which a dialled socket reads.
 *
 * By default, Node.js allocates a new buffer for every read, and reads at most 64 KiB at a time. For a client that
 * reads large records, that adds about half to its processor time. With the socket option `onread`,
 * Node.js reads into our buffers instead.
 *
 * The library `ws` keeps the chunks of a message until the message is complete, so the next read must not overwrite
 * the previous chunk. Each read is therefore placed after the previous one in the current buffer. A full buffer returns
 * to the pool only after a later read has completed a message.
 *
 * The payload of a large message does not pass through these buffers. It is read in place (large-messages.ts).
 */
import { EventEmitter } from 'node:events';
import type { OnReadOpts } from 'node:net';
import { BufferPool } from '../../../base/buffer-pool.ts';
import { assert } from '../../../core/assert.ts';
import type { MessageJoiner } from './large-messages.ts';

/** A connection with little traffic reads into small buffers, so that many idle connections hold little memory. */
const SMALL_BYTES = 16 * 1024;
const LARGE_BYTES = 256 * 1024;
/**
 * A read of at least this size marks the connection as busy, so that it gets large buffers. One read from a TLS socket
 * returns at most 16 KiB, so this size must be below that for a TLS connection to count as busy.
 */
const LARGE_READ_BYTES = 8 * 1024;
/**
 * The maximum number of full buffers that wait to return to the pool. Further ones are left to the garbage collector.
 * Without this limit, a peer that sends only pings and never completes a message would make `#full` grow forever.
 */
const MAX_FULL_BUFFERS = 32;

const pool = new BufferPool(16 * LARGE_BYTES);

/** The read buffers of one socket. A socket with `onread` emits no `data` events, so this object emits them instead. */
export class ReadBuffers extends EventEmitter {
  /** Set once the connection carries frames. While it collects a large payload, the socket reads into its memory. */
  joiner: MessageJoiner | null = null;
  #current = pool.take(SMALL_BYTES);
  #usedBytes = 0;
  #lastReadBytes = 0;
  readonly #full: Buffer[] = [];
  /** The joiner's memory that was offered for the next read; null if `#current` was offered. */
  #inPlace: Buffer | null = null;

  /** Pass this as the option `onread` of `net.connect` or `tls.connect`. */
  readonly onread: OnReadOpts = {
    buffer: () => {
      const wasInPlace = this.#inPlace !== null;
      this.#inPlace = this.joiner?.space ?? null;
      // A large message is often followed by another. Read little of it here, because that part has to be copied.
      return this.#inPlace ?? (wasInPlace ? this.#freeSpace().subarray(0, LARGE_READ_BYTES) : this.#freeSpace());
    },
    callback: (length) => {
      if (this.#inPlace !== null) {
        this.emit('data', this.#inPlace.subarray(0, length));
        return true;
      }
      const start = this.#usedBytes;
      this.#usedBytes += length;
      assert(this.#usedBytes < this.#current.length, 'a read stays within the space that was offered for it');
      this.#lastReadBytes = length;
      this.emit('data', this.#current.subarray(start, start + length));
      return true;
    },
  };

  /** Returns the full buffers to the pool. Call it during a `data` event, once no earlier chunk is needed any more. */
  releaseEarlierChunks(): void {
    if (this.#full.length > 0) for (const buffer of this.#full.splice(0)) pool.give(buffer);
  }

  /** Returns the memory for the next read. Switches to a new buffer if too little of the current one is left. */
  #freeSpace(): Buffer {
    const isBusy = this.#lastReadBytes >= LARGE_READ_BYTES;
    if (this.#current.length - this.#usedBytes <= (isBusy ? SMALL_BYTES : LARGE_READ_BYTES)) {
      if (this.#full.length < MAX_FULL_BUFFERS) this.#full.push(this.#current);
      this.#current = pool.take(isBusy ? LARGE_BYTES : SMALL_BYTES);
      this.#usedBytes = 0;
    }
    assert(this.#current.length - this.#usedBytes > LARGE_READ_BYTES, 'a read buffer has room for the next read');
    // A message must never fill a whole buffer, so leave the last byte unused. The receiver may keep a message that
    // fills its buffer without making a copy (`keptFrame` in transport.ts), but these buffers are reused.
    return this.#current.subarray(this.#usedBytes, -1);
  }
}
