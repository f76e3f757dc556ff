/**
 * Logs the errors of commands and timers at a bounded rate. A bug in a busy command throws thousands of times a second.
 * The first error of each kind is logged at once. The errors that follow within the interval are counted, and one more
 * line then gives their number.
 */
import type { Logger } from '../../../base/log.ts';
import type { Failure } from '../format/telemetry.ts';

export const INTERVAL_MILLIS = 10_000;
/** At most this many kinds of errors are counted separately at a time. All further kinds are counted together. */
export const MAX_KINDS = 32;
const OTHER_KINDS = '';

interface Interval {
  readonly endsAt: number;
  /** A recent error that was not logged, and the number of such errors. */
  sample: Failure;
  suppressed: number;
}

export class FailureLog {
  readonly #logger: Logger;
  readonly #intervals = new Map<string, Interval>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  add(failure: Failure, now: number): void {
    const hasRoom = this.#intervals.has(failure.kind) || this.#intervals.size < MAX_KINDS;
    const kind = hasRoom ? failure.kind : OTHER_KINDS;
    const interval = this.#intervals.get(kind);
    if (interval === undefined) {
      this.#logger.error(failure.fields, failure.message);
      this.#intervals.set(kind, { endsAt: now + INTERVAL_MILLIS, sample: failure, suppressed: failure.count - 1 });
      return;
    }
    interval.sample = failure;
    interval.suppressed += failure.count;
  }

  /** Ends the intervals that are over at `now`, and logs how many errors each has suppressed. */
  flush(now: number): void {
    for (const [kind, { endsAt, sample, suppressed }] of [...this.#intervals]) {
      if (endsAt > now) continue;
      this.#intervals.delete(kind);
      if (suppressed === 0) continue;
      this.#logger.error({ ...sample.fields, suppressed }, sample.message);
      this.#intervals.set(kind, { endsAt: now + INTERVAL_MILLIS, sample, suppressed: 0 });
    }
  }
}
