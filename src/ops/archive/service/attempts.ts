/** Retries the background jobs of the archive service, and keeps an alarm raised while any of them fails. */
import { onAbort } from '../../../base/abort.ts';
import { type Alarms, shown } from '../../../base/alarms/alarms.ts';
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import { FAILING_ARCHIVE } from './status.ts';

/** The name of a job, as shown in the alarm. */
export type Job =
  | 'opening'
  | 'writer lock'
  | 'reading the log'
  | 'log'
  | 'data blobs and code'
  | 'snapshots'
  | 'looking for gaps'
  | 'looking for other writers'
  | 'looking for losses'
  | 'scrubbing data blobs'
  | 'scrubbing the newest'
  | 'scrubbing the history'
  | 'repairing'
  | 'moving data blobs'
  | 'retention';

/** The pause between retries doubles from `min` to `max`. It stays short, so archiving resumes soon after an outage. */
const RETRY_MILLIS = { min: 50, max: 1000 };

export const isGone = (error: unknown): boolean => isScriptoriumError(error) && error.code === 'RANGE_GONE';

/** Resolves after `millis`. If the signal is aborted first, rejects with the signal's reason. */
export function sleep(millis: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const cancel = systemClock.setTimer(millis, () => {
      unlisten();
      resolve();
    });
    const unlisten = onAbort(signal, () => {
      cancel();
      reject(signal.reason);
    });
  });
}

/**
 * Tracks which jobs are failing. An outage of the store makes many jobs fail together, so they share one alarm. The
 * constructor's parameter `what` is the message of that alarm.
 */
export class Attempts {
  readonly #alarms: Alarms;
  readonly #what: string;
  readonly #errors = new Map<Job, string>();

  constructor(alarms: Alarms, what: string) {
    this.#alarms = alarms;
    this.#what = what;
  }

  get isFailing(): boolean {
    return this.#errors.size > 0;
  }

  /**
   * Clears all failures. Call it when the jobs restart. A restarted job may have nothing left to do, and would then
   * never make the successful attempt that clears its old failure.
   */
  forget(): void {
    this.#errors.clear();
    this.#report();
  }

  /**
   * Runs `work` once, and records whether the job succeeded. Passes on the result or the error. An error for which
   * `isHandled` is true raises no alarm, because the caller has another way to continue.
   */
  async once<T>(
    job: Job,
    signal: AbortSignal,
    work: () => Promise<T>,
    isHandled?: (error: unknown) => boolean,
  ): Promise<T> {
    try {
      const result = await work();
      if (this.#errors.delete(job)) this.#report();
      return result;
    } catch (error) {
      signal.throwIfAborted();
      if (isHandled?.(error)) throw error;
      this.#errors.set(job, shown(error));
      this.#report();
      throw error;
    }
  }

  /** Repeats `work` until it succeeds, `signal` is aborted, or `isHandled` is true for its error. */
  async repeat<T>(
    job: Job,
    signal: AbortSignal,
    work: () => Promise<T>,
    isHandled: (error: unknown) => boolean = () => false,
  ): Promise<T> {
    for (let millis = RETRY_MILLIS.min; ; millis = Math.min(2 * millis, RETRY_MILLIS.max)) {
      try {
        return await this.once(job, signal, work, isHandled);
      } catch (error) {
        if (isHandled(error)) throw error;
      }
      await sleep(millis, signal);
    }
  }

  #report(): void {
    const cause = Array.from(this.#errors, ([job, why]) => `${job}: ${why}`).join('; ');
    if (this.isFailing) this.#alarms.raise(FAILING_ARCHIVE, this.#what, { key: this.#what, cause });
    else this.#alarms.clear(FAILING_ARCHIVE, this.#what);
  }
}
