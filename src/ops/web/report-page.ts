/**
 * Renders a report, such as the result of a benchmark, as one HTML page. The page contains its data and the chart
 * library uPlot, so it loads nothing and works offline.
 */
import { type Chart, isNumberColumn, unbroken } from './browser/data.ts';
import { escaped, inlineScript, inlineStyle } from './html.ts';

/** A box at the top of the page that shows one main result. */
export interface Tile {
  readonly label: string;
  readonly value: string;
  readonly note: string;
  /** Colours the tile. Set it only if the tile says whether a result is good or bad. */
  readonly health?: 'good' | 'warning' | 'bad';
  /** Set this if the value is a phrase instead of a number. Such a tile is wide, and follows the narrow tiles. */
  readonly isWide?: boolean;
}

/** A table of a report. Numeric columns are aligned to the right. Empty columns and empty tables are left out. */
export interface Table {
  readonly title: string;
  readonly note?: string;
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
  /** How strongly to colour each cell, from 0 to 1, to make the table a heat map. */
  readonly shades?: readonly (readonly number[])[];
  /**
   * A value for each row, drawn as a bar at the end of the row. A full bar stands for the largest value, or for 1 if
   * all values are below 1.
   */
  readonly bars?: readonly number[];
  /** How to show each row: `chosen` highlights the row with the result, and `faint` dims a row shown for comparison. */
  readonly emphasis?: readonly ('chosen' | 'faint' | 'plain')[];
  /** Set this if the table may be placed beside another table or chart, instead of taking the full width. */
  readonly isHalf?: boolean;
}

/** The first screen of a report, on a page and in a terminal: whether to trust the result, the result, and its limit. */
export interface Headline {
  /** Reasons to doubt the results, the gravest first. They are shown above the verdict. */
  readonly warnings: readonly string[];
  /** The verdict, then the main result, and then any further results. */
  readonly tiles: readonly Tile[];
  /** What limits the main result. */
  readonly limit?: Tile | undefined;
}

/** A report of a measuring command. `pageOf` renders it as HTML, and `describePage` in cli/report-text.ts for a terminal. */
export interface Page extends Headline {
  readonly title: string;
  /** What was measured, where and when. */
  readonly subtitle: string;
  /** Tables that hold the main results. They stand above the charts, and on the first screen of a terminal. */
  readonly leading?: readonly Table[];
  readonly charts: readonly Chart[];
  /** Snippets of code for the reader to copy. */
  readonly code?: readonly { readonly title: string; readonly text: string }[];
  readonly tables: readonly Table[];
  /** The results in sentences, which are shown at the end of the page. */
  readonly summary: readonly string[];
  /** The whole report. It is embedded as JSON, so that programs can read the page too. */
  readonly report: unknown;
}

/**
 * Makes a wide tile from a phrase such as `the disk: a call waits for it`. The text before the first colon or comma
 * becomes the tile's value. The rest, followed by `more`, becomes its note.
 */
export function phraseTile(label: string, phrase: string, more = ''): Tile {
  const [, value = phrase, rest = ''] = /^(.*?)[:,] (.*)$/s.exec(phrase) ?? [];
  const note = rest === '' ? more : `${rest}. ${more}`.trim();
  return { label, value: value.charAt(0).toUpperCase() + value.slice(1), note, isWide: true };
}

/** Returns a script element that holds `value` as JSON. `<` is escaped, so that no `</script>` can end it early. */
const embedded = (id: string, value: unknown): string =>
  `<script type="application/json" id="${id}">${JSON.stringify(value).replaceAll('<', '\\u003c')}</script>`;

const shaded = (shade = 0): string =>
  shade === 0 ? '' : ` style="background: rgb(59 111 212 / ${Math.round(shade * 70)}%)"`;

const textOf = (text: string): string => escaped(unbroken(text));

const tileOf = ({ label, value, note, health, isWide }: Tile): string =>
  `<div class="tile ${health ?? ''}${isWide === true ? ' wide' : ''}"><div class="note">${textOf(label)}</div>` +
  `<div class="value">${textOf(value)}</div><div class="note">${textOf(note)}</div></div>`;

const tileRow = (tiles: readonly Tile[]): string =>
  tiles.length === 0 ? '' : `<div class="tiles">${tiles.map(tileOf).join('\n')}</div>`;

/** Puts the limit before all further results, so that the limit is on the first screen of a phone too. */
function headlineOf({ warnings, tiles, limit }: Headline): string {
  const tone = tiles.some(({ health }) => health === 'bad') ? 'bad' : 'warning';
  const doubts = warnings.map((warning) => `<p>${textOf(warning)}</p>`).join('');
  const further = tiles.slice(2);
  return [
    doubts === '' ? '' : `<div class="tile caution ${tone}">${doubts}</div>`,
    tileRow([...tiles.slice(0, 2), ...(limit === undefined ? [] : [{ ...limit, isWide: true }])]),
    tileRow(further.filter(({ isWide }) => isWide !== true)),
    tileRow(further.filter(({ isWide }) => isWide === true)),
  ].join('\n');
}

/** The cells of a column may wrap if any of them has more characters than this. */
const PROSE_LENGTH = 32;

function tableOf({ title, note, head, rows, shades, bars, emphasis, isHalf }: Table): string {
  if (rows.length === 0) return '';
  const columns = head.flatMap((name, at) => {
    const longest = rows.reduce((max, cells) => Math.max(max, cells[at]?.length ?? 0), 0);
    const kind = isNumberColumn(rows, at) ? 'number' : longest > PROSE_LENGTH ? 'prose' : 'name';
    return longest === 0 ? [] : [{ name, at, kind }];
  });
  const longestBar = Math.max(1, ...(bars ?? []));
  const barOf = (value: number | undefined): string =>
    value === undefined
      ? ''
      : `<td class="bar"><div style="width: ${((100 * value) / longestBar).toFixed(1)}%"></div></td>`;
  const body = rows.map((cells, row) => {
    const texts = columns.map(
      ({ at, kind }) => `<td class="${kind}"${shaded(shades?.[row]?.[at])}>${textOf(cells[at] ?? '')}</td>`,
    );
    return `<tr class="${emphasis?.[row] ?? 'plain'}">${texts.join('')}${barOf(bars?.[row])}</tr>`;
  });
  const names = columns.map(({ name, kind }) => `<th class="${kind}">${textOf(name)}</th>`);
  return `<section${isHalf === true ? '' : ' class="wide"'}><h2>${escaped(title)}</h2><div class="scrolls"><table>
<tr>${names.join('')}${bars === undefined ? '' : '<th></th>'}</tr>
${body.join('\n')}</table></div>${note === undefined ? '' : `<p class="note">${textOf(note)}</p>`}</section>`;
}

/**
 * Returns the element into which the browser draws a chart. The unit is appended to the title, except for durations,
 * whose unit appears on the axis.
 */
const chartOf = ({ title, unit, note, isWide }: Chart): string =>
  `<figure${isWide === true ? ' class="wide"' : ''}><h2>${escaped(unit === 'µs' ? title : `${title}, ${unit}`)}</h2><div class="plot"></div><figcaption class="note">${textOf(note)}</figcaption></figure>`;

/** Returns the complete HTML of a report page. */
export function pageOf(page: Page): string {
  const { title, subtitle, leading = [], charts, code = [], tables, summary, report } = page;
  const sentences = summary.map((sentence) => `<li>${escaped(sentence)}</li>`).join('\n');
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>${escaped(title)}</title>
<style>${inlineStyle()}</style></head><body class="report">
<header><h1>${escaped(title)}</h1><span class="note">${textOf(subtitle)}</span></header>
${headlineOf(page)}
<div class="cards">${leading.map(tableOf).join('\n')}${charts.map(chartOf).join('\n')}
${code.map((snippet) => `<section class="wide"><h2>${escaped(snippet.title)}</h2><pre>${escaped(snippet.text)}</pre></section>`).join('\n')}
${tables.map(tableOf).join('\n')}
${summary.length === 0 ? '' : `<section class="wide"><h2>In words</h2><ul class="summary">${sentences}</ul></section>`}</div>
${embedded('report', report)}${embedded('charts', charts)}
<script type="module">${inlineScript('report')}</script>
</body></html>
`;
}
