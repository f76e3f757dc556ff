/**
 * A proxy connection: joins a client to the leader's Redis server. Requests pass at once; replies are held until their
 * round releases them.
 */
import { connect, type Socket } from 'node:net';
import { endGently } from '../../net/lingering-close.ts';
import { readRequests } from '../../net/request-reader.ts';
import type { CommitBarrier } from './commit-barrier.ts';
import type { Drainer, Draining } from './drainer.ts';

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
/** Commands whose reply may come when another client writes. They are looked for only in the last requests of a connection. */
const WAITS =
  /(?:^|\*\d+\r\n\$\d+\r\n)(?:B[LR]POP|BRPOPLPUSH|BLMOVE|B[LZ]MPOP|BZPOPM(?:IN|AX)|XREAD(?:GROUP)?|[PS]?SUBSCRIBE)\s/i;
const MAX_KEPT_BYTES = 4096;
const NOTHING = Buffer.alloc(0);

/** All connections read replies into this buffer, and copy them at once. Otherwise Node allocates 64 KiB for each read. */
const READ_BUFFER = Buffer.allocUnsafeSlow(256 * 1024);

export interface HeldConnectionOptions {
  /** Path of the server's Unix socket. */
  readonly socket: string;
  readonly barrier: Pick<CommitBarrier, 'after' | 'isCrowded'>;
  readonly drainer: Pick<Drainer, 'add' | 'delete'>;
  /** The requests that were read already. */
  readonly early: readonly Buffer[];
  /** Sees all replies when they are released. */
  watch(replies: Buffer): void;
  /** Sees all requests. They wait for the promise that it may return. If that rejects, the connection ends without them. */
  inspect?(requests: Buffer): Promise<void> | null;
  /** Gets all replies when they come, and returns what is held in their place. */
  edit?(replies: Buffer): Buffer;
}

export class HeldConnection implements Draining {
  /** Resolves when no more replies will be released. The client may not have read them all yet. */
  readonly ended: Promise<void>;
  readonly #client: Socket;
  readonly #server: Socket;
  readonly #barrier: Pick<CommitBarrier, 'after' | 'isCrowded'>;
  readonly #drainer: HeldConnectionOptions['drainer'];
  #markEnded: () => void = () => {};
  #heldBytes = 0;
  #reads = 0;
  #lastRequests: Buffer | null = null;
  #mayBeWoken = false;
  /** `draining`: no more requests are passed. `stopping`: and replies leave the server however slowly the client reads. */
  #state: 'open' | 'draining' | 'stopping' = 'open';
  #isServerPaused = false;
  /** Why the client is not read: the server takes no more, or too many effects are not committed. */
  readonly #pauses = new Set<'server' | 'log'>();
  readonly #watch: (replies: Buffer) => void;

  constructor(
    client: Socket,
    { socket, barrier, drainer, early, watch, inspect, edit = (replies) => replies }: HeldConnectionOptions,
  ) {
    this.ended = new Promise((resolve) => {
      this.#markEnded = resolve;
    });
    this.#drainer = drainer;
    this.#client = client;
    this.#barrier = barrier;
    this.#watch = watch;
    const callback = (bytes: number): boolean => this.#hold(edit(Buffer.from(READ_BUFFER.subarray(0, bytes))));
    const server = connect({ path: socket, onread: { buffer: READ_BUFFER, callback } });
    this.#server = server;
    server.on('error', () => {}); // the 'close' event follows
    server.on('drain', () => this.#resume('server'));
    server.on('close', () => {
      drainer.delete(this);
      barrier.after(() => this.destroy());
    });
    client.on('drain', () => this.#readReplies());
    client.on('close', () => this.destroy());
    const received = (requests: Buffer): void => {
      const ready = inspect?.(requests);
      if (ready) {
        server.cork();
        ready.then(
          () => server.uncork(),
          () => server.destroy(),
        );
      }
      this.#pass(requests);
    };
    readRequests(client, early, { received, ended: () => this.#finish() });
  }

  get mayBeWoken(): boolean {
    return this.#mayBeWoken;
  }

  get progress(): number | null {
    return this.#isServerPaused || this.#server.writableLength > 0 ? null : this.#reads;
  }

  endRequests(): void {
    this.#server.end();
  }

  /** Takes no more requests, and ends when those that the server has executed are answered. */
  stop(): void {
    this.#finish();
    this.#state = 'stopping';
    this.#mayBeWoken = true; // no guess is needed: nobody waits for writes any more
    this.#readReplies();
    this.#drain();
  }

  /** Drops the replies that are held. Those that were released are still sent. */
  destroy(): void {
    this.#server.destroy();
    endGently(this.#client);
    this.#markEnded();
  }

  #finish(): void {
    if (this.#state !== 'open') return;
    this.#state = 'draining';
    this.#mayBeWoken = WAITS.test(this.#lastRequests?.toString('latin1') ?? '');
    this.#client.resume(); // a client may read only when it has written everything
    // The callback comes when all earlier requests are written.
    if (this.#server.writableLength > 0) this.#server.write(NOTHING, () => this.#drain());
    this.#drain();
  }

  #drain(): void {
    if (this.#state !== 'open' && this.#server.writable) this.#drainer.add(this);
  }

  #pass(requests: Buffer): void {
    if (this.#state !== 'open' || !this.#server.writable) return;
    this.#lastRequests = requests.length > MAX_KEPT_BYTES ? Buffer.from(requests.subarray(-MAX_KEPT_BYTES)) : requests;
    if (!this.#server.write(requests)) this.#pause('server');
    if (!this.#barrier.isCrowded) return;
    this.#pause('log');
    this.#barrier.after(() => this.#resume('log'));
  }

  /** Returns false if the server is not to be read for now. */
  #hold(replies: Buffer): boolean {
    const isFirst = this.#heldBytes === 0;
    this.#heldBytes += replies.length;
    this.#reads++;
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
    if (this.#state === 'stopping') return false;
    return this.#heldBytes >= MAX_HELD_BYTES || (this.#client.writableNeedDrain && this.#client.writableLength > 0);
  }

  #readReplies(): void {
    if (!this.#isServerPaused || this.#isFull) return;
    this.#isServerPaused = false;
    this.#server.resume();
    this.#drain();
  }

  #pause(reason: 'server' | 'log'): void {
    this.#pauses.add(reason);
    this.#client.pause();
  }

  #resume(reason: 'server' | 'log'): void {
    if (this.#pauses.delete(reason) && this.#pauses.size === 0) this.#client.resume();
  }
}

const isBusy = (replies: Buffer): boolean =>
  replies[0] === MINUS && replies.length <= MAX_BUSY_BYTES && BUSY.test(replies.toString('latin1'));
