/**
 * Records what the clients of a stress run experience over time: the number and latency of calls, and the gaps in which
 * no write is acknowledged. Also records when each fault began and ended. Gaps are measured in each shard, because the
 * writes of the other shards would hide the outage of one.
 */
import { type Recorded, Recorder } from '../load/recorder.ts';
import type { Call } from './clients.ts';

export interface FaultRecord {
  readonly name: string;
  /** What was done, in words. */
  readonly description: string;
  /** Seconds since the run began. */
  readonly startSeconds: number;
  readonly endSeconds: number;
  /** When the cluster had recovered: all servers had caught up, and the workloads made progress again. */
  readonly recoveredSeconds: number;
  /** The longest time without an acknowledged write in some shard, from the start of the fault to the recovery. */
  readonly longestGapMillis: number;
}

export interface CallCounts {
  acknowledgedWrites: number;
  answeredReads: number;
  /** Calls that failed with an unknown outcome. */
  unknown: number;
  /** Calls that failed and are guaranteed to have had no effect. */
  notExecuted: number;
}

/** If no write is acknowledged for longer than this, the gap counts as an outage. */
const OUTAGE_MILLIS = 250;

export class Timeline {
  readonly calls: CallCounts = { acknowledgedWrites: 0, answeredReads: 0, unknown: 0, notExecuted: 0 };
  readonly faults: FaultRecord[] = [];
  /** Each outage, from the last acknowledged write to the next, in seconds since the run began. None overlap. */
  readonly gaps: { readonly from: number; readonly to: number }[] = [];
  /** The shards in which a call has failed with HALTED, and no write has been acknowledged since. */
  readonly haltedShards = new Set<number>();
  readonly #startMillis = performance.now();
  readonly #recorder = new Recorder(this.#startMillis);
  /** When each shard last acknowledged a write. */
  readonly #lastWriteMillis = new Map<number, number>();
  #lastCallMillis: number | undefined;
  #longestGapMillis = 0;
  readonly #onInjecting: (name: string) => void;

  /** `onInjecting` is called with the name of each fault, when that fault begins. */
  constructor(onInjecting: (name: string) => void = () => {}) {
    this.#onInjecting = onInjecting;
  }

  get seconds(): number {
    return (performance.now() - this.#startMillis) / 1000;
  }

  /** Records a call that has ended. */
  readonly observe = ({ isWrite, startMillis, endMillis, outcome }: Call, shard = 0): void => {
    this.#lastCallMillis = endMillis;
    const lastWriteMillis = this.#lastWriteMillis.get(shard);
    if (isWrite && lastWriteMillis !== undefined) this.#noteGap(lastWriteMillis, endMillis);
    if (outcome.kind !== 'answered') {
      this.calls[outcome.kind === 'unknown' ? 'unknown' : 'notExecuted'] += 1;
      if (outcome.kind === 'unknown') this.#recorder.wait(startMillis, startMillis, endMillis);
      this.#recorder.fail(outcome.why);
      if (outcome.why === 'HALTED') this.haltedShards.add(shard);
      return;
    }
    this.#recorder.acknowledge(1, startMillis, startMillis, endMillis);
    this.calls[isWrite ? 'acknowledgedWrites' : 'answeredReads'] += 1;
    if (!isWrite) return;
    this.haltedShards.delete(shard);
    this.#longestGapMillis = Math.max(this.#longestGapMillis, endMillis - (lastWriteMillis ?? this.#startMillis));
    this.#lastWriteMillis.set(shard, endMillis);
  };

  /** Runs `inject` and then `recovery`, and records them as one fault. `inject` resolves to the fault's description. */
  async during(name: string, inject: () => Promise<string>, recovery: () => Promise<void>): Promise<FaultRecord> {
    const startSeconds = this.seconds;
    this.#longestGapMillis = 0;
    this.#onInjecting(name);
    const description = await inject();
    const endSeconds = this.seconds;
    await recovery();
    const times = { startSeconds, endSeconds, recoveredSeconds: this.seconds };
    const fault = { name, description, ...times, longestGapMillis: this.#longestGapMillis };
    this.faults.push(fault);
    return fault;
  }

  /**
   * Watches a period of a stress run that injects no faults. Records the period's longest outage as a fault named
   * `outage`. Returns that record, or null if there was no outage.
   * @param time - Returns a promise that resolves when the period ends.
   */
  async watch(time: () => Promise<void>): Promise<FaultRecord | null> {
    const since = (Math.max(this.#startMillis, ...this.#lastWriteMillis.values()) - this.#startMillis) / 1000;
    await time();
    const [gap] = this.gaps
      .filter(({ from }) => from >= since)
      .sort((one, other) => other.to - other.from - (one.to - one.from));
    if (gap === undefined) return null;
    const times = { startSeconds: gap.from, endSeconds: gap.to, recoveredSeconds: gap.to };
    const longestGapMillis = 1000 * (gap.to - gap.from);
    const outage = { name: 'outage', description: 'no write was acknowledged', ...times, longestGapMillis };
    this.faults.push(outage);
    return outage;
  }

  finish(): Recorded {
    // End the recording at the last recorded call. The time of the checks after that call would look like an outage.
    this.#recorder.end(this.#lastCallMillis ?? performance.now());
    return this.#recorder.finish();
  }

  /**
   * Adds an outage to `gaps`, or extends the current one, if no write was acknowledged for too long. Failed writes call
   * this method too, so that an outage that never ends is still recorded.
   */
  #noteGap(lastWriteMillis: number, endMillis: number): void {
    if (endMillis - lastWriteMillis <= OUTAGE_MILLIS) return;
    let from = (lastWriteMillis - this.#startMillis) / 1000;
    while (this.gaps.length > 0 && this.gaps.at(-1)!.to > from) from = Math.min(from, this.gaps.pop()!.from);
    this.gaps.push({ from, to: (endMillis - this.#startMillis) / 1000 });
  }
}
