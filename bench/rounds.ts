/** Measures several subjects in turn, so that all of them meet the same machine. */
import { median } from '../src/base/statistics.ts';

/** The number of rounds that the first argument asks for. */
export function roundsAsked(byDefault: number): number {
  const rounds = Number(process.argv[2] ?? byDefault);
  if (!Number.isSafeInteger(rounds) || rounds < 1) throw new Error('the number of rounds is a whole number from 1');
  return rounds;
}

/**
 * Resolves with the results of each subject. A first round, in which the code is compiled, does not count. With `alternates`,
 * every other round takes the subjects in the opposite order.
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

/** The median of the rounds, each compared with its neighbour in time. */
export const medianRatio = (values: readonly number[], base: readonly number[]): number =>
  median(values.map((value, round) => value / base[round]!))!;
