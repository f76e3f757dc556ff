/** What the charts of the dashboard and of the reports share: colours, axes and numbers. */
import type { Line } from './data.ts';

const COLOURS = ['#3b6fd4', '#d9480f', '#2b8a3e', '#9c36b5', '#c29000', '#0b7285', '#c2255c', '#5c940d'];
export const colourOf = (series: number): string => COLOURS[series % COLOURS.length]!;

export const byId = (id: string): HTMLElement => document.getElementById(id)!;
export const css = (name: string): string => getComputedStyle(document.documentElement).getPropertyValue(name);

export const precise = (value: number): string => Number(value.toPrecision(3)).toString();
const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

/** The unit `µs` is shown as µs, ms or s. The titles name all other units. */
export function formatValue(value: number | null | undefined, unit: string): string {
  if (value === null || value === undefined) return '';
  if (unit !== 'µs') return compact.format(value);
  if (value >= 1e6) return `${precise(value / 1e6)} s`;
  return value >= 1000 ? `${precise(value / 1000)} ms` : `${precise(value)} µs`;
}

export function themedAxis(): uPlot.Axis {
  return { stroke: css('--ink'), grid: { stroke: css('--line'), width: 1 }, ticks: { stroke: css('--line') } };
}

export function valueAxis(unit: string): uPlot.Axis {
  return { ...themedAxis(), size: 68, values: (_, splits) => splits.map((value) => formatValue(value, unit)) };
}

export const valueScale = (isLogarithmic = false): uPlot.Scale =>
  isLogarithmic ? { distr: 3 } : { range: (_, _min, max) => [0, max * 1.08 || 1] };

export const plotData = (x: readonly number[], lines: readonly Line[]): uPlot.AlignedData => [
  [...x],
  ...lines.map(({ values }) => [...values]),
];

/** A canvas keeps its size and colours, so it must be drawn again when the page's width or colour scheme changes. */
export function onRestyle(redraw: () => void): void {
  let width = document.body.clientWidth;
  new ResizeObserver(() => {
    if (width === document.body.clientWidth) return;
    width = document.body.clientWidth;
    redraw();
  }).observe(document.body);
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', redraw);
}
