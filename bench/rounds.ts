/** Measures several subjects in turn, so that changing load on the host affects all of them alike. */
import { median } from '../src/base/statistics.ts';

/** Returns the number of rounds that the first command-line argument gives, or `byDefault`. */
export function roundsAsked(byDefault: number): number {
  const rounds = Number(process.argv[2] ?? byDefault);
  if (!Number.isSafeInteger(rounds) || rounds < 1) throw new Error('the number of rounds is a whole number from 1');
  return rounds;
}

/**
 * Measures each subject once per round, and resolves to the results of each subject. An extra first round warms up the
 * code and does not count. With `alternates`, every other round takes the subjects in the opposite order.
 */
export async function inTurn<Subject, Result>(
  subjects: readonly Subject[],
  { rounds, alternates = false }: { readonly rounds: number; readonly alternates?: boolean },
  measure: (subject: Subject) => Result | Promise<Result>,
): Promise<Result[][]> {
  const all = subjects.map((subject) => ({ subject, results: [] as Result[] }));
  for (const subject of subjects) await measure(subject);
  for (let round = 0; round < rounds; round += 1)
    for (const { subject, results } of alternates && round % 2 === 1 ? all.toReversed() : all)
      results.push(await measure(subject));
  return all.map(({ results }) => results);
}

/** Divides each value by the baseline of the same round, and returns the median of these ratios. */
export const medianRatio = (values: readonly number[], base: readonly number[]): number =>
  median(values.map((value, round) => value / base[round]!))!;
