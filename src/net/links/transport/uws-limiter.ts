/**
 * Limits the connections to a port of uWebSockets.js, because that library spins in a busy loop when file descriptors
 * run out. A connection counts as unauthenticated until it has been upgraded to WebSocket. If there are too many such
 * connections, the limiter closes the oldest one that it still has a handle for (see `#unauthenticated`).
 *
 * The file also has two helpers for the transport `uws`: `hasDescriptors` and `hasDrained`.
 */
import { closeSync, openSync, readFileSync } from 'node:fs';

/** The maximum length of the list of evictable connections, as a share of the port's connection limit. */
const UNAUTHENTICATED_SHARE = 1 / 8;
const MIN_UNAUTHENTICATED = 4;

export interface UnauthenticatedSocket {
  close(): void;
}

export class UwsLimiter {
  readonly #capacity: number;
  readonly #links: ReadonlySet<unknown>;
  /** Number of open connections that are not WebSocket links. */
  #unauthenticatedCount = 0;
  /**
   * The handles of the connections that the limiter can close, oldest first. None of these has sent a request yet.
   *
   * A handle becomes invalid when its connection sends a request or closes, and the library does not say which
   * connection that was. So either event empties the whole list. The connections that are dropped from the list in this
   * way stay open, but can no longer be evicted.
   */
  #unauthenticated: UnauthenticatedSocket[] = [];
  /** True while the limiter itself closes a connection. That handle is already off the list, so the rest stay valid. */
  #isEvicting = false;

  constructor(capacity: number, links: ReadonlySet<unknown>) {
    this.#capacity = capacity;
    this.#links = links;
  }

  /** Call this when a connection that is not a WebSocket opens (`change` is 1) or closes (`change` is -1). */
  passed(connection: UnauthenticatedSocket, change: number): void {
    this.#unauthenticatedCount += change;
    if (change < 0) {
      if (!this.#isEvicting) this.#unauthenticated = [];
      return;
    }
    this.#unauthenticated.push(connection);
    const max = Math.max(MIN_UNAUTHENTICATED, this.#capacity * UNAUTHENTICATED_SHARE);
    const isFull = this.#unauthenticatedCount + this.#links.size > this.#capacity;
    const isCrowded = isFull || this.#unauthenticated.length > max || this.#unauthenticatedCount > 2 * max;
    // Connections that were dropped from the list still count toward the limits, but cannot be evicted. So that they do
    // not lock out new clients, the new connection is spared if it is the only one on the list. Their number stays
    // small, because the list is emptied only when an unauthenticated connection closes or sends its request.
    const isSpared = this.#unauthenticated.length === 1 && this.#links.size < this.#capacity;
    if (!isCrowded || isSpared) return;
    this.#isEvicting = true;
    this.#unauthenticated.shift()?.close();
    this.#isEvicting = false;
  }

  /** Call this when any connection has sent an HTTP request. */
  asked(): void {
    this.#unauthenticated = [];
  }

  /** Call this when a connection has been upgraded to WebSocket. */
  linked(): void {
    this.#unauthenticatedCount -= 1;
  }
}

/** Whether this process can open one more file descriptor. If it cannot, the transport stops accepting connections. */
export function hasDescriptors(): boolean {
  try {
    closeSync(openSync('/dev/null', 'r'));
    return true;
  } catch {
    return false;
  }
}

/** The kernel's numbers for the TCP states FIN_WAIT1, FIN_WAIT2, LAST_ACK and CLOSING. */
const BEING_CLOSED: ReadonlySet<string | undefined> = new Set(['04', '05', '09', '0B']);

/**
 * Whether all connections of `port` that are being closed have sent their last data, according to /proc/net. The
 * transport waits for this when it shuts down, because uWebSockets.js would drop data that is still in flight.
 */
export function hasDrained(port: number): boolean {
  const suffix = `:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const connections = ['/proc/net/tcp', '/proc/net/tcp6'].flatMap((table) => {
    try {
      return readFileSync(table, 'latin1').split('\n').slice(1);
    } catch {
      return [];
    }
  });
  return !connections.some((line) => {
    const [, local, , state] = line.trim().split(/\s+/);
    return local?.endsWith(suffix) === true && BEING_CLOSED.has(state);
  });
}
