/**
 * Limits the connections to a port. A full port closes a stranger, a peer that has not identified itself: the oldest one of the
 * host that has most of them, so that no host can keep the others out.
 */
import type { Socket } from 'node:net';

export interface GateOptions<T> {
  /** Maximum number of simultaneous connections. */
  readonly places: number;
  /** Whether to close connections whose peers have not identified themselves after 5 to 10 seconds; default false. */
  readonly hurries?: boolean;
  /** The host that a connection comes from. Default: all come from one. */
  sourceOf?(guest: T): string;
  turnOut(guest: T): void;
}

/** Milliseconds between two checks for unidentified connections. A connection that fails two checks is closed. */
const LOOK_MILLIS = 5000;

export class Gate<T> {
  readonly #options: GateOptions<T>;
  /** Each with its source, the oldest first. */
  readonly #strangers = new Map<T, string>();
  readonly #strangersFrom = new Map<string, number>();
  readonly #known = new Set<T>();
  /** Unidentified connections that the last check found. The next check closes those that are still unidentified. */
  #old: ReadonlySet<T> = new Set();
  #look: NodeJS.Timeout | null = null;

  constructor(options: GateOptions<T>) {
    this.#options = options;
  }

  get size(): number {
    return this.#strangers.size + this.#known.size;
  }

  /** Registers a connection. Returns false if too many peers are connected already; the caller must then close it. */
  enter(guest: T): boolean {
    if (this.size >= this.#options.places) {
      const first = this.#firstToGo();
      if (first === undefined) return false;
      this.#turnOut(first);
    }
    const source = this.#options.sourceOf?.(guest) ?? '';
    this.#strangers.set(guest, source);
    this.#strangersFrom.set(source, (this.#strangersFrom.get(source) ?? 0) + 1);
    if (this.#options.hurries === true) this.#lookLater();
    return true;
  }

  /** Marks a connection as identified, so that it is not closed to make room for others. */
  know(guest: T): void {
    if (this.#forget(guest)) this.#known.add(guest);
  }

  leave(guest: T): void {
    this.#forget(guest);
    this.#known.delete(guest);
  }

  /** Closes the connections whose peers have not identified themselves. */
  close(): void {
    if (this.#look !== null) clearTimeout(this.#look);
    this.#look = null;
    for (const guest of this.#strangers.keys()) this.#turnOut(guest);
  }

  #firstToGo(): T | undefined {
    let most = 0;
    let source = '';
    for (const [from, count] of this.#strangersFrom) if (count > most) [source, most] = [from, count];
    for (const [guest, from] of this.#strangers) if (from === source) return guest;
    return undefined;
  }

  #turnOut(guest: T): void {
    this.#forget(guest);
    this.#options.turnOut(guest);
  }

  #forget(stranger: T): boolean {
    const source = this.#strangers.get(stranger);
    if (source === undefined) return false;
    this.#strangers.delete(stranger);
    const count = this.#strangersFrom.get(source)! - 1;
    if (count > 0) this.#strangersFrom.set(source, count);
    else this.#strangersFrom.delete(source);
    return true;
  }

  #lookLater(): void {
    this.#look ??= setTimeout(() => {
      this.#look = null;
      for (const guest of this.#strangers.keys()) if (this.#old.has(guest)) this.#turnOut(guest);
      this.#old = new Set(this.#strangers.keys());
      if (this.#strangers.size > 0) this.#lookLater();
    }, LOOK_MILLIS).unref();
  }
}

/** Limits the connections to a Node.js server. Pass each new socket to `enterSocket` at once. */
export const socketGate = (options: Pick<GateOptions<Socket>, 'places' | 'hurries'>): Gate<Socket> =>
  new Gate({
    ...options,
    sourceOf: ({ remoteAddress = '' }) => remoteAddress,
    turnOut: (socket) => socket.destroy(),
  });

export function enterSocket(gate: Gate<Socket>, socket: Socket): boolean {
  socket.once('close', () => gate.leave(socket));
  return gate.enter(socket);
}
