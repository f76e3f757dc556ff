/**
 * Slows down background work, such as taking a snapshot, by inserting pauses ("rests").
 * A low priority is not enough: with few processors, or under a container's CPU quota, continuous work can make every
 * other process wait for up to 100 ms.
 */
import type { Clock } from '../../../base/clock.ts';

/** A rest lasts this many times as long as the work before it. */
export const REST_SHARE = 4;
/** Work continues without a rest until it has lasted this long, because timers are too coarse for shorter rests. */
const MIN_WORK_MILLIS = 2;
/** The longest rest. Work that would earn a longer rest has spent most of its time waiting for I/O, not computing. */
const LONGEST_REST_MILLIS = 200;
/** A worker that has served nothing for this long is idle. Rests would then help no client, so there are none. */
const IDLE_MILLIS = 500;

export interface Demand {
  /** Whether the work must take as little time as possible. */
  isUrgent(): boolean;
  /** A number that changes whenever the worker commits a write or answers a read. */
  served(): number;
}

export class DutyCycle {
  readonly #clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly #demand: Demand;
  #served: number;
  #servedAt: number;

  /** There are no rests while the work is urgent, or the worker is idle. */
  constructor(clock: Pick<Clock, 'now' | 'setTimer'>, demand: Demand) {
    this.#clock = clock;
    this.#demand = demand;
    this.#served = demand.served();
    this.#servedAt = clock.now();
  }

  /** True while the work should rest between steps: the worker is serving clients, and the work is not urgent. */
  get yields(): boolean {
    return !this.#demand.isUrgent() && !this.#isIdle();
  }

  /** Yields the same items, with rests in between. Both producing and consuming an item count as work. */
  async *spread<T>(items: AsyncIterable<T> | Iterable<T>): AsyncGenerator<T, void> {
    let since = this.#clock.now();
    for await (const item of items) {
      yield item;
      const worked = this.#clock.now() - since;
      if (worked < MIN_WORK_MILLIS) continue;
      if (this.yields) await this.#rest(Math.min(REST_SHARE * worked, LONGEST_REST_MILLIS));
      since = this.#clock.now();
    }
  }

  /**
   * Rests after a step of work whose duration is known.
   * @param waitedMillis - How long the step has waited for other work. That time counts as rest.
   */
  async restAfter(workMillis: number, waitedMillis: number): Promise<void> {
    const millis = Math.min(REST_SHARE * workMillis - waitedMillis, LONGEST_REST_MILLIS);
    if (millis >= MIN_WORK_MILLIS && this.yields) await this.#rest(millis);
  }

  #isIdle(): boolean {
    const served = this.#demand.served();
    if (served !== this.#served) this.#servedAt = this.#clock.now();
    this.#served = served;
    return this.#clock.now() - this.#servedAt >= IDLE_MILLIS;
  }

  #rest(millis: number): Promise<void> {
    return new Promise((resolve) => {
      this.#clock.setTimer(millis, resolve);
    });
  }
}
