/**
 * Browser code that the charts of the dashboard and of the report pages share: colours, axes, number formats and event
 * markers. The charts are drawn with the library uPlot.
 */
import type { ChartEvent, Line } from './data.ts';

export const byId = (id: string): HTMLElement => document.getElementById(id)!;
const css = (name: string): string => getComputedStyle(document.documentElement).getPropertyValue(name);

export function colourOf(series: number): string {
  const colours = css('--series').trim().split(/\s+/);
  return colours[series % colours.length]!;
}

export function element(tag: string, className: string, ...children: readonly (Node | string)[]): HTMLElement {
  const created = Object.assign(document.createElement(tag), { className });
  created.append(...children);
  return created;
}

const precise = (value: number): string => Number(value.toPrecision(3)).toString();
const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

/**
 * Formats a value for an axis or a legend. Microseconds are shown as µs, ms or s. Values in any other unit are shown
 * without the unit, because the chart's title names it.
 */
export function formatValue(value: number | null | undefined, unit: string): string {
  if (value === null || value === undefined) return '';
  if (unit !== 'µs') return compact.format(value);
  if (value >= 1e6) return `${precise(value / 1e6)} s`;
  return value >= 1000 ? `${precise(value / 1000)} ms` : `${precise(value)} µs`;
}

/** Returns an axis in the page's colours, without grid lines. `valueAxis` adds grid lines for the y axis. */
export const themedAxis = (): uPlot.Axis => ({
  stroke: css('--faint'),
  font: '12px system-ui, sans-serif',
  labelFont: '12px system-ui, sans-serif',
  size: 28,
  grid: { show: false },
  ticks: { stroke: css('--line'), width: 1, size: 5 },
});

/**
 * Returns ascending round numbers that span at least the range from `min` to `max`. Each is one of `digits` times a
 * power of ten. For example, the digits 1, 2 and 5 give 1, 2, 5, 10, 20, 50 and so on.
 */
function roundValues(digits: readonly number[], min: number, max: number): number[] {
  const first = Math.floor(Math.log10(min)) - 1;
  const powers = Array.from({ length: Math.ceil(Math.log10(max)) - first + 2 }, (_, at) => first + at);
  return powers.flatMap((power) => digits.map((digit) => Number(`${digit}e${power}`)));
}

/** Chooses the ticks of a logarithmic axis: 1, 10, 100, … or, if fewer than three of those fit, 1, 2, 5, 10, … */
const logarithmicSplits: uPlot.Axis.Splits = (_plot, _axis, min, max) => {
  const within = (digits: readonly number[]): number[] =>
    roundValues(digits, min, max).filter((value) => value >= min * 0.999 && value <= max * 1.001);
  return within([1]).length >= 3 ? within([1]) : within([1, 2, 5]);
};

export const valueAxis = (unit: string, isLogarithmic: boolean): uPlot.Axis => ({
  ...themedAxis(),
  size: 56,
  grid: { stroke: css('--grid'), width: 1 },
  ticks: { show: false },
  values: (_, splits) => splits.map((value) => formatValue(value, unit)),
  ...(isLogarithmic ? { splits: logarithmicSplits, filter: (_, splits) => splits } : { space: 45 }),
});

/** Returns a scale that fits the data. A logarithmic scale also extends to `included`, even if no series reaches it. */
export function valueScale(isLogarithmic: boolean, included?: number): uPlot.Scale {
  if (!isLogarithmic) return { range: (_, _min, max) => [0, max * 1.08 || 1] };
  const range: uPlot.Range.Function = (_, lowest, highest) => {
    const min = Math.min(lowest > 0 ? lowest : 1, included ?? Number.POSITIVE_INFINITY) / 1.1;
    const max = Math.max(highest > 0 ? highest : 1, included ?? 0) * 1.1;
    const round = roundValues([1, 2, 5], min, max);
    return [round.findLast((value) => value <= min) ?? min, round.find((value) => value >= max) ?? max];
  };
  return { distr: 3, range };
}

const ROW_PIXELS = 16;
const MAX_ROWS = 6;

/**
 * Draws a marker and a label for each event in a plot. The labels are placed in rows above the plot, so that they cover
 * neither each other nor the data. If a label fits into none of the `MAX_ROWS` rows, its event is only counted in a
 * note "and N more". Such an event gets a marker only if it has a duration.
 */
export function drawEvents(plot: uPlot, events: readonly ChartEvent[]): void {
  for (const old of plot.root.querySelectorAll('.event, .event-label')) old.remove();
  const { min = 0, max = 0 } = plot.scales.x!;
  const width = plot.bbox.width / uPlot.pxRatio;
  const pixelOf = (at: number): number => Math.min(width, Math.max(0, plot.valToPos(at, 'x')));
  // For each row of labels, the horizontal pixel ranges that are occupied.
  const rows: (readonly [number, number])[][] = [];
  const placed: { readonly label: HTMLElement; readonly mark: HTMLElement; readonly row: number }[] = [];
  const visible = events.filter(({ from, to = from }) => to >= min && from <= max);
  for (const { from, to, label: text, kind = 'warning' } of visible) {
    const at = pixelOf(from);
    const mark = element('div', `event ${kind}${to === undefined ? '' : ' lasting'}`);
    Object.assign(mark.style, { left: `${at}px`, width: `${pixelOf(to ?? from) - at}px` });
    if (text === '') {
      plot.under.append(mark);
      continue;
    }
    const label = plot.over.appendChild(element('div', `event-label ${kind}`, text));
    const length = label.offsetWidth;
    const left = at + length <= width ? at + 1 : Math.max(0, at - length);
    label.style.left = `${left}px`;
    const free = [...rows, []].findIndex((taken) => taken.every(([start, end]) => left > end || left + length < start));
    if (free < MAX_ROWS || to !== undefined) plot.under.append(mark);
    if (free === MAX_ROWS) {
      label.remove();
      continue;
    }
    rows[free] = [...(rows[free] ?? []), [left, left + length]];
    placed.push({ label, mark, row: free });
  }
  for (const { label, mark, row } of placed)
    for (const { style } of [label, mark]) style.setProperty('--lift', `${(rows.length - row) * ROW_PIXELS}px`);
  const unnamed = visible.filter(({ label }) => label !== '').length - placed.length;
  const height = (rows.length + Math.min(1, unnamed)) * ROW_PIXELS;
  if (unnamed > 0)
    plot.over
      .appendChild(element('div', 'event-label note', `and ${unnamed} more`))
      .style.setProperty('--lift', `${height}px`);
  plot.root.style.paddingTop = `${height}px`;
}

export const plotData = (x: readonly number[], lines: readonly Line[]): uPlot.AlignedData => [
  [...x],
  ...lines.map(({ values }) => [...values]),
];

/** Calls `redraw` when the page's width or colour scheme changes. A canvas does not adapt to either automatically. */
export function onRestyle(redraw: () => void): void {
  let width = document.body.clientWidth;
  new ResizeObserver(() => {
    if (width === document.body.clientWidth) return;
    width = document.body.clientWidth;
    redraw();
  }).observe(document.body);
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', redraw);
}
