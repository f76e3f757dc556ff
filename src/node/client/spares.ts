/** Spare connections of a client: any worker may lead next, and opening a connection takes longer than an election. */
import { setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { random } from '../../base/random.ts';
import { type Connection, DIAL_MILLIS } from '../../net/rpc/connection.ts';
import type { KnownWorkers } from './known-workers.ts';

const MAX_SPARES = 4;
/** Milliseconds that a newly connected client waits before it opens spare connections to other workers. */
const FIRST_MILLIS = 100;
/** Average pause in milliseconds before the client tries again to open missing spare connections. */
const PAUSE_MILLIS = 1_000;

export type Open = (address: string, signal: AbortSignal) => Promise<Connection>;

export class Spares {
  readonly #known: KnownWorkers;
  readonly #open: Open;
  readonly #spares = new Map<string, Connection>();
  #used: string | null = null;
  #cancelOpening: (() => void) | null = null;
  readonly #dialling = new Map<string, AbortController>();
  /** Position of the next worker to try. All workers get a turn, even if some are unreachable. */
  #turn = 0;
  #closed = false;

  constructor(known: KnownWorkers, open: Open) {
    this.#known = known;
    this.#open = open;
  }

  take(address: string): Connection | undefined {
    const spare = this.#spares.get(address);
    this.#spares.delete(address);
    return spare;
  }

  /** Keep a connection for later use. If enough are kept already, close this one once its requests are answered. */
  put(connection: Connection): void {
    const { address } = connection;
    const wanted = !this.#closed && connection.isOpen && this.#known.addresses.includes(address);
    if (wanted && this.#spares.size < MAX_SPARES && !this.#spares.has(address)) this.#spares.set(address, connection);
    else if (this.#spares.get(address) !== connection) connection.closeWhenIdle();
  }

  ended(connection: Connection): void {
    if (this.#spares.get(connection.address) === connection) this.#spares.delete(connection.address);
    this.#openLater(PAUSE_MILLIS * (0.5 + random()));
  }

  /** Open spare connections to workers other than `used`. Call this again when new workers become known. */
  standBy(used: string): void {
    this.#used = used;
    this.#turn = 0;
    this.#cancelOpening?.();
    this.#cancelOpening = null;
    this.#openLater(FIRST_MILLIS);
  }

  /** Try at once to open a spare connection to this worker. */
  dialNow(address: string): void {
    if (!this.#closed && !this.#dialling.has(address)) void this.#dial(address);
  }

  close(): void {
    this.#end();
    for (const spare of this.#spares.values()) spare.close();
    this.#spares.clear();
  }

  closeWhenIdle(): void {
    this.#end();
    for (const spare of this.#spares.values()) spare.closeWhenIdle();
  }

  #end(): void {
    this.#closed = true;
    this.#cancelOpening?.();
    for (const dialling of this.#dialling.values()) dialling.abort();
  }

  #openLater(millis: number): void {
    if (this.#closed || this.#space <= 0 || this.#missing.length === 0) return;
    this.#cancelOpening ??= systemClock.setTimer(millis, () => {
      this.#cancelOpening = null;
      this.#openMissing();
    });
  }

  /** Known workers without a connection, newest first, because new workers are most likely to be running. */
  get #missing(): string[] {
    const known = [...new Set([...this.#known.newest, ...this.#known.addresses])];
    return known.filter((it) => it !== this.#used && !this.#spares.has(it) && !this.#dialling.has(it));
  }

  get #space(): number {
    return MAX_SPARES - this.#spares.size - this.#dialling.size;
  }

  #openMissing(): void {
    const missing = this.#missing;
    const space = Math.min(this.#space, missing.length);
    for (let count = 0; count < space; count++)
      void this.#dial(missing[(this.#turn + count) % missing.length] as string);
    this.#turn += space;
  }

  async #dial(address: string): Promise<void> {
    const dialling = new AbortController();
    const cancelDialling = setStallAwareTimeout(systemClock, DIAL_MILLIS, () => dialling.abort());
    this.#dialling.set(address, dialling);
    const opened = await this.#open(address, dialling.signal).catch(() => null);
    cancelDialling();
    this.#dialling.delete(address);
    if (opened !== null) this.put(opened);
    this.#openLater(PAUSE_MILLIS * (0.5 + random()));
  }
}
