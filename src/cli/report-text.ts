/**
 * Formats the reports of the measuring commands for a terminal. A report begins with its headline: the doubts, the
 * verdict, the main result and its limit. By default a report fits one screen of 80 columns and 24 lines.
 */

import { formatCounted } from '../base/format.ts';
import { isNumberColumn, unbroken } from '../ops/web/browser/data.ts';
import type { Headline, Page, Table, Tile } from '../ops/web/report-page.ts';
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
 * Formats a headline and the text `below` it for one screen. If the screen is too small, the last doubts are only
 * counted, and then the blank lines go. The first doubt and all results are always shown.
 */
function describeScreen(headline: Headline, below: string): string {
  for (let shown = headline.warnings.length; ; shown -= 1) {
    const hidden = headline.warnings.length - shown;
    const more = hidden === 0 ? [] : [`--details shows ${formatCounted(hidden, 'more doubt')}.`];
    const warnings = [...headline.warnings.slice(0, shown), ...more];
    const text = paragraphs([describeHeadline({ ...headline, warnings }), below]);
    if (text.split('\n').length <= LINES) return text;
    if (shown <= 1) return text.replaceAll('\n\n', '\n');
  }
}

/** Formats a table with its title and its note. An empty table gives no text. */
const describeTitled = (table: Table): string =>
  table.rows.length === 0
    ? ''
    : [describeSentences([table.title]), describeTable(table), describeSentences([table.note ?? ''])]
        .join('\n')
        .trimEnd();

/** Leading tables with more lines than this leave too little of the screen for a headline. */
const TABLE_LINES = 14;

/** Formats a page for a terminal: on one screen, or with all its tables and its summary if `hasDetails` is set. */
export function describePage(page: Page, hasDetails: boolean): string {
  const leading = (page.leading ?? []).filter(({ rows }) => rows.length > 0);
  // A leading table has all results, so only the verdict and the main result are repeated above it.
  const headline = leading.length === 0 ? page : { ...page, tiles: page.tiles.slice(0, 2) };
  const results = [
    ...leading.map((table) => [describeTable(table), ...wrapped(table.note ?? '')].join('\n')),
    ...(page.code ?? []).map(({ text }) => text),
  ];
  if (hasDetails) {
    const sentences = describeSentences([...page.summary, page.subtitle]);
    return paragraphs([describeHeadline(headline), ...results, ...page.tables.map(describeTitled), sentences]);
  }
  const setup = describeSentences([`${page.subtitle} --details shows more.`]);
  // The last line continues the note of a table, but stands apart from code.
  const below = leading.length > 0 ? `${paragraphs(results)}\n${setup}` : paragraphs([...results, setup]);
  // A long table comes first, so that it does not push the headline off the screen.
  return leading.length > 0 && below.split('\n').length > TABLE_LINES
    ? paragraphs([below, describeScreen(headline, '')])
    : describeScreen(headline, below);
}
