/**
 * Searches for the highest fixed rate of writes at which the p99 latency meets a goal. A trial runs one rate, and
 * either passes or misses the goal.
 *
 * A pass is reliable: no trial passes above the system's capacity. A miss is not: a snapshot or a noisy neighbour can
 * make trials miss at any rate, for several seconds in a row. One such miss would mislead a binary search, so this
 * search has two phases instead:
 * 1. Short trials find a starting point. A rate that misses is tried a second time.
 * 2. Longer trials, called confirmations, raise the rate after a pass and lower it after a miss.
 *
 * The result is the highest rate at which a confirmation passed.
 */

import type { Hardware } from '../../load/hardware.ts';
import { type Answer, MIN_RANGE_SECONDS } from '../answer.ts';
import { type Limit, limit, whyMissed } from '../limit.ts';
import { type BenchReport, isKeptUp } from '../report.ts';

export interface Search {
  readonly p99Micros: number;
  readonly hardware: Hardware;
  /** The result of a heavy closed-loop load with the same calls as the trials. Its throughput estimates capacity. */
  readonly closed: BenchReport;
  /** The lowest rate to try, in writes per second. */
  readonly lowestRate: number;
  /** Runs one trial at `rate` writes per second. `length` is its duration, as a multiple of the base duration. */
  measure(rate: number, length: number): Promise<BenchReport>;
}

/**
 * The search tries only rates on a fixed logarithmic scale, so that all runs try the same rates. A position on that
 * scale is called a level. Neighbouring levels are 6 % apart.
 */
const LEVELS_PER_DECADE = 40;
/** The number of levels that doubles the rate. */
const DOUBLE = 12;
const rateAt = (level: number): number => Number((10 ** (level / LEVELS_PER_DECADE)).toPrecision(3));
const levelOf = (rate: number): number => Math.round(LEVELS_PER_DECADE * Math.log10(rate));

/** The distance between the first two confirmations, in levels. */
const STRIDE = 4;
/**
 * The search runs at least `min` confirmations, unless a confirmation misses at the lowest rate. After `max`
 * confirmations, the search uses a looser rule for when to stop (see `isBracketed`).
 */
const CONFIRMATIONS = { min: 6, max: 12 };
/** The duration of a confirmation, as a multiple of the base duration. */
const CONFIRMATION_LENGTH = 4;
/**
 * Only trials up to this multiple of the highest passing rate are used to find the bottleneck and the result's range.
 * At far higher rates, a different resource may be the bottleneck.
 */
const NEAR = 2.1;

/** `isKept` is true if the trial passed. */
type Trial = { readonly level: number; readonly isKept: boolean; readonly step: BenchReport };

/**
 * Returns whether a trial met the latency goal and also sustained its rate. The latency alone is not enough: a short,
 * overloaded trial can end before its queue has grown long enough to miss a generous goal.
 */
const keeps = (step: BenchReport, micros: number, percentile: 'p50' | 'p99' = 'p99'): boolean =>
  step.result.latencyMicros[percentile] <= micros && isKeptUp(step);

/**
 * Returns the range of rates in which a repeated search would probably end.
 *
 * The lower bound is the highest rate that passed with a margin, because a narrow pass may be luck. To count, a trial's
 * p99 must be at most halfway from the best p99 to the goal. With a best p99 of 2 ms and a goal of 10 ms, that means at
 * most 6 ms.
 *
 * The upper bound lies just above the highest rate at which the median latency met the goal. Beyond that rate the
 * system is overloaded.
 *
 * @param floor A level that the range must contain.
 */
function rangeOfTrials(trials: readonly Trial[], floor: number, p99Micros: number): [low: number, high: number] {
  const levels = (where: (trial: Trial) => boolean): number[] => trials.filter(where).map(({ level }) => level);
  const unloaded = Math.min(p99Micros, ...trials.flatMap((it) => (it.isKept ? it.step.result.latencyMicros.p99 : [])));
  const safe = Math.max(...levels(({ step }) => keeps(step, (unloaded + p99Micros) / 2)));
  const carried = Math.max(floor, ...levels(({ step }) => keeps(step, p99Micros, 'p50')));
  return [rateAt(Math.min(safe, floor - 1)), rateAt(Math.min(carried + STRIDE, ...levels((it) => it.level > carried)))];
}

/**
 * Returns the bottleneck on which `limits` agree, or else a limit of the kind `unknown`. To count as agreed, one kind
 * must make up at least a third of all `limits`, and more than half of those that are not `unknown`.
 */
export function commonLimit(limits: readonly Limit[]): Limit {
  const alike = ({ kind }: Limit): number => limits.filter((other) => other.kind === kind).length;
  const named = limits.filter(({ kind }) => kind !== 'unknown');
  const common = named.find((it) => alike(it) > named.length / 2 && alike(it) >= limits.length / 3);
  return (
    common ?? limits.find(({ kind }) => kind === 'unknown') ?? limit('unknown', 'the loads point at different limits')
  );
}

/** Runs the search. The result's `value` is 0 if no rate meets the goal. */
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
  const highestOf = (some: Trial[]) =>
    some.filter((it) => it.isKept).sort((left, right) => right.level - left.level)[0];
  const holds = async (level: number) => (await isKeptAt(level, 0.5)) || (await isKeptAt(level, 0.5));
  // Phase 1: find a starting point with short trials.
  // - Double the rate until it misses twice and is at least a third of the closed-loop throughput.
  // - If no trial has passed, go back to the first rate and halve it until a trial passes.
  const first = Math.max(lowest, levelOf(closedRate / 16));
  for (let at = first; (await holds(at)) || rateAt(at) < closedRate / 3; ) at += DOUBLE;
  for (let at = first - DOUBLE; at >= lowest && highestOf(trials) === undefined; at -= DOUBLE) await holds(at);
  let level = Math.max(
    highestOf(trials)?.level ?? lowest,
    latencyMicros.p99 <= p99Micros ? levelOf(closedRate) - STRIDE : lowest,
  );
  // Phase 2: confirm with long trials, until the best pass has a miss close above it.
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
    // Report no range if the trials were very short. Such trials run while the JIT compiler is still warming up. They
    // agree with each other, but another run would not reproduce them.
    range: step.result.seconds < MIN_RANGE_SECONDS ? null : [isKept ? low : 0, high],
    time: step.time,
    limit: commonLimit(misses.map((it) => whyMissed(it.step, closed, hardware, p99Micros))),
  };
}
