/** Draws the charts that a report page carries as JSON. */
import { type Chart, formatClock } from './data.ts';
import {
  byId,
  colourOf,
  css,
  formatValue,
  onRestyle,
  plotData,
  precise,
  themedAxis,
  valueAxis,
  valueScale,
} from './plots.ts';

const SECOND_STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600];
const INTEGER_STEPS = [1, 10, 100, 1e3, 1e4].flatMap((scale) => [scale, 2 * scale, 5 * scale]);

/** Whether the labels of the ticks are too long to stand side by side. */
const isCrowded = ({ ticks = [] }: Chart['x']): boolean => ticks.reduce((sum, { label }) => sum + label.length, 0) > 60;

function ticksOf(x: Chart['x']): uPlot.Axis {
  const { isTime, ticks, values } = x;
  if (isTime) return { incrs: SECOND_STEPS, space: 60, values: (_, splits) => splits.map(formatClock) };
  if (ticks === undefined) return values.every(Number.isInteger) ? { incrs: INTEGER_STEPS } : {};
  const slanted = isCrowded(x) && { rotate: -25, size: 95 };
  return { splits: ticks.map(({ at }) => at), values: ticks.map(({ label }) => label), ...slanted };
}

/** What the legend calls the position under the pointer. */
function positionName({ x, bands = [] }: Chart, at: number | null): string {
  if (at === null) return '';
  if (x.isTime)
    return `${formatClock(at)} ${bands.find(({ from, to }) => from <= at + 0.5 && to > at - 0.5)?.label ?? ''}`;
  // Between named ticks the position itself means nothing to a reader: it may be a logarithm.
  const [nearest] = x.ticks?.toSorted((one, other) => Math.abs(one.at - at) - Math.abs(other.at - at)) ?? [];
  if (nearest === undefined) return precise(at);
  return Math.abs(nearest.at - at) < 1e-9 ? nearest.label : `about ${nearest.label}`;
}

function seriesOf({ series, unit, x, isBars, isConnected = false }: Chart): uPlot.Series[] {
  return series.map(({ name, isDots }, at) => {
    const fill = colourOf(at);
    const value: uPlot.Series.Value = (_, found) => formatValue(found, unit);
    const line = { label: name, stroke: fill, width: 2, spanGaps: isConnected, value };
    if (isBars) {
      const align = series.length === 1 ? 0 : at === 0 ? -1 : 1;
      const paths = uPlot.paths.bars!({ size: [0.8 / series.length, 60], align });
      return { ...line, fill, width: 0, points: { show: false }, paths };
    }
    if (isDots) return { ...line, paths: () => null, points: { show: true, size: 8, fill } };
    return { ...line, points: { show: x.values.length <= 40 } };
  });
}

const pixelOf = (plot: uPlot, at: number): number =>
  Math.min(plot.bbox.left + plot.bbox.width, Math.max(plot.bbox.left, plot.valToPos(at, 'x', true)));

function shadeBands(plot: uPlot, { bands = [] }: Chart): void {
  plot.ctx.fillStyle = css('--band');
  for (const { from, to } of bands) {
    const left = pixelOf(plot, from);
    plot.ctx.fillRect(left, plot.bbox.top, Math.max(2, pixelOf(plot, to) - left - 2), plot.bbox.height);
  }
}

function labelBands(plot: uPlot, { bands = [] }: Chart): void {
  const { ctx, bbox } = plot;
  if (bands.length * 24 * devicePixelRatio >= bbox.width) return; // the labels would overlap
  const font = `${12 * devicePixelRatio}px system-ui`;
  for (const { from, label } of bands) {
    ctx.save();
    Object.assign(ctx, { textAlign: 'left', textBaseline: 'bottom', fillStyle: css('--ink'), font });
    ctx.translate(pixelOf(plot, from), bbox.top + 4 * devicePixelRatio);
    ctx.rotate(Math.PI / 2);
    ctx.fillText(label, 0, 0);
    ctx.restore();
  }
}

function drawChart(chart: Chart, target: HTMLElement): uPlot {
  const { x } = chart;
  const range: uPlot.Range.Function = (_, min, max) => [min - 0.6, max + 0.6];
  const options: uPlot.Options = {
    width: target.clientWidth,
    height: 300,
    padding: [8, 28, 0, isCrowded(x) ? 28 : 0],
    scales: { x: { time: false, ...(chart.isBars && { range }) }, y: valueScale(chart.isLogarithmic) },
    axes: [{ ...themedAxis(), ...ticksOf(x), label: x.label, labelSize: 22 }, valueAxis(chart.unit)],
    series: [{ label: x.isTime ? 'at' : x.label, value: (_, at) => positionName(chart, at) }, ...seriesOf(chart)],
    hooks: { drawClear: [(plot) => shadeBands(plot, chart)], draw: [(plot) => labelBands(plot, chart)] },
  };
  return new uPlot(options, plotData(x.values, chart.series), target);
}

const charts: readonly Chart[] = JSON.parse(byId('charts').textContent);
const drawAll = (): uPlot[] =>
  [...document.querySelectorAll<HTMLElement>('.plot')].map((target, at) => drawChart(charts[at]!, target));

let plots = drawAll();
onRestyle(() => {
  for (const plot of plots) plot.destroy();
  plots = drawAll();
});
