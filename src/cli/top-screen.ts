/** Draws the figures of a cluster for a terminal. */
import type { Health } from '../ops/operator/health/judge.ts';
import type { OverviewText, TextTable } from '../ops/operator/monitor/overview-text.ts';
import { formatTable, printable } from './output.ts';

export interface Screen {
  readonly columns: number;
  readonly rows: number;
  readonly hasColours: boolean;
}

const COLOURS: Readonly<Record<Health, string>> = { good: '\u001b[32m', warning: '\u001b[33m', bad: '\u001b[31m' };
const BOLD = '\u001b[1m';
const PLAIN = '\u001b[0m';

/** The state of a server must be seen without colours, too. */
const MARKS: Readonly<Record<Health, string>> = { good: ' ', warning: '!', bad: '✗' };

/** A table of logs must not push the events off the screen. */
const LOG_ROWS = 3;

type Line = readonly [text: string, style?: string | undefined];

/** `isTitled`: the head alone does not say what the table shows. */
const tableLines = ({ title, head, rows }: TextTable, isTitled: boolean): readonly Line[] => {
  if (isTitled && rows.length === 0) return [];
  const cells = [['', ...head], ...rows.map((row) => [MARKS[row.health], ...row.cells])];
  const [first = '', ...others] = formatTable(cells.map((row) => row.map(printable))).split('\n');
  const reasons = rows.filter(({ why }) => why !== '');
  return [
    [''],
    ...(isTitled ? [[title.toLowerCase(), BOLD] as const] : []),
    [first, BOLD],
    ...others.map((line, at): Line => [line, styleOf(rows[at]?.health)]),
    ...reasons.map(
      ({ health, cells, why }): Line => [`${MARKS[health]}  ${cells[0]}: ${printable(why)}`, styleOf(health)],
    ),
  ];
};

const styleOf = (health: Health = 'good'): string | undefined => (health === 'good' ? undefined : COLOURS[health]);

export function screenOf(text: OverviewText, { columns, rows, hasColours }: Screen): string {
  const { clusterId, figures, tables, events } = text;
  const width = Math.max(...figures.map(({ label }) => label.length));
  const lines: Line[] = [
    [`cluster ${clusterId}`, BOLD],
    ...figures.map(({ label, value, note, health }): Line => {
      return [printable(`${MARKS[health]} ${label.padEnd(width)}  ${value}  (${note})`), styleOf(health)];
    }),
    ...tables.slice(0, 2).flatMap((table) => tableLines(table, false)),
    ...tables.slice(2).flatMap((table) => tableLines({ ...table, rows: table.rows.slice(0, LOG_ROWS) }, true)),
    [''],
    ['what happened', BOLD],
  ];
  for (const { ago, text: what } of events) lines.push([printable(`  ${`${ago} ago`.padStart(16)}  ${what}`)]);
  return lines
    .slice(0, rows)
    .map(([line, style]) => [line.slice(0, columns), style] as const)
    .map(([line, style]) => (hasColours && style !== undefined ? `${style}${line}${PLAIN}` : line))
    .join('\n');
}
