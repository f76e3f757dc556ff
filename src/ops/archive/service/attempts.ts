/** Retries: repeats what fails, and reports why. */
import { onAbort } from '../../../base/abort.ts';
import { type Alarms, shown } from '../../../base/alarms/alarms.ts';
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import { FAILING_ARCHIVE } from './status.ts';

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

/** The pause doubles. It stays short, since the archive should go on soon after the store is back. */
const RETRY_MILLIS = { min: 50, max: 1000 };

export const isGone = (error: unknown): boolean => isScriptoriumError(error) && error.code === 'RANGE_GONE';

/** Rejects with the signal's reason when it is aborted. */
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

/** A store that is away fails many jobs at once, so they share one alarm, with the text `what`. */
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

  /** The jobs begin anew, and some may have nothing to do that would show them to succeed. */
  forget(): void {
    this.#errors.clear();
    this.#report();
  }

  /** Notes how `work` ends, and ends like it. */
  async once<T>(job: Job, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    try {
      const result = await work();
      if (this.#errors.delete(job)) this.#report();
      return result;
    } catch (error) {
      signal.throwIfAborted();
      this.#errors.set(job, shown(error));
      this.#report();
      throw error;
    }
  }

  /** Repeats `work` until it succeeds, `signal` is aborted, or its error `isFinal`. */
  async repeat<T>(
    job: Job,
    signal: AbortSignal,
    work: () => Promise<T>,
    isFinal: (error: unknown) => boolean = () => false,
  ): Promise<T> {
    for (let millis = RETRY_MILLIS.min; ; millis = Math.min(2 * millis, RETRY_MILLIS.max)) {
      try {
        return await this.once(job, signal, work);
      } catch (error) {
        if (isFinal(error)) throw error;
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
