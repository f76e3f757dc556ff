/**
 * Measures how long the leader's batches of writes spend in each stage:
 *
 * - `queue`: waiting to be put into a batch.
 * - `encode`: being encoded.
 * - `quorum`: waiting until a quorum of scribes has stored the batch.
 * - `fsync`: being written to disk by a scribe. This time is part of `quorum`, and not in addition to it.
 * - `apply`: being applied by the state machine.
 * - `reply`: being answered.
 */
import { Durations } from '../../../base/durations.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';

export const STAGES = ['queue', 'encode', 'quorum', 'fsync', 'apply', 'reply'] as const;
export type Stage = (typeof STAGES)[number];

export interface StageSummary {
  readonly count: number;
  readonly p50Micros: number;
  readonly p99Micros: number;
  readonly maxMicros: number;
}

const forEachStage = <T>(create: (stage: Stage) => T): Readonly<Record<Stage, T>> =>
  Object.fromEntries(STAGES.map((stage) => [stage, create(stage)])) as Record<Stage, T>;

type Histograms = WorkerStatus['stages'];

/** Summarises the durations that were recorded between two readings of one worker's histograms. */
export const stagesBetween = (before: Histograms, after: Histograms): Readonly<Record<Stage, StageSummary>> =>
  forEachStage((stage) => {
    // The keys are integers, so `Object.entries` returns them in ascending order.
    const added = Object.entries(after[stage] ?? {})
      .map(([micros, count]) => ({ micros: Number(micros), count: count - (before[stage]?.[Number(micros)] ?? 0) }))
      .filter(({ count }) => count > 0);
    const count = added.reduce((sum, bucket) => sum + bucket.count, 0);
    const percentile = (share: number): number => {
      let left = count * share;
      for (const bucket of added) {
        left -= bucket.count;
        if (left <= 0) return bucket.micros;
      }
      return 0;
    };
    return { count, p50Micros: percentile(0.5), p99Micros: percentile(0.99), maxMicros: percentile(1) };
  });

export class Stages {
  readonly durations = forEachStage(() => new Durations());

  record(stage: Stage, micros: number): void {
    this.durations[stage].record(micros);
  }

  reset(): void {
    for (const stage of STAGES) this.durations[stage].reset();
  }

  histograms(): Histograms {
    return forEachStage((stage) => this.durations[stage].histogram());
  }

  summary(): Readonly<Record<Stage, StageSummary>> {
    return forEachStage((stage) => {
      const durations = this.durations[stage];
      const { count, maxMicros } = durations;
      return { count, p50Micros: durations.percentile(50), p99Micros: durations.percentile(99), maxMicros };
    });
  }
}
