/** Measures how long each batch of writes spends in each stage. Measuring is cheap enough to be always on. */
import { Durations } from '../../base/durations.ts';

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

export class Stages {
  readonly durations = forEachStage(() => new Durations());

  record(stage: Stage, micros: number): void {
    this.durations[stage].record(micros);
  }

  reset(): void {
    for (const stage of STAGES) this.durations[stage].reset();
  }

  summary(): Readonly<Record<Stage, StageSummary>> {
    return forEachStage((stage) => {
      const durations = this.durations[stage];
      const { count, maxMicros } = durations;
      return { count, p50Micros: durations.percentile(50), p99Micros: durations.percentile(99), maxMicros };
    });
  }
}
