/**
 * A proxy connection between one client and this worker's Redis server, used while the worker is the leader. Requests
 * are forwarded immediately. Replies are held back until the writes that they acknowledge or reveal are committed, and
 * commit-barrier.ts then releases them. When the client or the worker stops, drainer.ts decides when the connection to
 * the server can close without losing a reply.
 */
import { connect, type Socket } from 'node:net';
import { endGently, readRequests } from 'scriptorium/service';
import type { CommitBarrier } from './commit-barrier.ts';
import type { Drainer, Draining } from './drainer.ts';

/** When this many bytes of replies are held for a client, the proxy stops reading more of them from the server. */
const MAX_HELD_BYTES = 1024 * 1024;
/**
 * Matches the BUSY errors with which the server refuses commands while a script is running. The commit barrier releases
 * no replies until the script ends, but clients need these errors to learn that they can kill the script. So the errors
 * bypass the barrier. That is safe: a refused command was not executed, so there is nothing to commit.
 */
const BUSY =
  /^(?:-BUSY (?:Redis|Valkey) is busy running a script\. You can only call (?:SCRIPT|FUNCTION) KILL or SHUTDOWN NOSAVE\.\r\n)+$/;
const MAX_BUSY_BYTES = 4096;
const MINUS = 0x2d;
/**
 * Matches blocking commands and subscriptions, whose replies can be triggered by another client's write. Before the
 * drainer closes a connection, it must know whether the client may be waiting in such a command (`mayBeWoken`). So the
 * proxy keeps the end of the latest chunk of requests, at most MAX_KEPT_BYTES, and searches it for this pattern.
 */
const WAITS =
  /(?:^|\*\d+\r\n\$\d+\r\n)(?:B[LR]POP|BRPOPLPUSH|BLMOVE|B[LZ]MPOP|BZPOPM(?:IN|AX)|XREAD(?:GROUP)?|[PS]?SUBSCRIBE)\s/i;
const MAX_KEPT_BYTES = 4096;
const NOTHING = Buffer.alloc(0);

/**
 * All connections read replies into this buffer, and copy them out immediately. Without a shared buffer, Node would
 * allocate 64 KiB for each read.
 */
const READ_BUFFER = Buffer.allocUnsafeSlow(256 * 1024);

export interface HeldConnectionOptions {
  /** Path of the server's Unix socket. */
  readonly socket: string;
  readonly barrier: Pick<CommitBarrier, 'after' | 'isCrowded'>;
  readonly drainer: Pick<Drainer, 'add' | 'delete'>;
  /** Requests that were read from the client before this connection was created. */
  readonly early: readonly Buffer[];
  /** Called with each chunk of replies when it is sent to the client. */
  watch(replies: Buffer): void;
  /**
   * Called with each chunk of requests. If it returns a promise, the chunk is sent to the server only after the promise
   * resolves. If the promise rejects, the connection is closed and the chunk is not sent.
   */
  inspect?(requests: Buffer): Promise<void> | null;
  /** Called with each chunk of replies from the server. Returns the bytes that the client should get instead. */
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
  /**
   * The state becomes `draining` when the client has finished sending, and `stopping` when `stop` is called. In both
   * states, no more requests are forwarded. In `stopping`, the proxy also keeps reading replies from the server, no
   * matter how slowly the client reads them.
   */
  #state: 'open' | 'draining' | 'stopping' = 'open';
  #isServerPaused = false;
  /**
   * The reasons why reading from the client is paused. `server` means that the socket to the server is full, and `log`
   * that too many writes are uncommitted.
   */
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

  /** Stops forwarding requests, and closes the connection once every request that the server executed is answered. */
  stop(): void {
    this.#finish();
    this.#state = 'stopping';
    // The search for `WAITS` can miss a blocking command, so assume that there is one. The drainer then pauses all
    // writes, which is harmless because all connections are stopping.
    this.#mayBeWoken = true;
    this.#readReplies();
    this.#drain();
  }

  /** Closes the connection and drops the held replies. Replies that were already released are still sent. */
  destroy(): void {
    this.#server.destroy();
    endGently(this.#client);
    this.#markEnded();
  }

  #finish(): void {
    if (this.#state !== 'open') return;
    this.#state = 'draining';
    this.#mayBeWoken = WAITS.test(this.#lastRequests?.toString('latin1') ?? '');
    // Keep reading and discard the input, because some clients read no replies until they have written all requests.
    this.#client.resume();
    // The drainer gives up on a connection that still has unsent requests. So call `#drain` both now and after the last
    // request is sent. The callback of an empty write runs at that moment.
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

  /** Holds replies until the barrier releases them. Returns false to pause reading from the server. */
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
