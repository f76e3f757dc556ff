/**
 * Compares two things on a host that is never quiet, such as a shared CI runner. Two long runs would each meet other noise.
 * So the two take turns in short runs, and only the ratios of neighbouring runs count.
 */
import { median } from '../../base/statistics.ts';
import { MIN_VALUES, rangeOfMedian } from '../load/median-range.ts';
import { type Answer, isP99 } from './answer.ts';
import type { BenchRun } from './run.ts';
import { malfunctionOf } from './summary.ts';

export const MIN_ROUNDS = MIN_VALUES;

/**
 * Measures the sides 0 and 1 in each round, and returns one run for each side. The values of the first run are medians,
 * and count as exact. Those of the second follow from the ratios, and have the range of the ratios. The noise is left out,
 * because it has hit both sides, and shows in that range.
 */
export async function inTurns(
  rounds: number,
  measure: (side: number, round: number) => Promise<BenchRun>,
): Promise<[BenchRun, BenchRun]> {
  const runs: [BenchRun[], BenchRun[]] = [[], []];
  for (let round = 0; round < rounds; round += 1)
    for (const side of round % 2 === 0 ? [0, 1] : [1, 0]) runs[side]!.push(await measure(side, round));
  const valuesOf = (side: number, name: string): number[] =>
    runs[side]!.map(({ answers }) => answers.find((answer) => answer.name === name)?.value ?? 0);
  const joined = (side: number): BenchRun => {
    // A run that went wrong must not hide behind the good ones.
    const shown = runs[side]!.find((run) => malfunctionOf(run) !== null) ?? runs[side]!.at(-1)!;
    // The p99 of a short run says more about the host's other programs than about the side.
    const answers = shown.answers
      .filter((answer) => !isP99(answer))
      .map((answer): Answer => {
        const before = valuesOf(0, answer.name);
        const base = median(before)!;
        const ratio = rangeOfMedian(valuesOf(side, answer.name).map((value, round) => value / before[round]!));
        const isKnown = before.every((value) => value > 0);
        return isKnown
          ? { ...answer, value: base * ratio.median, range: [base * ratio.min, base * ratio.max] }
          : answer;
      });
    return { ...shown, answers, noise: [] };
  };
  return [joined(0), joined(1)];
}
