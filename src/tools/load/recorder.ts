/**
 * Records the results of a load: latencies, results per second, errors by code, and the longest time without an
 * acknowledgement. Latency counts from the time at which a call was due, even if the call was made later because
 * earlier calls were slow. Otherwise the results would hide the worst delays, an error known as coordinated omission.
 */
import { sum } from '../../base/statistics.ts';
import { type Latencies, LatencyHistogram } from './latencies.ts';

/**
 * An exact histogram of a busy second takes kilobytes, which adds up to hundreds of megabytes in a day. So only this many
 * seconds keep an exact histogram, and later seconds keep a coarse one. Percentiles are computed before that rounding.
 */
const EXACT_SECONDS = 300;

export interface Second {
  /** Number of entries acknowledged in this second. */
  readonly acknowledged: number;
  readonly failed: number;
  readonly p50Micros: number;
  readonly p99Micros: number;
  readonly maxMicros: number;
  /** The latencies of the calls that ended in this second, encoded like `Recorded.histogram`. See EXACT_SECONDS. */
  readonly histogram: string;
}

export interface Recorded {
  readonly seconds: number;
  /** Number of acknowledged entries. One call can contain several entries. */
  readonly acknowledged: number;
  /** Acknowledged entries per second. */
  readonly throughput: number;
  /** The time from when a call was due until its answer. */
  readonly latencyMicros: Latencies;
  /**
   * The time from when a call was actually made until its answer. Differs from `latencyMicros` if calls were made late.
   */
  readonly serviceMicros: Latencies;
  /** All latencies, in HdrHistogram's compressed format V2, in microseconds. */
  readonly histogram: string;
  /**
   * The latencies that belong to no element of `perSecond`, encoded like `histogram`: those of a last, partial second, and of
   * the calls that were still unanswered. Absent if there are none.
   */
  readonly restHistogram?: string;
  /** Number of calls that were still unanswered at the end of the measured time. */
  readonly openAtEnd: number;
  /** Longest time without an acknowledgement, in microseconds. */
  readonly longestGapMicros: number;
  readonly errors: Readonly<Record<string, number>>;
  readonly perSecond: readonly Second[];
}

/** Returns the error codes of failed calls. Omits OVERLOADED, which is expected under any sufficiently heavy load. */
export const faultsOf = ({ errors }: Recorded): string[] => Object.keys(errors).filter((code) => code !== 'OVERLOADED');

export class Recorder {
  readonly #latencies = new LatencyHistogram();
  readonly #service = new LatencyHistogram();
  readonly #thisSecond = new LatencyHistogram();
  readonly #rest = new LatencyHistogram();
  readonly #errors: Record<string, number> = {};
  readonly #perSecond: Second[] = [];
  #windows: readonly LatencyHistogram[] = [];
  readonly #startMillis: number;
  readonly #encodesSeconds: boolean;
  #lastMillis: number;
  #longestGapMillis = 0;
  #acknowledged = 0;
  #acknowledgedBefore = 0;
  #failedBefore = 0;
  #openAtEnd = 0;
  #nextSecondMillis: number;
  /** When the measured time ended. Later acknowledgements do not count as throughput. */
  #endMillis = Number.POSITIVE_INFINITY;

  /**
   * `startMillis` and all other times passed to a Recorder are milliseconds of `performance.now()`. If `encodesSeconds` is
   * false, the `histogram` of each second is empty, which saves most of a long recording's memory.
   */
  constructor(startMillis: number, encodesSeconds = true) {
    this.#encodesSeconds = encodesSeconds;
    this.#startMillis = startMillis;
    this.#lastMillis = startMillis;
    this.#nextSecondMillis = startMillis + 1000;
  }

  get acknowledged(): number {
    return this.#acknowledged;
  }

  /** The results of the last completed second. Null during the first second. */
  get lastSecond(): Second | null {
    return this.#perSecond.at(-1) ?? null;
  }

  get failed(): number {
    return sum(Object.values(this.#errors));
  }

  /**
   * Starts to collect the latencies of the calls that end from now on. The returned function closes the window and returns
   * them. Windows may overlap. A call that a fault stalls ends after the fault, so close its window after the recovery.
   */
  openWindow(): () => Latencies {
    const window = new LatencyHistogram();
    this.#windows = [...this.#windows, window];
    return () => {
      this.#windows = this.#windows.filter((other) => other !== window);
      return window.summary();
    };
  }

  acknowledge(entries: number, dueMillis: number, sentMillis: number, nowMillis: number): void {
    this.wait(dueMillis, sentMillis, nowMillis);
    if (nowMillis > this.#endMillis) return;
    this.#acknowledged += entries;
    this.#longestGapMillis = Math.max(this.#longestGapMillis, nowMillis - this.#lastMillis);
    this.#lastMillis = nowMillis;
  }

  /** Records how long a call has waited, whether or not the call succeeded. */
  wait(dueMillis: number, sentMillis: number, nowMillis: number): void {
    if (dueMillis > this.#endMillis) return;
    if (nowMillis > this.#endMillis) {
      this.#openAtEnd += 1;
      this.#latencies.record(nowMillis - dueMillis);
      this.#rest.record(nowMillis - dueMillis);
    } else {
      this.passed(nowMillis);
      this.#thisSecond.record(nowMillis - dueMillis);
    }
    for (const window of this.#windows) window.record(nowMillis - dueMillis);
    this.#service.record(nowMillis - sentMillis);
  }

  /** Records calls that were due, but could not be made before the measured time was over. */
  missed(dueMillis: number, nowMillis: number, calls: number): void {
    this.#openAtEnd += calls;
    for (const window of this.#windows) window.record(nowMillis - dueMillis, calls);
    this.#latencies.record(nowMillis - dueMillis, calls);
    this.#rest.record(nowMillis - dueMillis, calls);
  }

  /** Appends a result to `perSecond` for each second that has ended by `nowMillis`. */
  passed(nowMillis: number): void {
    while (nowMillis >= this.#nextSecondMillis) {
      this.#perSecond.push({
        acknowledged: this.#acknowledged - this.#acknowledgedBefore,
        failed: this.failed - this.#failedBefore,
        p50Micros: this.#thisSecond.percentile(50),
        p99Micros: this.#thisSecond.percentile(99),
        maxMicros: this.#thisSecond.percentile(100),
        histogram: this.#encodesSeconds
          ? (this.#perSecond.length < EXACT_SECONDS ? this.#thisSecond : this.#thisSecond.coarse()).encoded()
          : '',
      });
      this.#acknowledgedBefore = this.#acknowledged;
      this.#failedBefore = this.failed;
      this.#keepThisSecond();
      this.#nextSecondMillis += 1000;
    }
  }

  /** Ends the measured time. The waiting times of calls that are still open may be recorded later. */
  end(nowMillis: number): void {
    this.passed(nowMillis);
    if (this.#thisSecond.count > 0) this.#rest.add(this.#thisSecond);
    this.#keepThisSecond();
    this.#endMillis = nowMillis;
  }

  fail(code: string): void {
    this.#errors[code] = (this.#errors[code] ?? 0) + 1;
  }

  /** Returns the results. Before `end`, pass the current time to get the results so far. */
  finish(endMillis = this.#endMillis): Recorded {
    const seconds = (endMillis - this.#startMillis) / 1000;
    return {
      seconds,
      acknowledged: this.#acknowledged,
      throughput: this.#acknowledged / seconds,
      latencyMicros: this.#latencies.summary(),
      serviceMicros: this.#service.summary(),
      histogram: this.#latencies.encoded(),
      ...(this.#rest.count > 0 && { restHistogram: this.#rest.encoded() }),
      openAtEnd: this.#openAtEnd,
      longestGapMicros: Math.round(Math.max(this.#longestGapMillis, endMillis - this.#lastMillis) * 1000),
      errors: { ...this.#errors }, // a copy, so that calls that fail later, when their client closes, do not count
      perSecond: this.#perSecond,
    };
  }

  /** Moves the current second's latencies into the histogram of the whole load. */
  #keepThisSecond(): void {
    if (this.#thisSecond.count === 0) return;
    this.#latencies.add(this.#thisSecond);
    this.#thisSecond.reset();
  }
}
