/**
 * Limits the connections to a port. A full port closes a stranger, a peer that has not identified itself: the oldest one of the
 * host that has most of them, so that no host can keep the others out.
 */
import type { Socket } from 'node:net';

export interface ConnectionLimiterOptions<T> {
  /** Maximum number of simultaneous connections. */
  readonly capacity: number;
  /** Whether to close connections whose peers have not identified themselves after 5 to 10 seconds; default false. */
  readonly hasLoginTimeout?: boolean;
  /** The host that a connection comes from. Default: all come from one. */
  sourceOf?(guest: T): string;
  evict(guest: T): void;
}

/** Milliseconds between two checks for unidentified connections. A connection that fails two checks is closed. */
const POLL_MILLIS = 5000;

export class ConnectionLimiter<T> {
  readonly #options: ConnectionLimiterOptions<T>;
  /** Each with its source, the oldest first. */
  readonly #unauthenticated = new Map<T, string>();
  readonly #unauthenticatedByHost = new Map<string, number>();
  readonly #known = new Set<T>();
  /** Unidentified connections that the last check found. The next check closes those that are still unidentified. */
  #old: ReadonlySet<T> = new Set();
  #pollTimer: NodeJS.Timeout | null = null;

  constructor(options: ConnectionLimiterOptions<T>) {
    this.#options = options;
  }

  get size(): number {
    return this.#unauthenticated.size + this.#known.size;
  }

  /** Number of connections whose peers have identified themselves. */
  get admitted(): number {
    return this.#known.size;
  }

  /** Registers a connection. Returns false if too many peers are connected already; the caller must then close it. */
  enter(guest: T): boolean {
    if (this.size >= this.#options.capacity) {
      const first = this.#firstToGo();
      if (first === undefined) return false;
      this.#evict(first);
    }
    const source = this.#options.sourceOf?.(guest) ?? '';
    this.#unauthenticated.set(guest, source);
    this.#unauthenticatedByHost.set(source, (this.#unauthenticatedByHost.get(source) ?? 0) + 1);
    if (this.#options.hasLoginTimeout === true) this.#schedulePoll();
    return true;
  }

  /** Marks a connection as identified, so that it is not closed to make room for others. */
  admit(guest: T): void {
    if (this.#forget(guest)) this.#known.add(guest);
  }

  /** Undoes `admit`. */
  dismiss(guest: T): void {
    if (this.#known.delete(guest)) this.enter(guest);
  }

  leave(guest: T): void {
    this.#forget(guest);
    this.#known.delete(guest);
  }

  /** Closes the connections whose peers have not identified themselves. */
  close(): void {
    if (this.#pollTimer !== null) clearTimeout(this.#pollTimer);
    this.#pollTimer = null;
    for (const guest of this.#unauthenticated.keys()) this.#evict(guest);
  }

  #firstToGo(): T | undefined {
    let mostConnections = 0;
    let source = '';
    for (const [from, count] of this.#unauthenticatedByHost)
      if (count > mostConnections) {
        source = from;
        mostConnections = count;
      }
    for (const [guest, from] of this.#unauthenticated) if (from === source) return guest;
    return undefined;
  }

  #evict(guest: T): void {
    this.#forget(guest);
    this.#options.evict(guest);
  }

  #forget(guest: T): boolean {
    const source = this.#unauthenticated.get(guest);
    if (source === undefined) return false;
    this.#unauthenticated.delete(guest);
    const count = this.#unauthenticatedByHost.get(source)! - 1;
    if (count > 0) this.#unauthenticatedByHost.set(source, count);
    else this.#unauthenticatedByHost.delete(source);
    return true;
  }

  #schedulePoll(): void {
    this.#pollTimer ??= setTimeout(() => {
      this.#pollTimer = null;
      for (const guest of this.#unauthenticated.keys()) if (this.#old.has(guest)) this.#evict(guest);
      this.#old = new Set(this.#unauthenticated.keys());
      if (this.#unauthenticated.size > 0) this.#schedulePoll();
    }, POLL_MILLIS).unref();
  }
}

/** Limits the connections to a Node.js server. Pass each new socket to `enterSocket` at once. */
export const socketLimiter = (
  options: Pick<ConnectionLimiterOptions<Socket>, 'capacity' | 'hasLoginTimeout'>,
): ConnectionLimiter<Socket> =>
  new ConnectionLimiter({
    ...options,
    sourceOf: ({ remoteAddress = '' }) => remoteAddress,
    evict: (socket) => socket.destroy(),
  });

export function enterSocket(limiter: ConnectionLimiter<Socket>, socket: Socket): boolean {
  socket.once('close', () => limiter.leave(socket));
  return limiter.enter(socket);
}
