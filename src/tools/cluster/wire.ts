/**
 * Emulates one direction of a network connection, for relay.ts. A `Wire` passes bytes on in order, with a delay and a
 * bandwidth limit. It can also hold all bytes back, as a partition does.
 */
import type { Socket } from 'node:net';
import { BufferPool } from '../../base/buffer-pool.ts';
import { DirectReads } from '../../net/links/transport/direct-reads.ts';

/** The delay and bandwidth of a link, in each direction. */
export interface LinkSpeed {
  /** Default 0. */
  readonly delayMillis?: number;
  /** Default: unlimited. */
  readonly bytesPerSecond?: number;
}

/** An unlimited wire passes bulk on in pieces of up to this size, because each piece wakes the receiving process. */
const BULK_BYTES = 1024 * 1024;
/** A wire stops reading while this many bytes wait for its receiver. */
const BACKLOG_BYTES = 128 * 1024;

const pool = new BufferPool(8 * BULK_BYTES);

export class Wire {
  speed: LinkSpeed;
  readonly #from: Socket;
  readonly #to: Socket;
  readonly #reads: DirectReads | null;
  readonly #underWay: { readonly piece: Buffer; readonly due: number }[] = [];
  /** The time at which the last accepted byte will have been sent, given the bandwidth limit. Excludes the delay. */
  #sentBy = 0;
  #held = false;
  #timer: NodeJS.Timeout | undefined;

  /** Passes the bytes and the end of `from` on to `to`, until `to` is destroyed. */
  constructor(from: Socket, to: Socket, speed: LinkSpeed) {
    this.speed = speed;
    this.#from = from;
    this.#to = to;
    this.#reads = DirectReads.of(from);
    from.on('data', (piece) => this.#accept(piece)).on('end', () => this.#deliver());
    to.on('drain', () => this.#deliver()).on('close', () => clearTimeout(this.#timer));
    from.resume();
  }

  get held(): boolean {
    return this.#held;
  }

  hold(): void {
    this.#held = true;
  }

  release(): void {
    this.#held = false;
    this.#deliver();
  }

  #accept(piece: Buffer): void {
    const { delayMillis = 0, bytesPerSecond = Infinity } = this.speed;
    this.#sentBy = Math.max(this.#sentBy, performance.now()) + (piece.length / bytesPerSecond) * 1000;
    this.#underWay.push({ piece, due: Math.max(this.#sentBy + delayMillis, this.#underWay.at(-1)?.due ?? 0) });
    this.#deliver();
    if (delayMillis === 0 && bytesPerSecond === Infinity && this.#underWay.length === 0) this.#passBulkAfter(piece);
  }

  /** Passes on what has arrived behind `piece`, with one read and one write. */
  #passBulkAfter(piece: Buffer): void {
    const buffer = pool.take(BULK_BYTES);
    const bytes = this.#reads?.readAfter(piece, buffer) ?? 0;
    if (bytes === 0) pool.give(buffer);
    else this.#to.write(buffer.subarray(0, bytes), () => pool.give(buffer));
  }

  /** Writes the pieces that are due, and decides whether the sender may go on. */
  #deliver(): void {
    clearTimeout(this.#timer);
    // Apply backpressure while the wire is held. Otherwise the sender would fill this process's memory.
    if (this.#held || !this.#to.writable) {
      this.#from.pause();
      return;
    }
    const now = performance.now();
    while (this.#underWay.length > 0 && this.#underWay[0]!.due <= now) this.#to.write(this.#underWay.shift()!.piece);
    const isSending = this.#sentBy > now;
    if (isSending || this.#to.writableLength >= BACKLOG_BYTES) this.#from.pause();
    else this.#from.resume();
    const wake = Math.min(this.#underWay[0]?.due ?? Infinity, isSending ? this.#sentBy : Infinity);
    if (wake < Infinity) this.#timer = setTimeout(() => this.#deliver(), wake - now);
    else if (this.#from.readableEnded) this.#to.end();
  }
}
