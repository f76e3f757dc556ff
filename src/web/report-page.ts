/** Renders a report as one HTML page that contains its data and the uPlot library, so it loads nothing and works offline. */
import { escaped, vendored } from './html.ts';

export interface Line {
  readonly name: string;
  readonly values: readonly (number | null)[];
  /** Draw only dots, without a line between them. */
  readonly isDots?: boolean;
}

export interface Chart {
  readonly title: string;
  /** What can be read from the chart, in a sentence. */
  readonly note: string;
  /** Unit of the values. `µs` is shown as µs, ms or s. */
  readonly unit: string;
  readonly isLogarithmic?: boolean;
  /** Takes the whole width of the page. */
  readonly isWide?: boolean;
  /** Draws bars, at most two beside each other, and not lines. For places that are no numbers. */
  readonly isBars?: boolean;
  readonly x: {
    readonly label: string;
    readonly values: readonly number[];
    /** The values are seconds since the beginning, and are shown as `01:42`. */
    readonly isTime?: boolean;
    /** Places on the axis with their names, if the values themselves say little. */
    readonly ticks?: readonly { readonly at: number; readonly label: string }[];
  };
  /** Each series has one value, or null, for each value of `x`. Lines pass over nulls if `isConnected` is true. */
  readonly isConnected?: boolean;
  readonly series: readonly Line[];
  /** Parts of the axis to shade, such as the time of a fault. */
  readonly bands?: readonly { readonly from: number; readonly to: number; readonly label: string }[];
}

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

/** Seconds since the beginning, as `01:42`. The browser runs this function too, so it must use no other. */
export const formatClock = (seconds: number): string =>
  [seconds / 60, seconds % 60].map((part) => String(Math.floor(part)).padStart(2, '0')).join(':');

/** An axis whose places are no numbers. */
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

const STYLE = `
:root { color-scheme: light dark; --ink: #1d2430; --faint: #5b6472; --line: #dde1e8; --ground: #fff; --band: #d9480f22 }
@media (prefers-color-scheme: dark) { :root { --ink: #e6e9ef; --faint: #9aa3b2; --line: #343b47; --ground: #15181e; --band: #ff922b2e } }
body { font: 15px/1.5 system-ui, sans-serif; max-width: 76rem; margin: 2rem auto; padding: 0 1rem; color: var(--ink); background: var(--ground) }
h1 { font-size: 1.5rem } h2 { font-size: 1rem; margin: 0 0 .2rem }
.summary { font-size: 1.05rem; padding-left: 1.2rem } .summary li { margin: .25rem 0 }
.charts { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(34rem, 100%), 1fr)); gap: 1.5rem; margin: 1.5rem 0 }
figure { margin: 0; padding: 1rem; border: 1px solid var(--line); border-radius: 6px; overflow: hidden } .wide { grid-column: 1 / -1 }
figcaption, details { color: var(--faint); font-size: .87rem } .scroll { overflow-x: auto }
table { border-collapse: collapse; margin: .3rem 0 1.5rem } td, th { padding: .25rem .8rem; border-bottom: 1px solid var(--line); text-align: left; font-variant-numeric: tabular-nums }
pre { padding: .8rem 1rem; border: 1px solid var(--line); border-radius: 6px; overflow-x: auto; font-size: .87rem }
.u-legend { color: var(--ink); font-size: .85rem } .u-legend td, .u-legend th { border: 0; padding: 0 .2rem }
.plot:not(:hover) .u-legend tr:first-child { display: none } .plot:not(:hover) .u-legend .u-value, .plot:not(:hover) .u-legend th::after { visibility: hidden }
`;

/** Runs in the browser: draws the charts, and draws them again when the page gets another width or the colours change. */
const SCRIPT = `
const charts = JSON.parse(document.getElementById('charts').textContent);
const COLOURS = ['#3b6fd4', '#d9480f', '#2b8a3e', '#9c36b5', '#c29000', '#0b7285'];
const css = (name) => getComputedStyle(document.documentElement).getPropertyValue(name);
const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });
const precise = (value) => Number(value.toPrecision(3)).toString();
const micros = (value) => value >= 1e6 ? precise(value / 1e6) + ' s' : value >= 1000 ? precise(value / 1000) + ' ms' : precise(value) + ' µs';
const shown = (unit) => (value) => value == null ? '' : unit === 'µs' ? micros(value) : compact.format(value);
const clock = ${formatClock};
const TIME = { incrs: [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21600], space: 60, values: (_, splits) => splits.map(clock) };
const plots = [];
function draw(chart, figure) {
  const value = shown(chart.unit);
  const { ticks } = chart.x;
  const axis = { stroke: css('--ink'), grid: { stroke: css('--line'), width: 1 }, ticks: { stroke: css('--line') } };
  const isCrowded = (ticks ?? []).reduce((sum, tick) => sum + tick.label.length, 0) > 60;
  const whole = chart.x.values.every(Number.isInteger) ? { incrs: [1, 2, 5].flatMap((step) => [1, 10, 100, 1e3, 1e4].map((scale) => step * scale)).sort((a, b) => a - b) } : {};
  const places = chart.x.isTime ? TIME : ticks === undefined ? whole : { splits: () => ticks.map((tick) => tick.at), values: () => ticks.map((tick) => tick.label), ...(isCrowded ? { rotate: -25, size: 95 } : {}) };
  const bands = chart.bands ?? [];
  const inPlot = (plot, at) => Math.min(plot.bbox.left + plot.bbox.width, Math.max(plot.bbox.left, plot.valToPos(at, 'x', true)));
  const shade = (plot) => {
    plot.ctx.fillStyle = css('--band');
    for (const { from, to } of bands)
      plot.ctx.fillRect(inPlot(plot, from), plot.bbox.top, Math.max(2, inPlot(plot, to) - inPlot(plot, from) - 2), plot.bbox.height);
  };
  const nameBands = (plot) => {
    if (bands.length * 24 * devicePixelRatio >= plot.bbox.width) return;
    for (const { from, label } of bands) {
      plot.ctx.save();
      Object.assign(plot.ctx, { textAlign: 'left', textBaseline: 'bottom', fillStyle: css('--ink'), font: 12 * devicePixelRatio + 'px system-ui' });
      plot.ctx.translate(inPlot(plot, from), plot.bbox.top + 4 * devicePixelRatio);
      plot.ctx.rotate(Math.PI / 2);
      plot.ctx.fillText(label, 0, 0);
      plot.ctx.restore();
    }
  };
  const bandAt = (at) => chart.bands?.find(({ from, to }) => from <= at + 0.5 && to > at - 0.5)?.label ?? '';
  const name = (at) => chart.x.isTime ? clock(at) + ' ' + bandAt(at) : ticks?.find((tick) => Math.abs(tick.at - at) < 1e-9)?.label ?? precise(at);
  const beside = (at) => chart.series.length === 1 ? 0 : at === 0 ? -1 : 1;
  const look = (one, fill, at) => {
    if (chart.isBars) return { fill, width: 0, points: { show: false }, paths: uPlot.paths.bars({ size: [0.8 / chart.series.length, 60], align: beside(at) }) };
    return one.isDots ? { paths: () => null, points: { show: true, size: 8, fill } } : { points: { show: chart.x.values.length <= 40 } };
  };
  return new uPlot({
    width: figure.clientWidth - 32, height: 300, padding: [8, 28, 0, isCrowded ? 28 : 0],
    scales: { x: { time: false, ...(chart.isBars ? { range: (_, least, most) => [least - 0.6, most + 0.6] } : {}) }, y: chart.isLogarithmic ? { distr: 3 } : { range: (_, least, most) => [0, most * 1.08 || 1] } },
    axes: [{ ...axis, ...places, label: chart.x.label, labelSize: 22 }, { ...axis, values: (_, splits) => splits.map(value), size: 68 }],
    series: [{ label: chart.x.isTime ? 'at' : chart.x.label, value: (_, at) => at == null ? '' : name(at) }, ...chart.series.map((one, at) => ({
      label: one.name, stroke: COLOURS[at % COLOURS.length], width: 2, value: (_, found) => value(found),
      spanGaps: chart.isConnected === true, ...look(one, COLOURS[at % COLOURS.length], at),
    }))],
    hooks: { drawClear: [shade], draw: [nameBands] },
  }, [chart.x.values, ...chart.series.map((one) => one.values)], figure.querySelector('.plot'));
}
function drawAll() {
  for (const plot of plots.splice(0)) plot.destroy();
  document.querySelectorAll('figure').forEach((figure, at) => plots.push(draw(charts[at], figure)));
}
let width = 0;
new ResizeObserver(() => { if (width !== document.body.clientWidth) { width = document.body.clientWidth; drawAll(); } }).observe(document.body);
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', drawAll);
`;

/** Only a tag could end the script element early. */
const embedded = (id: string, value: unknown): string =>
  `<script type="application/json" id="${id}">${JSON.stringify(value).replaceAll('<', '\\u003c')}</script>`;

const shaded = (shade = 0): string =>
  shade === 0 ? '' : ` style="background: rgb(59 111 212 / ${Math.round(shade * 70)}%)"`;

const row = (cells: readonly string[], tag: 'td' | 'th', shades: readonly number[] = []): string =>
  `<tr>${cells.map((cell, at) => `<${tag}${shaded(shades[at])}>${escaped(cell)}</${tag}>`).join('')}</tr>`;

const tableOf = ({ title, head, rows, shades }: Table): string =>
  `<h2>${escaped(title)}</h2><div class="scroll"><table>${row(head, 'th')}
${rows.map((cells, at) => row(cells, 'td', shades?.[at])).join('\n')}</table></div>`;

/** The axis names the unit of a time. */
const figureOf = ({ title, unit, note, isWide }: Chart): string =>
  `<figure${isWide === true ? ' class="wide"' : ''}><h2>${escaped(unit === 'µs' ? title : `${title}, ${unit}`)}</h2><div class="plot"></div><figcaption>${escaped(note)}</figcaption></figure>`;

export const pageOf = ({ title, summary, charts, tables, code = [], report }: Page): string => `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>${escaped(title)}</title>
<style>${vendored('uPlot.min.css')}${STYLE}</style></head><body>
<h1>${escaped(title)}</h1>
<ul class="summary">${summary.map((sentence) => `<li>${escaped(sentence)}</li>`).join('\n')}</ul>
<div class="charts">${charts.map(figureOf).join('\n')}</div>
${code.map((it) => `<h2>${escaped(it.title)}</h2><pre>${escaped(it.text)}</pre>`).join('\n')}
${tables.map(tableOf).join('\n')}
${embedded('report', report)}${embedded('charts', charts)}
<script>${vendored('uPlot.iife.min.js')}</script><script>${SCRIPT}</script>
</body></html>
`;
