/** Compares two reports of `scriptorium bench`: how much each figure has changed, and whether that is more than chance. */
import type { BenchReport } from './report.ts';
import { type Change, changesBetween, type Figures, Series } from './resampling.ts';
import { type BenchRun, RUN_SCHEMA } from './run.ts';

export type Verdict = 'faster' | 'slower' | 'no difference shown';

export interface Comparison {
  readonly before: BenchReport;
  readonly after: BenchReport;
  readonly changes: Readonly<Record<keyof Figures, Change>>;
}

/** With fewer seconds, nothing tells chance from change. */
export const MIN_SECONDS = 5;

export function verdictOf(figure: keyof Figures, { low, high }: Change): Verdict {
  if (low <= 1 && high >= 1) return 'no difference shown';
  return low > 1 === (figure === 'throughput') ? 'faster' : 'slower';
}

const isRecord = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null;

const isStep = (step: unknown): boolean =>
  isRecord(step) &&
  isRecord(step.load) &&
  isRecord(step.environment) &&
  isRecord(step.result) &&
  Array.isArray(step.result.perSecond) &&
  step.result.perSecond.every(
    (second) =>
      isRecord(second) &&
      typeof second.acknowledged === 'number' &&
      typeof second.p99Micros === 'number' &&
      typeof second.histogram === 'string',
  );

/** Returns null if the text is not a report of this version. */
export function parseRun(text: string): BenchRun | null {
  try {
    const run: unknown = JSON.parse(text);
    const isRun = isRecord(run) && run.schema === RUN_SCHEMA && Array.isArray(run.steps) && run.steps.every(isStep);
    return isRun ? (run as unknown as BenchRun) : null;
  } catch {
    return null;
  }
}

/** What must be equal for two loads to be comparable. The mode may differ: that can be what is compared. */
const kindOf = ({ load }: BenchReport): string =>
  JSON.stringify([load.workload, load.outstanding, load.rate, load.batch, load.valueBytes, load.entropy]);

/** Compares the loads that both runs have, if they are long enough. Throws if a histogram cannot be read. */
export function compareRuns(before: BenchRun, after: BenchRun): Comparison[] {
  const isLong = ({ result }: BenchReport): boolean => result.perSecond.length >= MIN_SECONDS;
  return before.steps.filter(isLong).flatMap((old) => {
    const now = after.steps.find((step) => isLong(step) && kindOf(step) === kindOf(old));
    if (now === undefined) return [];
    const changes = changesBetween(new Series(old.result.perSecond), new Series(now.result.perSecond));
    return [{ before: old, after: now, changes }];
  });
}

/** A change that must not happen, such as `p99>+10%`. */
export interface Condition {
  readonly figure: keyof Figures;
  readonly direction: '>' | '<';
  /** `after` / `before`. */
  readonly ratio: number;
}

const CONDITION = /^(throughput|p50|p90|p99|p999)([<>])([+-]\d{1,4}(?:\.\d+)?)%$/;

/** Returns null if the text is no condition. */
export function parseCondition(text: string): Condition | null {
  const [, figure, direction, percent] = CONDITION.exec(text) ?? [];
  if (figure === undefined) return null;
  return {
    figure: figure as keyof Figures,
    direction: direction as Condition['direction'],
    ratio: 1 + Number(percent) / 100,
  };
}

/** A condition holds if the figure is beyond its bound, and the change is more than chance. */
export function holds({ figure, direction, ratio }: Condition, { changes }: Comparison): boolean {
  const change = changes[figure];
  const isBeyond = direction === '>' ? change.ratio > ratio : change.ratio < ratio;
  return isBeyond && verdictOf(figure, change) !== 'no difference shown';
}
