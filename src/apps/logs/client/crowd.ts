/**
 * Limits how many handlers run beside a suspect: a record that may have crashed its earlier consumers. (../state/blame.ts
 * says how a record becomes a suspect.) A crash ends the handlers of all groups, so all `work` loops of one `NamedLogs`
 * share one crowd. Without a suspect, the crowd limits nothing.
 *
 * A suspect waits until few enough handlers run, and then keeps their number down. That idles the consumer, so both
 * steps are bounded by the suspect's "patience":
 * - A suspect does not wait for a handler that has already run for that long. It runs beside such a handler.
 * - A suspect that has itself run for that long no longer limits the others.
 *
 * In both cases the delivery is shared, so another crash does not count against the suspect. But the patience grows with
 * each crash, so a record that kills its process runs alone in the end, however slow the jobs are.
 */
import { onAbort } from '../../../base/abort.ts';
import { systemClock } from '../../../base/clock.ts';
import { crowdLimitOf, MAX_SILENCES, NARROWING } from '../format/groups.ts';
import { MAX_TIMER_MILLIS } from './reservation.ts';

/** The place of one running handler in the crowd. */
export interface Place {
  /** When the place was taken, on `systemClock`. */
  readonly since: number;
  /** The most handlers that may run while this one does, including itself. With 1, it runs alone. */
  readonly limit: number;
}

interface WaitingSuspect {
  readonly limit: number;
  readonly patienceMillis: number;
  admit(place: Place): void;
}

/** Returns the patience of a suspect: `ackMillis` at first, and without a limit after MAX_SILENCES. */
export const patienceMillisOf = ({ silences, ackMillis }: { silences: number; ackMillis: number }): number =>
  silences >= MAX_SILENCES
    ? Number.POSITIVE_INFINITY
    : Math.min(ackMillis * NARROWING ** (silences - 2), MAX_TIMER_MILLIS);

export class Crowd {
  /** The loops that share this crowd. `wake` tells a loop that `room` may have grown. */
  readonly #loops = new Set<{ readonly concurrency: number; wake(): void }>();
  /** The places of all running handlers, oldest first. */
  readonly #places = new Set<Place>();
  /** The places of the suspects that still limit the crowd. */
  readonly #limiting = new Set<Place>();
  readonly #suspects = new Set<WaitingSuspect>();
  #cancelTimer = (): void => {};

  /** Adds a loop, and returns a function that removes it. */
  addLoop(concurrency: number, wake: () => void): () => void {
    const loop = { concurrency, wake };
    this.#loops.add(loop);
    return () => void this.#loops.delete(loop);
  }

  /** How many handlers of ordinary records may begin now. Infinity if there is no suspect. */
  get room(): number {
    return this.#suspects.size > 0 ? 0 : this.#roomBesideRunning;
  }

  /** Returns a place for an ordinary record, or null if there is no room. */
  enter(): Place | null {
    if (this.room <= 0) return null;
    const place = { since: systemClock.now(), limit: Number.POSITIVE_INFINITY };
    this.#places.add(place);
    return place;
  }

  /** Waits for a place for a suspect. Resolves with null if `signal` is aborted first. */
  enterAsSuspect(suspect: { silences: number; ackMillis: number }, signal: AbortSignal): Promise<Place | null> {
    if (signal.aborted) return Promise.resolve(null);
    let capacity = 0;
    for (const { concurrency } of this.#loops) capacity += concurrency;
    return new Promise((resolve) => {
      const waiting = {
        limit: crowdLimitOf(suspect.silences, capacity),
        patienceMillis: patienceMillisOf(suspect),
        admit(place: Place): void {
          forget();
          resolve(place);
        },
      };
      const forget = onAbort(signal, () => {
        this.#suspects.delete(waiting);
        resolve(null);
        this.#changed();
      });
      this.#suspects.add(waiting);
      this.#changed();
    });
  }

  /** Ends the limit of a suspect whose handler goes on running. */
  lift(place: Place): void {
    if (this.#limiting.delete(place)) this.#changed();
  }

  leave(place: Place): void {
    this.#places.delete(place);
    if (this.#limiting.delete(place) || this.#limiting.size + this.#suspects.size > 0) this.#changed();
  }

  get #roomBesideRunning(): number {
    let limit = Number.POSITIVE_INFINITY;
    for (const place of this.#limiting) limit = Math.min(limit, place.limit);
    return limit - this.#places.size;
  }

  #changed(): void {
    this.#cancelTimer();
    for (const suspect of this.#suspects) if (!this.#admit(suspect)) return;
    for (const loop of this.#loops) loop.wake();
  }

  /** Gives a waiting suspect its place, if few enough handlers run. Returns whether it did. */
  #admit(suspect: WaitingSuspect): boolean {
    if (this.#roomBesideRunning <= 0) return false;
    const now = systemClock.now();
    const awaited = [...this.#places].filter(({ since }) => now - since < suspect.patienceMillis);
    if (awaited.length >= suspect.limit) {
      const millis = awaited[0]!.since + suspect.patienceMillis - now;
      if (Number.isFinite(millis)) this.#cancelTimer = systemClock.setTimer(millis, () => this.#changed());
      return false;
    }
    const place = { since: now, limit: suspect.limit + this.#places.size - awaited.length };
    this.#places.add(place);
    this.#limiting.add(place);
    this.#suspects.delete(suspect);
    suspect.admit(place);
    return true;
  }
}
