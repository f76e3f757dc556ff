/** Keeps the dashboard current. All text of servers becomes text nodes, never markup. */
import type { DashboardData, Line } from './data.ts';
import { byId, colourOf, css, onRestyle, plotData, themedAxis, valueAxis, valueScale } from './plots.ts';

/** The last answer of the server. */
let shown: DashboardData | null = null;
/** By the id of their element. */
const plots = new Map<string, { readonly plot: uPlot; readonly names: string }>();

function element(tag: string, className: string, ...children: readonly (Node | string)[]): HTMLElement {
  const created = Object.assign(document.createElement(tag), { className });
  created.append(...children);
  return created;
}

function timeOf(ageMillis: number): string {
  const at = new Date(Date.now() - ageMillis);
  const day = at.toDateString() === new Date().toDateString() ? '' : `${at.toLocaleDateString()} `;
  return day + at.toLocaleTimeString();
}

function figureOf({ label, value, note, health, ageMillis }: DashboardData['figures'][number]): HTMLElement {
  const time = ageMillis === null ? null : timeOf(ageMillis);
  const when = time === null ? '' : label === 'Leader' ? `since ${time}, ` : `at ${time}: `;
  const parts = [element('div', 'note', label), element('div', 'value', value), element('div', 'note', when + note)];
  return element('div', `figure ${health}`, ...parts);
}

function rowsOf({ head, rows }: DashboardData['tables'][number]): HTMLElement[] {
  const cellOf = (cell: string, at: number, why: string): HTMLElement =>
    head[at] === 'state' ? element('td', 'state', why ? `${cell}: ${why}` : cell) : element('td', '', cell);
  return [
    element('tr', '', ...head.map((cell) => element('th', '', cell))),
    ...rows.map(({ health, cells, why }) => element('tr', health, ...cells.map((cell, at) => cellOf(cell, at, why)))),
  ];
}

const eventOf = ({ kind, ageMillis, ago, text }: DashboardData['events'][number]): HTMLElement =>
  element('li', kind, element('time', '', `${timeOf(ageMillis)} (${ago})`), element('span', '', text));

/** Vertical lines where a server was lost, and on top of those where another worker became leader. */
function drawMarks(plot: uPlot): void {
  const { ctx, bbox } = plot;
  const marks = ['lost', 'leader'].flatMap((kind) => shown?.events.filter((event) => event.kind === kind) ?? []);
  for (const { kind, ageMillis, text } of marks) {
    const left = plot.valToPos((Date.now() - ageMillis) / 1000, 'x', true);
    if (left < bbox.left || left > bbox.left + bbox.width) continue;
    ctx.save();
    ctx.strokeStyle = ctx.fillStyle = css(kind === 'leader' ? '--mark' : '--bad');
    ctx.setLineDash([4, 4]);
    ctx.stroke(new Path2D(`M ${left} ${bbox.top} v ${bbox.height}`));
    const isLate = left > bbox.left + bbox.width * 0.8;
    Object.assign(ctx, { font: `${11 * devicePixelRatio}px system-ui`, textAlign: isLate ? 'right' : 'left' });
    const label = kind === 'leader' ? text.split(' ', 2).join(' ') : '';
    ctx.fillText(label, left + (isLate ? -4 : 4) * devicePixelRatio, bbox.top + 10 * devicePixelRatio);
    ctx.restore();
  }
}

function drawChart(id: string, unit: string, lines: readonly Line[], intervalMillis: number): void {
  const length = Math.max(0, ...lines.map(({ values }) => values.length));
  const end = Date.now();
  const times = Array.from({ length }, (_, at) => (end - (length - 1 - at) * intervalMillis) / 1000);
  const names = lines.map(({ name }) => name).join();
  const known = plots.get(id);
  if (known?.names === names) {
    known.plot.setData(plotData(times, lines));
    return;
  }
  const style = { width: 2, spanGaps: true, points: { show: false } };
  const options: uPlot.Options = {
    width: byId(id).clientWidth,
    height: 190,
    padding: [6, 8, 0, 0],
    scales: { x: { time: true }, y: valueScale(unit === 'µs') },
    axes: [themedAxis(), valueAxis(unit)],
    series: [{}, ...lines.map(({ name }, at) => ({ ...style, label: name, stroke: colourOf(at) }))],
    legend: { live: false, show: lines.length > 1 },
    cursor: { show: false },
    hooks: { draw: [drawMarks] },
  };
  known?.plot.destroy();
  plots.set(id, { names, plot: new uPlot(options, plotData(times, lines), byId(id)) });
}

function draw(): void {
  if (shown === null) return;
  const { clusterId, figures, tables, events, charts } = shown;
  byId('cluster').textContent = `cluster ${clusterId}, ${timeOf(0)}`;
  byId('figures').replaceChildren(...figures.map(figureOf));
  byId('scribes').replaceChildren(...rowsOf(tables[0]!));
  byId('workers').replaceChildren(...rowsOf(tables[1]!));
  byId('events').replaceChildren(...events.map(eventOf));
  drawChart('throughput', '/s', charts.throughput, charts.intervalMillis);
  drawChart('commits', 'µs', charts.commits, charts.intervalMillis);
  drawChart('delays', 'µs', charts.scribes, charts.intervalMillis);
}

function showVerdict(health: string, problems: readonly string[]): void {
  const textContent =
    problems.length === 0 ? '✓ all is well' : `${health === 'bad' ? '✗' : '!'} ${problems.join('; ')}`;
  Object.assign(byId('verdict'), { className: health, textContent });
}

async function poll(): Promise<void> {
  try {
    const answer = await fetch('cluster', { signal: AbortSignal.timeout(5000) });
    if (!answer.ok) throw new Error(await answer.text());
    shown = (await answer.json()) as DashboardData;
  } catch (error) {
    document.body.className = 'stale';
    const reason = (error as Error).message;
    showVerdict('bad', [`${location.host} does not answer: these figures are old. Try another server. (${reason})`]);
    return;
  } finally {
    setTimeout(poll, 1000);
  }
  document.body.className = '';
  showVerdict(shown.health, shown.problems);
  draw();
}

onRestyle(() => {
  for (const { plot } of plots.values()) plot.destroy();
  plots.clear();
  draw();
});
void poll();
