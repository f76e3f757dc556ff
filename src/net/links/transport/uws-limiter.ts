/**
 * Limits the connections to a port of uWebSockets.js, which retries in a busy loop when file descriptors run out. If
 * there are too many strangers (connections that have not sent a request yet), the oldest is closed.
 */
import { closeSync, openSync, readFileSync } from 'node:fs';

/** Only this share of a port's connection limit is available to clients that have not sent a request yet. */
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
  /** Connections without a request, oldest first. Emptied if one sends a request or closes, as we cannot tell which. */
  #unauthenticated: UnauthenticatedSocket[] = [];
  #turningOut = false;

  constructor(capacity: number, links: ReadonlySet<unknown>) {
    this.#capacity = capacity;
    this.#links = links;
  }

  /** Count the connections that are not WebSockets. `change` is 1 when such a connection opens, -1 when it closes. */
  passed(connection: UnauthenticatedSocket, change: number): void {
    this.#unauthenticatedCount += change;
    if (change < 0) {
      if (!this.#turningOut) this.#unauthenticated = [];
      return;
    }
    this.#unauthenticated.push(connection);
    const max = Math.max(MIN_UNAUTHENTICATED, this.#capacity * UNAUTHENTICATED_SHARE);
    const isFull = this.#unauthenticatedCount + this.#links.size > this.#capacity;
    const isCrowded = isFull || this.#unauthenticated.length > max || this.#unauthenticatedCount > 2 * max;
    // Strangers that are no longer listed cannot be closed, and must not keep the newcomer out. They stay few all the same,
    // since the list is emptied only when a stranger leaves.
    const isSpared = this.#unauthenticated.length === 1 && this.#links.size < this.#capacity;
    if (!isCrowded || isSpared) return;
    this.#turningOut = true;
    this.#unauthenticated.shift()?.close();
    this.#turningOut = false;
  }

  asked(): void {
    this.#unauthenticated = [];
  }

  linked(): void {
    this.#unauthenticatedCount -= 1;
  }
}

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

/** Whether all closed connections of a port have sent their last data, according to /proc/net. */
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
