/**
 * Keeps a connection to a ready worker of the client's zone, for reads: every worker serves them linearizably. No read
 * ever waits for the search. Without such a worker, reads go where commands go.
 */
import { systemClock } from '../../base/clock.ts';
import { random } from '../../base/random.ts';
import type { Connection } from '../../net/rpc/connection.ts';
import { connectTo, isScribe, statusOver } from '../../net/rpc/status-queries.ts';
import type { Access } from '../../net/security.ts';

/** While there are reads, the worker is checked this often. */
const CHECK_MILLIS = 3000;
/** The pause between searches doubles: a new client soon learns of more workers, but a zone may have none for long. */
const FIRST_PAUSE_MILLIS = 100;
const MAX_PAUSE_MILLIS = 30_000;

export interface NearWorkerOptions {
  readonly zone: string;
  readonly access: Access;
  readonly responseTimeoutMillis: number;
  /** The workers that the client knows by now. */
  addresses(): readonly string[];
}

export class NearWorker {
  readonly #options: NearWorkerOptions;
  readonly #closing = new AbortController();
  #connection: Connection | null = null;
  #checkAt = 0;
  #pauseMillis = FIRST_PAUSE_MILLIS;

  constructor(options: NearWorkerOptions) {
    this.#options = options;
  }

  connection(): Connection | null {
    if (systemClock.now() >= this.#checkAt) {
      this.#checkAt = Number.POSITIVE_INFINITY;
      void this.#check().finally(() => {
        this.#pauseMillis =
          this.#connection === null ? Math.min(2 * this.#pauseMillis, MAX_PAUSE_MILLIS) : CHECK_MILLIS;
        this.#checkAt = systemClock.now() + this.#pauseMillis;
      });
    }
    return this.#connection?.isOpen === true ? this.#connection : null;
  }

  /** Call this when a worker could not serve a read. */
  leave(connection: Connection): void {
    if (connection !== this.#connection) return;
    this.#connection = null;
    connection.closeWhenIdle();
  }

  close(): void {
    this.#closing.abort();
    this.#connection?.close();
  }

  async #check(): Promise<void> {
    const current = this.#connection;
    if (current !== null && (await this.#suits(current))) return;
    if (current !== null) this.leave(current);
    const { access, responseTimeoutMillis, addresses } = this.#options;
    const { signal } = this.#closing;
    for (const address of shuffled(addresses())) {
      const connection = await connectTo(address, access, { responseTimeoutMillis, signal }).catch(() => null);
      if (connection !== null && (await this.#suits(connection)) && !signal.aborted) {
        this.#connection = connection;
        return;
      }
      connection?.close();
    }
  }

  async #suits(connection: Connection): Promise<boolean> {
    const status = await statusOver(connection).catch(() => null);
    return status !== null && !isScribe(status) && status.zone === this.#options.zone && status.notReady === null;
  }
}

/** So that the clients of a zone spread over its workers. */
const shuffled = (addresses: readonly string[]): string[] =>
  addresses
    .map((address) => ({ address, place: random() }))
    .sort((one, other) => one.place - other.place)
    .map(({ address }) => address);
