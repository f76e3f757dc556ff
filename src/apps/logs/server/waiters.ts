/**
 * Long polling on a worker: delays a request until one of the named logs that it depends on has changed, and then tries
 * the request again. The owner of a `Waiters` calls `changed` for each log that the state machine reports as changed.
 */

import { onAbort } from '../../../base/abort.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Caller } from '../../../node/worker/service.ts';

/** Maximum number of requests that wait at one worker. Each takes about a kilobyte. */
export const MAX_WAITERS = 65_536;
/** A wait ends this long before the caller's deadline, so that the answer reaches the caller in time. */
const RETURN_TRIP_MILLIS = 250;

/**
 * A request that may wait. `attempt` computes its result. `isFinal` returns true if that result can be returned at
 * once, and false if the request should wait for a change.
 */
export interface Wait<Result> {
  /** A change of any of these logs leads to another attempt. */
  readonly logs: readonly string[];
  /** The longest time to wait. With 0, there is just one attempt. */
  readonly millis: number;
  readonly caller: Caller;
  attempt(): Promise<Result>;
  isFinal(result: Result): boolean;
}

class Waiter {
  hasChanged = false;
  hasEnded = false;
  error: ScriptoriumError | null = null;
  wake = (): void => {};

  end(error: ScriptoriumError | null): void {
    this.hasEnded = true;
    this.error ??= error;
    this.wake();
  }
}

export class Waiters {
  readonly #all = new Set<Waiter>();
  readonly #byLog = new Map<string, Set<Waiter>>();
  readonly #maxWaiters: number;
  #isStopped = false;

  constructor(maxWaiters = MAX_WAITERS) {
    this.#maxWaiters = maxWaiters;
  }

  get size(): number {
    return this.#all.size;
  }

  /**
   * Calls `attempt` now and after each change, and resolves with the first final result. When the time is up, resolves
   * with the latest result. A change during an attempt is not missed. Rejects with OVERLOADED if too many requests
   * wait.
   */
  async until<Result>({ logs, millis, caller, attempt, isFinal }: Wait<Result>): Promise<Result> {
    if (millis === 0) return await attempt();
    const { timeoutMillis, signal } = caller;
    if (this.#isStopped) throw stopped();
    if (signal?.aborted === true) throw gone();
    if (this.#all.size >= this.#maxWaiters)
      throw new ScriptoriumError(
        'OVERLOADED',
        `${this.#maxWaiters} readers are already waiting at this worker; use another worker`,
      );
    const waiter = new Waiter();
    const longest = Math.max(timeoutMillis / 2, timeoutMillis - RETURN_TRIP_MILLIS);
    const cancelTimer = systemClock.setTimer(Math.min(millis, longest), () => waiter.end(null));
    const cancelAbort = onAbort(signal, () => waiter.end(gone()));
    this.#add(waiter, logs);
    try {
      for (;;) {
        waiter.hasChanged = false;
        const result = await attempt();
        if (isFinal(result)) return result;
        if (!waiter.hasChanged && !waiter.hasEnded)
          await new Promise<void>((resolve) => {
            waiter.wake = resolve;
          });
        if (waiter.error !== null) throw waiter.error;
        if (waiter.hasEnded) return result;
      }
    } finally {
      cancelTimer();
      cancelAbort();
      this.#remove(waiter, logs);
    }
  }

  changed(log: string): void {
    for (const waiter of this.#byLog.get(log) ?? []) {
      waiter.hasChanged = true;
      waiter.wake();
    }
  }

  /** Rejects all waiting requests with NO_LEADER, an error that makes clients retry. */
  stop(): void {
    this.#isStopped = true;
    const error = stopped();
    for (const waiter of this.#all) waiter.end(error);
  }

  #add(waiter: Waiter, logs: readonly string[]): void {
    this.#all.add(waiter);
    for (const log of logs) this.#byLog.set(log, (this.#byLog.get(log) ?? new Set<Waiter>()).add(waiter));
  }

  #remove(waiter: Waiter, logs: readonly string[]): void {
    this.#all.delete(waiter);
    for (const log of logs) {
      const waiters = this.#byLog.get(log);
      if (waiters?.delete(waiter) === true && waiters.size === 0) this.#byLog.delete(log);
    }
  }
}

const stopped = (): ScriptoriumError => new ScriptoriumError('NO_LEADER', 'this worker has stopped or is restarting');
const gone = (): ScriptoriumError => new ScriptoriumError('ABORTED', 'the reader is gone', { outcome: 'not-executed' });
