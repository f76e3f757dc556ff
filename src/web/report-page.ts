/** Renders a report as one HTML page that contains its data and the uPlot library, so it loads nothing and works offline. */
import type { Chart } from './browser/data.ts';
import { escaped, inlineScript, inlineStyle } from './html.ts';

export interface Table {
  readonly title: string;
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
  /** How strongly to colour each cell, from 0 to 1, to make the table a heat map. */
  readonly shades?: readonly (readonly number[])[];
}

export interface Page {
  readonly title: string;
  /** What was found, in sentences. They stand first. */
  readonly summary: readonly string[];
  readonly charts: readonly Chart[];
  readonly tables: readonly Table[];
  /** Code to paste. */
  readonly code?: readonly { readonly title: string; readonly text: string }[];
  /** The whole report. It is embedded as JSON, so that programs can read the page too. */
  readonly report: unknown;
}

/** An axis whose positions are no numbers. */
export const namedTicks = (names: readonly string[]): Pick<Chart['x'], 'values' | 'ticks'> => ({
  values: names.map((_, at) => at),
  ticks: names.map((label, at) => ({ at, label })),
});

/** The axis for figures of each second, which stand in the middle of it. `from`: the first second. */
export const timeAxis = (seconds: number, from = 0): Chart['x'] => ({
  label: 'minutes and seconds since the beginning',
  isTime: true,
  values: Array.from({ length: seconds }, (_, second) => from + second + 0.5),
});

/** Only a tag could end the script element early. */
const embedded = (id: string, value: unknown): string =>
  `<script type="application/json" id="${id}">${JSON.stringify(value).replaceAll('<', '\\u003c')}</script>`;

const shaded = (shade = 0): string =>
  shade === 0 ? '' : ` style="background: rgb(59 111 212 / ${Math.round(shade * 70)}%)"`;

const row = (cells: readonly string[], tag: 'td' | 'th', shades: readonly number[] = []): string =>
  `<tr>${cells.map((cell, at) => `<${tag}${shaded(shades[at])}>${escaped(cell)}</${tag}>`).join('')}</tr>`;

const tableOf = ({ title, head, rows, shades }: Table): string =>
  `<section class="wide"><h2>${escaped(title)}</h2><table>${row(head, 'th')}
${rows.map((cells, at) => row(cells, 'td', shades?.[at])).join('\n')}</table></section>`;

/** The axis names the unit of a time. */
const figureOf = ({ title, unit, note, isWide }: Chart): string =>
  `<figure${isWide === true ? ' class="wide"' : ''}><h2>${escaped(unit === 'µs' ? title : `${title}, ${unit}`)}</h2><div class="plot"></div><figcaption class="note">${escaped(note)}</figcaption></figure>`;

export const pageOf = ({ title, summary, charts, tables, code = [], report }: Page): string => `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>${escaped(title)}</title>
<style>${inlineStyle()}</style></head><body class="report">
<h1>${escaped(title)}</h1>
<ul class="summary">${summary.map((sentence) => `<li>${escaped(sentence)}</li>`).join('\n')}</ul>
<div class="columns">${charts.map(figureOf).join('\n')}
${code.map((it) => `<section class="wide"><h2>${escaped(it.title)}</h2><pre>${escaped(it.text)}</pre></section>`).join('\n')}
${tables.map(tableOf).join('\n')}</div>
${embedded('report', report)}${embedded('charts', charts)}
<script type="module">${inlineScript('report')}</script>
</body></html>
`;
