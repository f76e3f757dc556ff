/** Prints the result of a benchmark in a few lines that fit a terminal. */
import { foundOf, lateCallsOf, limitOf, unseenOf } from '../tools/bench/findings.ts';
import type { BenchRun } from '../tools/bench/run.ts';
import { environmentOf, HEAD, legendOf, ratiosOf, rowsOf } from '../tools/bench/run-table.ts';
import { formatFailures, formatFigures, formatTable } from './output.ts';

/** Returns at most 12 lines for two steps. */
export function describeRun(run: BenchRun): string {
  const { steps, readBack } = run;
  const [first] = steps;
  if (first === undefined) return 'nothing was measured';
  const failures: Record<string, number> = {};
  for (const { result } of steps)
    for (const [code, count] of Object.entries(result.errors)) failures[code] = (failures[code] ?? 0) + count;
  const lines = [
    ...legendOf(first),
    ...ratiosOf(run).map((ratios) => ['others', ratios]),
    ['limit', limitOf(run)?.what ?? ''],
    ...steps.flatMap(lateCallsOf).map((sentence) => ['late calls', sentence]),
    ...steps.flatMap(unseenOf).map((sentence) => ['reader', sentence]),
    ['writes', `${formatFailures(failures)} failed${readBack === null ? '' : `; ${foundOf(readBack)}`}`],
    ...environmentOf(first),
  ].filter(([, text]) => text !== '');
  return `${formatFigures([HEAD, ...rowsOf(run)])}\n\n${formatTable(lines)}`;
}
