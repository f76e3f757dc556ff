/** Joins a client to the leader's Redis server. Requests pass at once; replies are held until their round releases them. */
import { connect, type Socket } from 'node:net';
import { endGently } from '../net/lingering-close.ts';
import type { CommitBarrier } from './commit-barrier.ts';

/** When so many bytes of replies are held for a client, further ones wait in the server. */
const MAX_HELD_BYTES = 1024 * 1024;
/**
 * These replies are not held. No round ends while a script runs, and its clients must learn that they can kill it. A command that
 * is answered like this was not executed, so there is nothing to commit.
 */
const BUSY =
  /^(?:-BUSY (?:Redis|Valkey) is busy running a script\. You can only call (?:SCRIPT|FUNCTION) KILL or SHUTDOWN NOSAVE\.\r\n)+$/;
const MAX_BUSY_BYTES = 4096;
const MINUS = 0x2d;

/** All connections read replies into this buffer, and copy them at once. Otherwise Node allocates 64 KiB for each read. */
const READ_BUFFER = Buffer.allocUnsafeSlow(256 * 1024);

export class HeldConnection {
  readonly #client: Socket;
  readonly #server: Socket;
  readonly #barrier: Pick<CommitBarrier, 'after' | 'isCrowded'>;
  #heldBytes = 0;
  #isServerPaused = false;
  /** Why the client is not read: the server takes no more, too many effects are not committed, or the worker stops. */
  readonly #pauses = new Set<'server' | 'log' | 'stop'>();
  readonly #watch: (replies: Buffer) => void;

  /** `socket`: path of the server's Unix socket. `watch` sees all replies when they are released. */
  constructor(
    client: Socket,
    socket: string,
    barrier: Pick<CommitBarrier, 'after' | 'isCrowded'>,
    watch: (replies: Buffer) => void,
  ) {
    this.#client = client;
    this.#barrier = barrier;
    this.#watch = watch;
    const callback = (bytes: number): boolean => this.#hold(Buffer.from(READ_BUFFER.subarray(0, bytes)));
    const server = connect({ path: socket, onread: { buffer: READ_BUFFER, callback } });
    this.#server = server;
    server.on('error', () => {}); // the 'close' event follows
    server.on('drain', () => this.#resume('server'));
    server.on('close', () => barrier.after(() => endGently(client)));
    client.on('data', (requests: Buffer) => this.#pass(requests));
    client.on('drain', () => this.#readReplies());
    client.on('end', () => server.end());
    client.on('close', () => server.destroy());
    client.resume();
  }

  /** Takes no more requests. Replies still come. */
  stopReading(): void {
    this.#pause('stop');
  }

  /** Drops the replies that are held. */
  destroy(): void {
    this.#client.destroy();
    this.#server.destroy();
  }

  #pass(requests: Buffer): void {
    if (!this.#server.writable) return;
    if (!this.#server.write(requests)) this.#pause('server');
    if (!this.#barrier.isCrowded) return;
    this.#pause('log');
    this.#barrier.after(() => this.#resume('log'));
  }

  /** Returns false if the server is not to be read for now. */
  #hold(replies: Buffer): boolean {
    const isFirst = this.#heldBytes === 0;
    this.#heldBytes += replies.length;
    if (isFirst && isBusy(replies)) this.#release(replies);
    else this.#barrier.after(() => this.#release(replies));
    this.#isServerPaused = this.#isFull;
    return !this.#isServerPaused;
  }

  #release(replies: Buffer): void {
    this.#heldBytes -= replies.length;
    if (!this.#client.writable) return;
    this.#client.write(replies);
    this.#watch(replies);
    this.#readReplies();
  }

  get #isFull(): boolean {
    return this.#heldBytes >= MAX_HELD_BYTES || (this.#client.writableNeedDrain && this.#client.writableLength > 0);
  }

  #readReplies(): void {
    if (!this.#isServerPaused || this.#isFull) return;
    this.#isServerPaused = false;
    this.#server.resume();
  }

  #pause(reason: 'server' | 'log' | 'stop'): void {
    this.#pauses.add(reason);
    this.#client.pause();
  }

  #resume(reason: 'server' | 'log'): void {
    if (this.#pauses.delete(reason) && this.#pauses.size === 0) this.#client.resume();
  }
}

const isBusy = (replies: Buffer): boolean =>
  replies[0] === MINUS && replies.length <= MAX_BUSY_BYTES && BUSY.test(replies.toString('latin1'));
