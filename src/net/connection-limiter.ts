/**
 * Limits the number of connections to a port, without letting one host lock the others out.
 *
 * A connection is unauthenticated until its peer has identified itself and the server has called `admit`. When the port
 * is full, a new connection evicts an unauthenticated one. The limiter finds the host with the most unauthenticated
 * connections, and evicts the oldest of them. Admitted connections are never evicted.
 */
import type { Socket } from 'node:net';

export interface ConnectionLimiterOptions<T> {
  /** Maximum number of simultaneous connections. It is read for each new connection, so it may be a getter. */
  readonly capacity: number;
  /** If true, a connection that is still unauthenticated after 5 to 10 seconds is closed. Default: false. */
  readonly hasLoginTimeout?: boolean;
  /** Returns the host that a connection comes from. By default, all connections count as coming from one host. */
  sourceOf?(connection: T): string;
  /** Closes a connection that the limiter has evicted. */
  evict(connection: T): void;
}

/** Interval of the login timeout's checks. A connection that is unauthenticated at two checks in a row is closed. */
const POLL_MILLIS = 5000;

export class ConnectionLimiter<T> {
  readonly #options: ConnectionLimiterOptions<T>;
  /** Maps each unauthenticated connection to its host, oldest first. */
  readonly #unauthenticated = new Map<T, string>();
  readonly #unauthenticatedByHost = new Map<string, number>();
  readonly #admittedConnections = new Set<T>();
  /** The connections that were unauthenticated at the last check. */
  #old: ReadonlySet<T> = new Set();
  #pollTimer: NodeJS.Timeout | null = null;

  constructor(options: ConnectionLimiterOptions<T>) {
    this.#options = options;
  }

  get size(): number {
    return this.#unauthenticated.size + this.#admittedConnections.size;
  }

  /** Number of connections whose peers have identified themselves. */
  get admitted(): number {
    return this.#admittedConnections.size;
  }

  /**
   * Registers a new connection. Returns false if admitted connections take up the whole capacity. The caller must then
   * close the new connection.
   */
  enter(connection: T): boolean {
    if (this.size >= this.#options.capacity) {
      const first = this.#nextToEvict();
      if (first === undefined) return false;
      this.#evict(first);
    }
    const source = this.#options.sourceOf?.(connection) ?? '';
    this.#unauthenticated.set(connection, source);
    this.#unauthenticatedByHost.set(source, (this.#unauthenticatedByHost.get(source) ?? 0) + 1);
    if (this.#options.hasLoginTimeout === true) this.#schedulePoll();
    return true;
  }

  /** Marks a connection as authenticated, so that it is not evicted to make room for others. */
  admit(connection: T): void {
    if (this.#forget(connection)) this.#admittedConnections.add(connection);
  }

  /** Undoes `admit`: the connection counts as unauthenticated again. */
  dismiss(connection: T): void {
    if (this.#admittedConnections.delete(connection)) this.enter(connection);
  }

  /** Unregisters a connection that has closed. */
  leave(connection: T): void {
    this.#forget(connection);
    this.#admittedConnections.delete(connection);
  }

  /** Closes the connections whose peers have not identified themselves. */
  close(): void {
    if (this.#pollTimer !== null) clearTimeout(this.#pollTimer);
    this.#pollTimer = null;
    for (const connection of this.#unauthenticated.keys()) this.#evict(connection);
  }

  #nextToEvict(): T | undefined {
    let mostConnections = 0;
    let source = '';
    for (const [from, count] of this.#unauthenticatedByHost)
      if (count > mostConnections) {
        source = from;
        mostConnections = count;
      }
    for (const [connection, from] of this.#unauthenticated) if (from === source) return connection;
    return undefined;
  }

  #evict(connection: T): void {
    this.#forget(connection);
    this.#options.evict(connection);
  }

  #forget(connection: T): boolean {
    const source = this.#unauthenticated.get(connection);
    if (source === undefined) return false;
    this.#unauthenticated.delete(connection);
    const count = this.#unauthenticatedByHost.get(source)! - 1;
    if (count > 0) this.#unauthenticatedByHost.set(source, count);
    else this.#unauthenticatedByHost.delete(source);
    return true;
  }

  #schedulePoll(): void {
    this.#pollTimer ??= setTimeout(() => {
      this.#pollTimer = null;
      for (const connection of this.#unauthenticated.keys()) if (this.#old.has(connection)) this.#evict(connection);
      this.#old = new Set(this.#unauthenticated.keys());
      if (this.#unauthenticated.size > 0) this.#schedulePoll();
    }, POLL_MILLIS).unref();
  }
}

/** Returns a limiter for a Node.js server. Pass each new socket to `enterSocket` as soon as it is accepted. */
export const socketLimiter = (
  options: Pick<ConnectionLimiterOptions<Socket>, 'capacity' | 'hasLoginTimeout'>,
): ConnectionLimiter<Socket> =>
  new ConnectionLimiter({
    get capacity() {
      return options.capacity;
    },
    hasLoginTimeout: options.hasLoginTimeout === true,
    sourceOf: ({ remoteAddress = '' }) => remoteAddress,
    evict: (socket) => socket.destroy(),
  });

/** Registers `socket` with the limiter until the socket closes. Returns false if the port has no room for it. */
export function enterSocket(limiter: ConnectionLimiter<Socket>, socket: Socket): boolean {
  socket.once('close', () => limiter.leave(socket));
  return limiter.enter(socket);
}
