/**
 * Closes connections to the leader's Redis server without losing a reply.
 *
 * When a client closes its connection, Redis discards the replies that it has not yet sent. That can lose data, such as
 * a list element that `BRPOP` has just removed. So the drainer first makes a round trip to the server over a separate
 * control connection. It closes the drained connection only if no reply has arrived there in the meantime.
 *
 * If a connection is blocked in a command such as `BRPOP`, another client's write could cause a reply at any moment.
 * While it drains such a connection, the drainer therefore pauses all writes. Closing only the sending
 * side would not help: Redis 8.8 and Valkey 9.1 can pop an element for such a client, and send nothing.
 */
import { resp, systemClock } from 'scriptorium/service';
import type { Control } from './process/control.ts';

/** Pauses writes for at most 10 s. The drainer normally ends the pause after a few round trips. */
const PAUSE = resp.command('CLIENT', 'PAUSE', '10000', 'WRITE');
const UNPAUSE = resp.command('CLIENT', 'UNPAUSE');
const PING = resp.command('PING');

/** A connection to the Redis server, as the drainer sees it. held-connection.ts implements this. */
export interface Draining {
  /** Whether another client's write may cause a reply on this connection, as with `BRPOP` or a subscription. */
  readonly mayBeWoken: boolean;
  /**
   * A counter that grows whenever replies arrive. It is null while the connection is stalled: requests are waiting to
   * be written to the server, or the worker has paused reading replies. The drainer forgets a stalled connection
   * without closing it, so the connection must call `Drainer.add` again when the stall ends.
   */
  readonly progress: number | null;
  /** Closes the sending side of the connection to the server. */
  endRequests(): void;
}

export class Drainer {
  readonly #control: Pick<Control, 'retry'>;
  readonly #failed: (error: unknown) => void;
  readonly #next = new Set<Draining>();
  /** The connections that were added since `#letServerRead` last began. The server may not have read their requests. */
  readonly #latecomers = new Set<Draining>();
  #isRunning = false;
  #isPaused = false;

  constructor(control: Pick<Control, 'retry'>, failed: (error: unknown) => void) {
    this.#control = control;
    this.#failed = failed;
  }

  /** Starts draining a connection. The connection must send no further requests. */
  add(connection: Draining): void {
    this.#next.add(connection);
    this.#latecomers.add(connection);
    // Pause writes immediately. Otherwise another client's write could complete this connection's blocked command.
    // If this connection's client has left, that command's reply would be lost.
    if (connection.mayBeWoken) this.#pause();
    if (!this.#isRunning) this.#run().catch(this.#failed);
  }

  delete(connection: Draining): void {
    this.#next.delete(connection);
    this.#latecomers.delete(connection);
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#next.size > 0) {
      if (this.#isPaused) {
        await this.#pass();
        await this.#roundTrip(); // let the server see the closed connections before it executes writes again
        this.#isPaused = false;
        this.#control.retry(UNPAUSE).catch(this.#failed);
      }
      await this.#pass();
      if ([...this.#next].some(({ mayBeWoken }) => mayBeWoken)) this.#pause();
    }
    // Writes may still be paused for a connection that has since closed by itself, and was removed with `delete`.
    if (this.#isPaused) this.#control.retry(UNPAUSE).catch(this.#failed);
    this.#isPaused = false;
    this.#isRunning = false;
  }

  /**
   * Ends the connections that have gone quiet. Two round trips first let the server read the requests that were already
   * sent. A connection counts as quiet if it then gets no reply during a third round trip.
   */
  async #pass(): Promise<void> {
    const wasPaused = this.#isPaused;
    await this.#letServerRead();
    // While writes are paused, end only connections with `mayBeWoken`. The other connections must wait until writes are
    // allowed, because the pause may be holding back their own last writes.
    const chosen = [...this.#next].filter(({ mayBeWoken }) => mayBeWoken === wasPaused);
    // A connection that was added meanwhile can look quiet only because its reply has not begun. So give the server time
    // to read its requests too. A connection that is added, or added again, even later waits for the next pass.
    if (chosen.some((connection) => this.#latecomers.has(connection))) await this.#letServerRead();
    const watched = chosen.filter((connection) => this.#next.has(connection) && !this.#latecomers.has(connection));
    const before = watched.map(({ progress }) => progress);
    await this.#roundTrip();
    if (this.#isPaused !== wasPaused) return;
    for (const [position, connection] of watched.entries()) {
      const { progress } = connection;
      if (progress !== null && progress !== before[position]) continue;
      this.#next.delete(connection);
      if (progress !== null) connection.endRequests();
    }
  }

  /** Resolves when the server has read the requests of all connections that were added before this call. */
  async #letServerRead(): Promise<void> {
    this.#latecomers.clear();
    await this.#roundTrip();
    await this.#roundTrip(); // the server accepts a new connection in one turn, and reads it in the next
  }

  #pause(): void {
    if (this.#isPaused) return;
    this.#isPaused = true;
    this.#control.retry(PAUSE).catch(this.#failed);
  }

  /** Sends a PING, and resolves when the worker has read all replies that the server wrote before it got the PING. */
  async #roundTrip(): Promise<void> {
    await this.#control.retry(PING);
    await new Promise<void>((resolve) => systemClock.soon(resolve));
  }
}
