/** Prints the result of a benchmark in a few lines that fit a terminal. */

import type { Table } from '../ops/web/report-page.ts';
import { foundOf, lateCallsOf, limitOf, nameOf, unseenOf } from '../tools/bench/findings.ts';
import { allowedOf, bandwidthOf, hostsLegend, hostsTable } from '../tools/bench/hosts/hosts-table.ts';
import type { BenchRun } from '../tools/bench/run.ts';
import { environmentOf, figuresTable, headingOf, legendOf, ratiosOf, stagesTable } from '../tools/bench/run-table.ts';
import { formatFailures, formatFigures, formatTable, printable } from './output.ts';

export const describeTable = ({ head, rows }: Table): string =>
  formatFigures([head, ...rows.map((row) => row.map(printable))]);

/** On a running cluster, few calls and many have different limits, and each is worth knowing. */
function limitLines(run: BenchRun): string[][] {
  const { steps } = run;
  if (steps[0]?.cluster === undefined) return [['limit', limitOf(run)?.what ?? '']];
  const named = (label: string, texts: readonly (string | null | undefined)[]): string[][] =>
    texts.flatMap((text, at) => (text == null ? [] : [[label, `${nameOf(steps[at]!, steps)}: ${text}`]]));
  const limits = steps.map(({ limit }) => limit?.what);
  return [
    ...named('allowed', steps.map(allowedOf)),
    ['bandwidth', bandwidthOf(steps) ?? ''],
    ...named('limit', limits),
  ];
}

const QUORUM = 'from the leader until a quorum of scribes has the batch on disk; fsync is a part of it';

/** Returns at most 16 lines for two steps on a temporary cluster. */
export function describeRun(run: BenchRun): string {
  const { steps, readBack } = run;
  const [first] = steps;
  if (first === undefined) return 'nothing was measured';
  const failures: Record<string, number> = {};
  for (const { result } of steps)
    for (const [code, count] of Object.entries(result.errors)) failures[code] = (failures[code] ?? 0) + count;
  const cluster = steps.at(-1)?.cluster;
  const stages = stagesTable(steps);
  const tables = [figuresTable(run), ...(cluster === undefined ? [] : [hostsTable(cluster), stages ?? []].flat())];
  const lines = [
    ...legendOf(first),
    ...(cluster === undefined ? [] : hostsLegend(cluster)),
    ...(cluster === undefined || stages === null ? [] : [['quorum', QUORUM]]),
    ...ratiosOf(run).map((ratios) => ['others', ratios]),
    ...limitLines(run),
    ...steps.flatMap(lateCallsOf).map((sentence) => ['late calls', sentence]),
    ...steps.flatMap(unseenOf).map((sentence) => ['reader', sentence]),
    ['writes', `${formatFailures(failures)} failed${readBack === null ? '' : `; ${foundOf(readBack)}`}`],
    ...environmentOf(first),
  ].filter(([, text]) => text !== '');
  return [headingOf(steps), ...tables.map(describeTable), formatTable(lines)].join('\n\n');
}
