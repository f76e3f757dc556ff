/** Prints the tables and the answers of a report for a terminal. The answers stand last, where the eye is. */

import { isNumberColumn } from '../ops/web/browser/data.ts';
import type { Table, Tile } from '../ops/web/report-page.ts';
import type { BenchRun } from '../tools/bench/run.ts';
import { headingOf, ratiosOf, tablesOf } from '../tools/bench/run-table.ts';
import { tilesOf, warningsOf } from '../tools/bench/summary.ts';
import { formatTable, printable } from './output.ts';

const COLUMNS = 110;

/** Numbers are aligned to the right, and columns without any text are left out. */
export function describeTable({ head, rows }: Table): string {
  const all = [head, ...rows];
  const columns = [...head.keys()].filter((at) => rows.some((row) => row[at]));
  const widthOf = (at: number): number =>
    at > 0 && isNumberColumn(rows, at) ? Math.max(...all.map((row) => row[at]?.length ?? 0)) : 0;
  return formatTable(all.map((row) => columns.map((at) => printable(row[at] ?? '').padStart(widthOf(at)))));
}

const wrapped = (text: string, columns = COLUMNS): string[] =>
  printable(text).match(new RegExp(`\\S(?:.{0,${columns - 1}}|\\S*)(?= |$)`, 'g')) ?? [];

export const describeSentences = (all: readonly string[]): string => all.flatMap((text) => wrapped(text)).join('\n');

export function describeTiles(tiles: readonly Tile[]): string {
  const columns = Math.max(COLUMNS / 2, COLUMNS - 2 - Math.max(0, ...tiles.map(({ label }) => label.length)));
  return formatTable(
    tiles.flatMap(({ label, value, note }) =>
      wrapped(`${value}: ${note.replaceAll('\n', '; ')}`, columns).map((line, at) => [
        at === 0 ? printable(label) : '',
        line,
      ]),
    ),
  );
}

export const paragraphs = (all: readonly string[]): string => all.filter((text) => text !== '').join('\n\n');

export function describeRun(run: BenchRun): string {
  const tiles = tilesOf(run);
  return paragraphs([
    describeSentences([headingOf(run)]),
    ...tablesOf(run)
      .filter(({ rows }) => rows.length > 0)
      .map((table) => `${describeTable(table)}\n${describeSentences([table.note ?? ''])}`.trimEnd()),
    describeSentences(ratiosOf(run)),
    describeTiles(tiles.filter(({ isWide }) => isWide)),
    describeTiles(tiles.filter(({ isWide }) => !isWide)),
    describeSentences(warningsOf(run)),
  ]);
}
