/**
 * Formats the report of a benchmark for a terminal. A report has tables of measurements, and headline results ("tiles")
 * such as the highest throughput. The headline results are printed after the tables, so that they stay on the screen.
 */

import { formatCounted } from '../base/format.ts';
import { isNumberColumn, unbroken } from '../ops/web/browser/data.ts';
import type { Headline, Table, Tile } from '../ops/web/report-page.ts';
import type { BenchRun } from '../tools/bench/run.ts';
import { headingOf, ratiosOf, tablesOf } from '../tools/bench/run-table.ts';
import { tilesOf, warningsOf } from '../tools/bench/summary.ts';
import { formatTable, printable } from './output.ts';

/** Width in characters at which text is wrapped. */
const COLUMNS = 80;
/** The lines of a standard terminal, without one for the next prompt. */
const LINES = 23;

/** Formats a table as text. Numbers are aligned to the right, and columns without any text are left out. */
export function describeTable({ head, rows }: Table): string {
  const all = [head, ...rows];
  const columns = [...head.keys()].filter((at) => rows.some((row) => row[at]));
  const widthOf = (at: number): number =>
    at > 0 && isNumberColumn(rows, at) ? Math.max(...all.map((row) => row[at]?.length ?? 0)) : 0;
  return formatTable(all.map((row) => columns.map((at) => printable(row[at] ?? '').padStart(widthOf(at)))));
}

/** Breaks `text` into lines of at most `columns` characters, but never within a word or before a number's unit. */
function wrapped(text: string, columns = COLUMNS): string[] {
  const lines = unbroken(printable(text)).match(new RegExp(`[^ ](?:.{0,${columns - 1}}|[^ ]*)(?= |$)`, 'g')) ?? [];
  return lines.map((line) => line.replaceAll('\u00a0', ' '));
}

/** Wraps each sentence, and starts each on a new line. */
export const describeSentences = (all: readonly string[]): string => all.flatMap((text) => wrapped(text)).join('\n');

/** Formats headline results in two columns: the label, and the wrapped value with its note. */
export function describeTiles(tiles: readonly Tile[]): string {
  const columns = Math.max(COLUMNS / 2, COLUMNS - 2 - Math.max(0, ...tiles.map(({ label }) => label.length)));
  return formatTable(
    tiles.flatMap(({ label, value, note }) =>
      wrapped(note === '' ? value : `${value}: ${note.replaceAll('\n', '; ')}`, columns).map((line, at) => [
        at === 0 ? printable(label) : '',
        line,
      ]),
    ),
  );
}

/** Joins the texts that are not empty, with a blank line between them. */
export const paragraphs = (all: readonly string[]): string => all.filter((text) => text !== '').join('\n\n');

/** Formats the doubts, below them the verdict and the results, and then the limit. */
export function describeHeadline({ warnings, tiles, limit }: Headline): string {
  const doubts = warnings.map((warning) => `! ${wrapped(warning, COLUMNS - 2).join('\n  ')}`);
  return paragraphs([doubts.join('\n'), describeTiles(limit === undefined ? tiles : [...tiles, limit])]);
}

/**
 * Formats a headline and the paragraphs `below` it for one screen. If the screen is too small, the last doubts are only
 * counted. The first doubt and all results are always shown. `flag` is the option that shows all doubts.
 */
export function describeScreen(headline: Headline, below: readonly string[], flag: string): string {
  for (let shown = headline.warnings.length; ; shown -= 1) {
    const hidden = headline.warnings.length - shown;
    const more = hidden === 0 ? [] : [`${flag} shows ${formatCounted(hidden, 'more doubt')}.`];
    const warnings = [...headline.warnings.slice(0, shown), ...more];
    const text = paragraphs([describeHeadline({ ...headline, warnings }), ...below]);
    if (shown <= 1 || text.split('\n').length <= LINES) return text;
  }
}

/** Formats the whole report of one run of `bench`. */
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
