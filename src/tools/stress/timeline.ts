/**
 * Records what the clients of a stress run experience over time: the number and latency of calls, and the gaps in which
 * no write is acknowledged. Also defines what is recorded of a fault. Gaps are measured in each shard, because the
 * writes of the other shards would hide the outage of one.
 */
import type { Latencies } from '../load/latencies.ts';
import { type Recorded, Recorder } from '../load/recorder.ts';
import type { Call } from './clients.ts';

/** What the servers reported after a fault. All times are seconds since the run began. */
export interface Observed {
  /** Whether an election began in some shard. */
  readonly hasNewTerm: boolean;
  /** The changes of the leader that some server remembers, oldest first. */
  readonly leaders: readonly { readonly seconds: number; readonly text: string }[];
  /** When each server last started. Null for a server that ran all the time. */
  readonly workerStarts: readonly (number | null)[];
  readonly scribeStarts: readonly (number | null)[];
  readonly electionTimeoutMillis: number;
  /** The size of the log since the newest snapshot, and of that snapshot. Each is the largest of all shards. */
  readonly logBytes: number;
  readonly snapshotBytes: number;
}

/** The time from the end of a fault until something was back or, if `isBack` is false, until the run stopped waiting. */
export interface Recovery {
  readonly seconds: number;
  readonly isBack: boolean;
}

/** What the clients experienced in one phase. */
interface Cost {
  /** The longest time without an acknowledged write in some shard. */
  readonly longestGapMillis: number;
  /** When that gap ended, in seconds since the run began. */
  readonly gapEndSeconds: number;
  readonly latencyMicros: Latencies;
}

export interface FaultRecord extends Cost {
  readonly name: string;
  /** What was done, in words. */
  readonly description: string;
  /** Seconds since the run began. */
  readonly startSeconds: number;
  readonly endSeconds: number;
  /** When the cluster had recovered: all servers had caught up, and the workloads made progress again. */
  readonly recoveredSeconds: number;
  /** Both are absent for an outage that the run did not cause. */
  readonly rateBack?: Recovery;
  readonly copiesBack?: Recovery;
  readonly observed: Observed;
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
export const OUTAGE_MILLIS = 250;

/** The rate is back once it has this share of the usual rate for this long. */
const BACK = { share: 0.8, seconds: 0.5 };

/** Finds the moment from which calls were acknowledged at their usual rate again. */
export class RateWatch {
  /** Null until the rate is back. */
  backSeconds: number | null = null;
  readonly #usualRate: number;
  readonly #samples: { readonly seconds: number; readonly acknowledged: number }[] = [];

  constructor(usualRate: number) {
    this.#usualRate = usualRate;
  }

  /** `acknowledged` is a running count. */
  sample(seconds: number, acknowledged: number): void {
    const samples = this.#samples;
    if (this.backSeconds === null) samples.push({ seconds, acknowledged });
    while (this.backSeconds === null && seconds - samples[0]!.seconds >= BACK.seconds) {
      const first = samples.shift()!;
      const rate = (acknowledged - first.acknowledged) / (seconds - first.seconds);
      // A backlog is acknowledged in a burst, which must not make up for the silence before it.
      if (samples[0]!.acknowledged > first.acknowledged && rate >= BACK.share * this.#usualRate)
        this.backSeconds = first.seconds;
    }
  }
}

export class Timeline {
  /** The calls of all workloads but the record load. */
  readonly calls: CallCounts = { acknowledgedWrites: 0, answeredReads: 0, unknown: 0, notExecuted: 0 };
  /** The size of all acknowledged records. Null in a run without the record load. */
  recordBytes: number | null;
  /** The parts of the run's time and of `recordBytes` during which a fault was in force. Recoveries are not among them. */
  readonly underFaults = { seconds: 0, recordBytes: 0 };
  /** Each outage, from the last acknowledged write to the next, in seconds since the run began. None overlap. */
  readonly gaps: { readonly from: number; readonly to: number }[] = [];
  /** The shards in which a call has failed with HALTED, and no write has been acknowledged since. */
  readonly haltedShards = new Set<number>();
  readonly #startMillis = performance.now();
  readonly #recorder = new Recorder(this.#startMillis, false);
  /** When each shard last acknowledged a write. */
  readonly #lastWriteMillis = new Map<number, number>();
  #lastCallMillis: number | undefined;
  #longestGapMillis = 0;
  #gapEndMillis = this.#startMillis;

  /** With `hasRecords`, rates and latencies are those of the record load alone, so that they compare with `bench`. */
  constructor(hasRecords = false) {
    this.recordBytes = hasRecords ? 0 : null;
  }

  /** The number of acknowledged records or, without the record load, of answered calls. */
  get acknowledged(): number {
    return this.#recorder.acknowledged;
  }

  get seconds(): number {
    return (performance.now() - this.#startMillis) / 1000;
  }

  /** Records a call that has ended. */
  readonly observe = (call: Call, shard = 0): void => {
    const { isWrite, endMillis, outcome, records } = call;
    if (records !== undefined || this.recordBytes === null) this.#record(call);
    if (records === undefined) this.#count(call);
    const lastWriteMillis = this.#lastWriteMillis.get(shard);
    if (isWrite && lastWriteMillis !== undefined) this.#noteGap(lastWriteMillis, endMillis);
    if (outcome.kind !== 'answered' && outcome.why === 'HALTED') this.haltedShards.add(shard);
    if (outcome.kind !== 'answered' || !isWrite) return;
    this.haltedShards.delete(shard);
    const gapMillis = endMillis - (lastWriteMillis ?? this.#startMillis);
    if (gapMillis > this.#longestGapMillis) {
      this.#longestGapMillis = gapMillis;
      this.#gapEndMillis = endMillis;
    }
    this.#lastWriteMillis.set(shard, Math.max(endMillis, lastWriteMillis ?? 0));
  };

  /** Runs `fault`, and adds its time and the records that were acknowledged meanwhile to `underFaults`. */
  async underFault<T>(fault: () => Promise<T>): Promise<T> {
    const { seconds, recordBytes } = this;
    try {
      return await fault();
    } finally {
      this.underFaults.seconds += this.seconds - seconds;
      this.underFaults.recordBytes += (this.recordBytes ?? 0) - (recordBytes ?? 0);
    }
  }

  /** Begins a phase. The returned function ends it. Its gap is the longest that ended since the previous phase. */
  openPhase(): () => Cost {
    const closeWindow = this.#recorder.openWindow();
    return () => {
      const longestGapMillis = this.#longestGapMillis;
      this.forgetGap();
      const gapEndSeconds = (this.#gapEndMillis - this.#startMillis) / 1000;
      return { longestGapMillis, gapEndSeconds, latencyMicros: closeWindow() };
    };
  }

  /** Keeps the gaps that have ended by now from counting for the next phase. */
  forgetGap(): void {
    this.#longestGapMillis = 0;
  }

  /** Returns the recording. It ends at the last call, because the time of the final checks would look like an outage. */
  recorded(isFinished: boolean): Recorded {
    const endMillis = this.#lastCallMillis ?? performance.now();
    if (isFinished) this.#recorder.end(endMillis);
    return this.#recorder.finish(endMillis);
  }

  #count({ isWrite, outcome }: Call): void {
    if (outcome.kind === 'answered') this.calls[isWrite ? 'acknowledgedWrites' : 'answeredReads'] += 1;
    else this.calls[outcome.kind === 'unknown' ? 'unknown' : 'notExecuted'] += 1;
  }

  #record({ startMillis, endMillis, outcome, records = 1, bytes = 0 }: Call): void {
    this.#lastCallMillis = endMillis;
    if (outcome.kind === 'answered') {
      this.#recorder.acknowledge(records, startMillis, startMillis, endMillis);
      if (this.recordBytes !== null) this.recordBytes += bytes;
      return;
    }
    if (outcome.kind === 'unknown') this.#recorder.wait(startMillis, startMillis, endMillis);
    else this.#recorder.passed(endMillis);
    this.#recorder.fail(outcome.why);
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
