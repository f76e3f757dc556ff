/**
 * Finds the highest rate of an open load that keeps a p99. A snapshot or a neighbour can fail trials at any rate, for seconds
 * in a row, but none passes above the capacity. So short trials only tell where to begin, a miss is tried again, and the answer
 * is the highest of several long ones that has held.
 */

import type { Hardware } from '../../load/hardware.ts';
import { type Answer, MIN_RANGE_SECONDS } from '../answer.ts';
import { type Limit, limit, whyMissed } from '../limit.ts';
import { type BenchReport, isKeptUp } from '../report.ts';

export interface Search {
  readonly p99Micros: number;
  readonly hardware: Hardware;
  /** A heavy closed load of the same calls. */
  readonly closed: BenchReport;
  /** No lower rate is tried. */
  readonly lowestRate: number;
  /** Measures a rate for so many times the length of a trial. */
  measure(rate: number, length: number): Promise<BenchReport>;
}

/** Rates are 6 % apart, and the same in every run. Twelve levels double the rate. */
const LEVELS_PER_DECADE = 40;
const DOUBLE = 12;
const rateAt = (level: number): number => Number((10 ** (level / LEVELS_PER_DECADE)).toPrecision(3));
const levelOf = (rate: number): number => Math.round(LEVELS_PER_DECADE * Math.log10(rate));

const STRIDE = 4;
/** Beyond the maximum, the search goes on only while it has no rate, or no miss above it. */
const CONFIRMATIONS = { min: 6, max: 12 };
const CONFIRMATION_LENGTH = 4;
/** Only misses up to so many times the highest rate tell its limit and its range. Far above, something else may give way. */
const NEAR = 2.1;

type Trial = { readonly level: number; readonly isKept: boolean; readonly step: BenchReport };

/** With a long p99 to keep, a short trial ends before its queue has grown so far. So the throughput must keep up too. */
const keeps = (step: BenchReport, micros: number, percentile: 'p50' | 'p99' = 'p99'): boolean =>
  step.result.latencyMicros[percentile] <= micros && isKeptUp(step);

/**
 * Where another search may end. One pause decides a p99, so a narrow pass or a miss in the tail may go the other way next time.
 * What repeats is a pass with half of the headroom left, and an overload, in which even the median misses.
 */
function rangeOfTrials(trials: readonly Trial[], floor: number, p99Micros: number): [low: number, high: number] {
  const levels = (where: (trial: Trial) => boolean): number[] => trials.filter(where).map(({ level }) => level);
  const unloaded = Math.min(p99Micros, ...trials.flatMap((it) => (it.isKept ? it.step.result.latencyMicros.p99 : [])));
  const safe = Math.max(...levels(({ step }) => keeps(step, (unloaded + p99Micros) / 2)));
  const carried = Math.max(floor, ...levels(({ step }) => keeps(step, p99Micros, 'p50')));
  return [rateAt(Math.min(safe, floor - 1)), rateAt(Math.min(carried + STRIDE, ...levels((it) => it.level > carried)))];
}

/** The limit that most of these loads have. */
export function commonLimit(limits: readonly Limit[]): Limit {
  const alike = ({ kind }: Limit): number => limits.filter((other) => other.kind === kind).length;
  const named = limits.filter(({ kind }) => kind !== 'unknown');
  const common = named.find((it) => alike(it) > named.length / 2 && alike(it) >= limits.length / 3);
  return common ?? limits.find(({ kind }) => kind === 'unknown') ?? limit('unknown', 'the loads do not agree on one');
}

/** The value is 0 if no rate keeps the p99. */
export async function highestRate(search: Search): Promise<Omit<Answer, 'name'>> {
  const { p99Micros, hardware, closed } = search;
  const { throughput: closedRate, latencyMicros } = closed.result;
  const lowest = levelOf(search.lowestRate);
  const trials: Trial[] = [];
  const isKeptAt = async (level: number, length: number): Promise<boolean> => {
    const step = await search.measure(rateAt(level), length);
    trials.push({ level, isKept: keeps(step, p99Micros), step });
    return trials.at(-1)!.isKept;
  };
  const highestOf = (some: Trial[]) => some.filter((it) => it.isKept).sort((one, other) => other.level - one.level)[0];
  const holds = async (level: number) => (await isKeptAt(level, 0.5)) || (await isKeptAt(level, 0.5));
  const first = Math.max(lowest, levelOf(closedRate / 16));
  for (let at = first; (await holds(at)) || rateAt(at) < closedRate / 3; ) at += DOUBLE;
  for (let at = first - DOUBLE; at >= lowest && highestOf(trials) === undefined; at -= DOUBLE) await holds(at);
  let level = Math.max(
    highestOf(trials)?.level ?? lowest,
    latencyMicros.p99 <= p99Micros ? levelOf(closedRate) - STRIDE : lowest,
  );
  const confirmations: Trial[] = [];
  const isBracketed = (): boolean => {
    const best = highestOf(confirmations);
    if (best === undefined) return false;
    const isAbove = (it: Trial): boolean => !it.isKept && it.level >= best.level;
    if (confirmations.length >= CONFIRMATIONS.max) return confirmations.some(isAbove);
    // Misses before the best trial do not count: the stall that caused them may be over.
    return confirmations
      .slice(confirmations.indexOf(best))
      .some((it) => isAbove(it) && it.level <= best.level + STRIDE);
  };
  for (let stride = STRIDE; confirmations.length < CONFIRMATIONS.min || !isBracketed(); ) {
    const isKept = await isKeptAt(level, CONFIRMATION_LENGTH);
    confirmations.push(trials.at(-1)!);
    if (!isKept && level === lowest) break;
    if (confirmations.length > 1) stride = isKept === confirmations.at(-2)!.isKept ? stride + 1 : Math.ceil(stride / 2);
    level = Math.max(lowest, level + (isKept ? stride : -stride));
  }
  const { level: found, isKept, step } = highestOf(confirmations) ?? confirmations.at(-1)!;
  const ceiling = highestOf(trials)?.level ?? lowest;
  const floor = Math.min(found, ...confirmations.flatMap((it) => (it.isKept ? [] : it.level)));
  const near = trials.filter((it) => rateAt(it.level) <= NEAR * rateAt(ceiling));
  const misses = near.filter((it) => !it.isKept && it.level >= floor);
  const [low, high] = rangeOfTrials(near, floor, p99Micros);
  return {
    unit: 'writes/s',
    value: isKept ? rateAt(found) : 0,
    // Shorter trials agree with each other while the servers' code is still being compiled, and not with the next run.
    range: step.result.seconds < MIN_RANGE_SECONDS ? null : [isKept ? low : 0, high],
    time: step.time,
    limit: commonLimit(misses.map((it) => whyMissed(it.step, closed, hardware, p99Micros))),
  };
}
