/**
 * Measures, for `bench`, how long a write takes to reach a program that follows the log. The measured time starts when
 * a call is due to be made, and ends when the reader has received the call's last entry. All loads of a benchmark run
 * share one reader, because a new reader would first have to catch up with the whole log.
 */
import { EventEmitter, once } from 'node:events';
import { isScriptoriumError } from '../../base/errors.ts';
import { type Latencies, LatencyHistogram } from '../load/latencies.ts';
import type { Target } from '../load/load.ts';
import type { Calls, Follow } from '../load/subject.ts';
import { sequenceOf } from '../load/values.ts';

export interface ReaderStats {
  readonly latencyMicros: Latencies;
  /**
   * The number of calls that had not reached the reader when `finish` stopped waiting. Their latencies are recorded as
   * if they had arrived at that moment.
   */
  readonly unseen: number;
  /** The code of the error that stopped the reader, or null. */
  readonly error: string | null;
}

/** How long to wait at the end of a load for the reader to catch up. */
const TIMEOUT_MILLIS = 15_000;

export class Reader {
  readonly #ending = new AbortController();
  readonly #events = new EventEmitter();
  readonly #reading: Promise<void>;
  /** The due time of each call that the reader has not yet seen, keyed by the sequence number of its last entry. */
  readonly #due = new Map<number, number>();
  readonly #latencies = new LatencyHistogram();
  #blockSize = 0;
  #startMillis = Number.POSITIVE_INFINITY;
  #error: string | null = null;

  constructor(follow: Follow) {
    this.#reading = this.#read(follow);
  }

  /** Wraps `target`, so that each of its calls is registered with this reader. */
  watch<Answer>(target: Target<Answer>, { batch, blockSize }: Pick<Calls, 'batch' | 'blockSize'>): Target<Answer> {
    this.#blockSize = blockSize;
    return {
      caller: () => {
        const call = target.caller();
        return (first, dueMillis) => {
          const last = first + batch - 1;
          this.#due.set(last, dueMillis);
          const answer = call(first, dueMillis);
          answer.catch(() => this.#due.delete(last)); // a failed call may never appear in the log
          return answer;
        };
      },
      acknowledged: (answer, first) => target.acknowledged(answer, first),
    };
  }

  /** Ends the warm-up. Only calls that are due at or after `millis`, a time of `performance.now()`, are measured. */
  start(millis: number): void {
    this.#startMillis = millis;
  }

  /** Call after each load. Waits for the reader to catch up, returns its statistics, and resets them. */
  async finish(signal: AbortSignal): Promise<ReaderStats> {
    const timeout = new AbortController();
    const timer = setTimeout(() => timeout.abort(), TIMEOUT_MILLIS);
    if (this.#due.size > 0 && this.#error === null)
      await once(this.#events, 'idle', { signal: AbortSignal.any([signal, timeout.signal]) }).catch(() => {});
    clearTimeout(timer);
    const unseen = this.#due.size;
    for (const last of this.#due.keys()) this.#record(last);
    const stats = { latencyMicros: this.#latencies.summary(), unseen, error: this.#error };
    // If some calls never reached the reader, stop reading permanently. The next load reuses the sequence numbers, so
    // a late entry of this load would be mistaken for an entry of the next one.
    if (unseen > 0) this.#error ??= 'DEADLINE_EXCEEDED';
    this.#latencies.reset();
    this.#startMillis = Number.POSITIVE_INFINITY;
    return stats;
  }

  async close(): Promise<void> {
    this.#ending.abort();
    await this.#reading;
  }

  async #read(follow: Follow): Promise<void> {
    try {
      for await (const entry of follow(this.#ending.signal)) {
        if (this.#error !== null) return;
        this.#record(sequenceOf(entry, this.#blockSize));
        if (this.#due.size === 0) this.#events.emit('idle');
      }
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      this.#error = error.code;
      this.#events.emit('idle');
    }
  }

  #record(sequence: number): void {
    const due = this.#due.get(sequence);
    if (due === undefined) return;
    this.#due.delete(sequence);
    if (due >= this.#startMillis) this.#latencies.record(performance.now() - due);
  }
}
