/**
 * The script of a report page (../report-page.ts), which runs in the browser. It draws the charts whose data are
 * embedded in the page as JSON.
 */
import { type Chart, formatClock, type Line } from './data.ts';
import {
  byId,
  colourOf,
  drawEvents,
  element,
  formatValue,
  onRestyle,
  plotData,
  themedAxis,
  valueAxis,
  valueScale,
} from './plots.ts';

/** The allowed distances between the ticks of a time axis, in seconds. */
const SECOND_STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600];

function axisOf({ scale, values, names = [] }: Chart['x']): uPlot.Axis {
  if (scale === 'logarithmic') return { ...valueAxis('', true), size: 28 };
  if (scale === 'names') return { ...themedAxis(), splits: [...values], values: [...names] };
  return { ...themedAxis(), incrs: SECOND_STEPS, space: 60, values: (_, splits) => splits.map(formatClock) };
}

function scaleOf({ scale }: Chart['x']): uPlot.Scale {
  if (scale === 'logarithmic') return { time: false, ...valueScale(true) };
  const range: uPlot.Range.Function = (_, min, max) =>
    scale === 'time' ? [Math.floor(min), Math.floor(max) + 1] : [min - 0.2, max + 0.2];
  return { time: false, range };
}

/** Returns a uPlot path builder that connects the points of a line in its own `order` instead of from left to right. */
const pathInOrder =
  ({ x }: Chart, { values, order = [] }: Line): uPlot.Series.PathBuilder =>
  (plot) => {
    const stroke = new Path2D();
    for (const at of order)
      stroke.lineTo(plot.valToPos(x.values[at]!, 'x', true), plot.valToPos(values[at]!, 'y', true));
    return { stroke };
  };

const seriesOf = (chart: Chart): uPlot.Series[] =>
  chart.series.map((line, at) => ({
    label: line.name,
    stroke: colourOf(at),
    width: 2,
    value: (_, found) => formatValue(found, chart.unit),
    points: { show: line.order !== undefined || line.values.length <= 40, size: 6, fill: colourOf(at) },
    ...(line.order !== undefined && { paths: pathInOrder(chart, line) }),
  }));

const overlap = (one: DOMRect, other: DOMRect): boolean =>
  one.left < other.right && other.left < one.right && one.top < other.bottom && other.top < one.bottom;

/** Draws the chart's goal line and the labels of its points. */
function drawLabels(plot: uPlot, { labels = [], goal }: Chart): void {
  for (const old of plot.root.querySelectorAll('.goal, .ring, .point-label')) old.remove();
  const put = (className: string, text: string, left: number, top: number): HTMLElement => {
    const added = plot.over.appendChild(element('div', className, text));
    Object.assign(added.style, { left: `${left}px`, top: `${top}px` });
    return added;
  };
  if (goal !== undefined) put('goal', goal.label, 0, plot.valToPos(goal.value, 'y'));
  const taken: DOMRect[] = [];
  const chosen: DOMRect[] = [];
  for (const { x, y, text, series, isChosen } of labels) {
    const left = plot.valToPos(x, 'x');
    const top = plot.valToPos(y, 'y');
    if (isChosen) taken.push(put('ring', '', left, top).getBoundingClientRect());
    const label = put(isChosen ? 'point-label chosen' : 'point-label', text, left, top);
    if (!isChosen) label.style.color = colourOf(series);
    // A chosen point is one that the report highlights, such as the best result. It has a ring, and its label is never
    // left out. If that label overlaps the label of another chosen point, move it up until it is clear.
    for (let lift = 4; isChosen && chosen.some((other) => overlap(label.getBoundingClientRect(), other)); lift += 4)
      label.style.top = `${top - lift}px`;
    const box = label.getBoundingClientRect();
    if (isChosen) chosen.push(box);
    if (!isChosen && taken.some((other) => overlap(box, other))) label.remove();
    else taken.push(box);
  }
}

function drawChart(chart: Chart, target: HTMLElement): uPlot {
  const { x, unit, isLogarithmic = false, events = [] } = chart;
  const nameAt: uPlot.Series.Value = (_plot, value, _series, at) =>
    at === null ? '' : (x.names?.[at] ?? formatClock(value));
  const options: uPlot.Options = {
    width: target.clientWidth,
    height: x.scale === 'logarithmic' ? 360 : 260,
    padding: [8, 20, 0, 0],
    scales: { x: scaleOf(x), y: valueScale(isLogarithmic, chart.goal?.value) },
    axes: [{ ...axisOf(x), label: x.label, labelSize: 20 }, valueAxis(unit, isLogarithmic)],
    series: [{ label: 'at', value: nameAt }, ...seriesOf(chart)],
    cursor: { drag: { x: x.scale === 'time' } },
    hooks: { draw: [(plot) => drawEvents(plot, events), (plot) => drawLabels(plot, chart)] },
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
