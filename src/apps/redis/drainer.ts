/**
 * Ends connections to the leader's Redis server without losing a reply. Redis drops all that it has not yet written when it reads
 * the end of a connection, even the element that it has just popped for it. So a connection is ended only when the server has
 * nothing more for it, and writes are paused meanwhile if one of them could change that.
 */
import { systemClock } from '../../base/clock.ts';
import { command } from '../resp/encode.ts';
import type { Control } from './process/control.ts';

/** The time only matters if the worker stalls: a pause is ended after a few round trips. */
const PAUSE = command('CLIENT', 'PAUSE', '10000', 'WRITE');
const UNPAUSE = command('CLIENT', 'UNPAUSE');
const PING = command('PING');

export interface Draining {
  /** Whether a write of another client may cause a reply to this one. */
  readonly mayBeWoken: boolean;
  /** Grows with every reply. Null while bytes wait in either direction; `add` must be called again when they have moved. */
  readonly progress: number | null;
  endRequests(): void;
}

export class Drainer {
  readonly #control: Pick<Control, 'retry'>;
  readonly #failed: (error: unknown) => void;
  readonly #next = new Set<Draining>();
  #isRunning = false;
  #isPaused = false;

  constructor(control: Pick<Control, 'retry'>, failed: (error: unknown) => void) {
    this.#control = control;
    this.#failed = failed;
  }

  /** Takes a connection that passes no more requests. */
  add(connection: Draining): void {
    this.#next.add(connection);
    // At once: if its client has left, the very next request may be the write that would wake it.
    if (connection.mayBeWoken) this.#pause();
    if (!this.#isRunning) this.#run().catch(this.#failed);
  }

  delete(connection: Draining): void {
    this.#next.delete(connection);
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#next.size > 0) {
      if (this.#isPaused) {
        await this.#pass();
        await this.#roundTrip(); // the server reads the ends before it executes writes again
        this.#isPaused = false;
        this.#control.retry(UNPAUSE).catch(this.#failed);
      }
      await this.#pass();
      if ([...this.#next].some(({ mayBeWoken }) => mayBeWoken)) this.#pause();
    }
    // A pause may be left for a connection that has closed meanwhile.
    if (this.#isPaused) this.#control.retry(UNPAUSE).catch(this.#failed);
    this.#isPaused = false;
    this.#isRunning = false;
  }

  /** Ends those connections on which nothing moves during a whole turn of the server. */
  async #pass(): Promise<void> {
    const wasPaused = this.#isPaused;
    await this.#roundTrip();
    await this.#roundTrip(); // a new connection is accepted in one turn, and read in the next
    // What may be woken is ended only under a pause, and anything else only without, which would hold back its last writes.
    const watched = [...this.#next].filter(({ mayBeWoken }) => mayBeWoken === wasPaused);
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

  #pause(): void {
    if (this.#isPaused) return;
    this.#isPaused = true;
    this.#control.retry(PAUSE).catch(this.#failed);
  }

  /** Resolves when all is read that the server had written before it got the question. */
  async #roundTrip(): Promise<void> {
    await this.#control.retry(PING);
    await new Promise<void>((resolve) => systemClock.soon(resolve));
  }
}
