/**
 * Measures how long a write takes to reach a program that follows the log: from when the call was due until the reader has
 * its last entry. One reader follows all loads of a run, because a new one would first have to read the log so far.
 */
import { EventEmitter, once } from 'node:events';
import { isScriptoriumError } from '../../base/errors.ts';
import { type Latencies, LatencyHistogram } from '../load/latencies.ts';
import type { Target } from '../load/load.ts';
import type { Calls, Follow } from '../load/subject.ts';
import { sequenceOf } from '../load/workload.ts';

export interface ReaderStats {
  readonly latencyMicros: Latencies;
  /** Calls whose entries did not reach the reader. They count with all the time that it has waited for them. */
  readonly unseen: number;
  /** The code of the error that has ended the reader; null if there was none. */
  readonly error: string | null;
}

/** How long a reader may be behind at the end of a load. */
const TIMEOUT_MILLIS = 15_000;

export class Reader {
  readonly #ending = new AbortController();
  readonly #events = new EventEmitter();
  readonly #reading: Promise<void>;
  /** When each call was due that the reader has not seen, by the sequence number of its last entry. */
  readonly #due = new Map<number, number>();
  readonly #latencies = new LatencyHistogram();
  #valueBytes = 0;
  #startMillis = Number.POSITIVE_INFINITY;
  #error: string | null = null;

  constructor(follow: Follow) {
    this.#reading = this.#read(follow);
  }

  /** Returns a target that makes the calls of `target`, and tells this reader of them. */
  watch<Answer>(target: Target<Answer>, { batch, valueBytes }: Pick<Calls, 'batch' | 'valueBytes'>): Target<Answer> {
    this.#valueBytes = valueBytes;
    return {
      caller: () => {
        const call = target.caller();
        return (first, dueMillis) => {
          const last = first + batch - 1;
          this.#due.set(last, dueMillis);
          const answer = call(first, dueMillis);
          answer.catch(() => this.#due.delete(last)); // it may never be in the log
          return answer;
        };
      },
      acknowledged: (answer, first) => target.acknowledged(answer, first),
    };
  }

  /** Ends the warm-up: calls count that are due from this time of `performance.now()` on. */
  start(millis: number): void {
    this.#startMillis = millis;
  }

  /** Waits until the reader has all calls of a load that is over. */
  async finish(signal: AbortSignal): Promise<ReaderStats> {
    const timeout = new AbortController();
    const timer = setTimeout(() => timeout.abort(), TIMEOUT_MILLIS);
    if (this.#due.size > 0 && this.#error === null)
      await once(this.#events, 'idle', { signal: AbortSignal.any([signal, timeout.signal]) }).catch(() => {});
    clearTimeout(timer);
    const unseen = this.#due.size;
    for (const last of this.#due.keys()) this.#record(last);
    const stats = { latencyMicros: this.#latencies.summary(), unseen, error: this.#error };
    if (unseen > 0) this.#error ??= 'DEADLINE_EXCEEDED'; // late entries would pass for those of the next load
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
        this.#record(sequenceOf(entry, this.#valueBytes));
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
