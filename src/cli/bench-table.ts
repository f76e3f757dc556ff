/**
 * Formats the reports of the measuring commands for a terminal. A report begins with its headline: the doubts, the
 * verdict, the main result and its limit. By default a report fits one screen of 80 columns and 24 lines.
 */

import { formatCounted } from '../base/format.ts';
import { isNumberColumn, unbroken } from '../ops/web/browser/data.ts';
import type { Headline, Page, Table, Tile } from '../ops/web/report-page.ts';
import type { BenchRun } from '../tools/bench/run.ts';
import { headingOf, limitsOf, placeOf, ratiosOf, resultsTable, subjectOf, tablesOf } from '../tools/bench/run-table.ts';
import { headlineOf, noticesOf } from '../tools/bench/summary.ts';
import { formatTable, printable } from './output.ts';

/** Width in characters at which text is wrapped. */
const COLUMNS = 80;
/** The lines of a standard terminal, without one for the next prompt. */
const LINES = 23;

/** Formats a table. Numbers are aligned to the right, and empty columns are left out. A heading may have two lines. */
export function describeTable({ head, rows }: Table): string {
  const [upper = [], lower = []] = [-2, -1].map((line) => head.map((name) => name.split('\n').at(line) ?? ''));
  const all = [
    ...(upper.some(Boolean) ? [upper] : []),
    lower,
    ...rows.map((row) => row.map((cell) => cell.replaceAll('\n', ', '))),
  ];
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
function describeTiles(tiles: readonly Tile[]): string {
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
 * counted, and then the blank lines go. The first doubt and all results are always shown.
 * `flag` is the option that shows all doubts.
 */
function describeScreen(headline: Headline, below: readonly string[], flag: string): string {
  for (let shown = headline.warnings.length; ; shown -= 1) {
    const hidden = headline.warnings.length - shown;
    const more = hidden === 0 ? [] : [`${flag} shows ${formatCounted(hidden, 'more doubt')}.`];
    const warnings = [...headline.warnings.slice(0, shown), ...more];
    const text = paragraphs([describeHeadline({ ...headline, warnings }), ...below]);
    if (text.split('\n').length <= LINES) return text;
    if (shown <= 1) return text.replaceAll('\n\n', '\n');
  }
}

/** Formats a table with its title and its note. An empty table gives no text. */
export const describeTitled = (table: Table): string =>
  table.rows.length === 0
    ? ''
    : [describeSentences([table.title]), describeTable(table), describeSentences([table.note ?? ''])]
        .join('\n')
        .trimEnd();

/** Formats a page for a terminal: on one screen, or with its tables and its summary if `hasDetails` is set. */
export function describePage(page: Page, hasDetails: boolean): string {
  const code = (page.code ?? []).map(({ text }) => text);
  if (!hasDetails) return describeScreen(page, [...code, describeSentences([page.subtitle])], '--details');
  const sentences = describeSentences([...page.summary, page.subtitle]);
  return paragraphs([describeHeadline(page), ...code, ...page.tables.map(describeTitled), sentences]);
}

/** A table with more lines than this leaves too little of the screen for a headline. */
const TABLE_LINES = 14;

/** Formats a headline with its table. A long table comes first, so that it does not push the headline off the screen. */
export const describeBrief = (headline: Headline, table: string): string =>
  table.split('\n').length > TABLE_LINES
    ? paragraphs([table, describeScreen(headline, [], '--details')])
    : describeScreen(headline, [table], '--details');

/** Formats the report of one run of `bench`: one screen, or everything if `hasDetails` is set. */
export function describeRun(run: BenchRun, hasDetails = false): string {
  const results = resultsTable(run);
  const whole = headlineOf(run);
  const hasTable = results.rows.length > 0;
  // Keep only the verdict and the main result, because the table shows the other results.
  const headline = hasTable ? { ...whole, tiles: whole.tiles.slice(0, 2) } : whole;
  const place = placeOf(run)
    .map((text) => `${text}. `)
    .join('');
  const setup = hasDetails ? `${headingOf(run)}. ${place}` : `${subjectOf(run)}. ${place}--details shows more.`;
  const table = hasTable
    ? `${describeTable(results)}\n${describeSentences([...ratiosOf(run), results.note ?? '', setup])}`
    : describeSentences([setup]);
  if (!hasDetails) return describeBrief(headline, table);
  return paragraphs([
    describeHeadline(headline),
    table,
    describeSentences([...limitsOf(run), ...noticesOf(run)]),
    ...tablesOf(run).map(describeTitled),
  ]);
}
