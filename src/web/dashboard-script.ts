/** The dashboard's script, which runs in the browser. All text of servers becomes text nodes, never markup. */
export const DASHBOARD_SCRIPT = `
'use strict';
const COLOURS = ['#3b6fd4', '#d9480f', '#2b8a3e', '#9c36b5', '#c29000', '#0b7285', '#c2255c', '#5c940d'];
const byId = (id) => document.getElementById(id);
const css = (name) => getComputedStyle(document.documentElement).getPropertyValue(name);
const made = (tag, className, ...children) => {
  const element = document.createElement(tag);
  if (className) element.className = className;
  element.append(...children);
  return element;
};
const clock = (ageMillis) => {
  const at = new Date(Date.now() - ageMillis);
  const day = at.toDateString() === new Date().toDateString() ? '' : at.toLocaleDateString() + ' ';
  return day + at.toLocaleTimeString();
};
const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });
const precise = (value) => Number(value.toPrecision(3)).toString();
const micros = (value) => value >= 1e6 ? precise(value / 1e6) + ' s' : value >= 1000 ? precise(value / 1000) + ' ms' : precise(value) + ' µs';

function drawFigures(figures) {
  byId('figures').replaceChildren(...figures.map(({ label, value, note, health, ageMillis }) => {
    const when = ageMillis === null ? '' : 'at ' + clock(ageMillis) + ': ';
    const since = label === 'Leader' && ageMillis !== null ? 'since ' + clock(ageMillis) + ', ' : when;
    return made('div', 'figure ' + health, made('div', 'note', label), made('div', 'value', value), made('div', 'note', since + note));
  }));
}

function drawTable(id, { head, rows }) {
  const state = head.indexOf('state');
  byId(id).replaceChildren(made('tr', '', ...head.map((cell) => made('th', '', cell))), ...rows.map(({ health, cells, why }) =>
    made('tr', health, ...cells.map((cell, at) => at === state ? made('td', 'state', why ? cell + ': ' + why : cell) : made('td', '', cell)))));
}

function drawEvents(events) {
  byId('events').replaceChildren(...events.map(({ kind, ageMillis, ago, text }) =>
    made('li', kind, made('time', '', clock(ageMillis) + ' (' + ago + ')'), made('span', '', text))));
}

const plots = new Map();
let marks = [];
/** Vertical lines where another worker became leader, and where a server was lost. */
function drawMarks(plot) {
  const { ctx, bbox } = plot;
  for (const { kind, at, name } of marks) {
    const left = plot.valToPos(at, 'x', true);
    if (left < bbox.left || left > bbox.left + bbox.width) continue;
    ctx.save();
    ctx.strokeStyle = ctx.fillStyle = css(kind === 'leader' ? '--mark' : '--bad');
    ctx.setLineDash([4, 4]);
    ctx.beginPath();
    ctx.moveTo(left, bbox.top);
    ctx.lineTo(left, bbox.top + bbox.height);
    ctx.stroke();
    ctx.font = 11 * devicePixelRatio + 'px system-ui';
    const isLate = left > bbox.left + bbox.width * 0.8;
    ctx.textAlign = isLate ? 'right' : 'left';
    if (name) ctx.fillText(name, left + (isLate ? -4 : 4) * devicePixelRatio, bbox.top + 10 * devicePixelRatio);
    ctx.restore();
  }
}

/** All figures must stand before the first plot, which gets the width of its figure. */
function drawCharts(charts, intervalMillis) {
  while (byId('charts').children.length < charts.length)
    byId('charts').append(made('figure', '', made('h2', '', charts[byId('charts').children.length].title), made('div', 'plot')));
  charts.forEach((chart, at) => drawChart(byId('charts').children[at], chart, intervalMillis));
}

function drawChart(figure, { title, isTime, lines }, intervalMillis) {
  const length = Math.max(0, ...lines.map(({ values }) => values.length));
  const end = Date.now() / 1000;
  const times = Array.from({ length }, (_, at) => end - (length - 1 - at) * intervalMillis / 1000);
  const data = [times, ...lines.map(({ values }) => values)];
  const names = lines.map(({ name }) => name).join();
  let known = plots.get(title);
  if (known && known.names === names) {
    known.plot.setData(data);
    return;
  }
  known?.plot.destroy();
  const value = (number) => number == null ? '' : isTime ? micros(number) : compact.format(number);
  const axis = { stroke: css('--ink'), grid: { stroke: css('--line'), width: 1 }, ticks: { stroke: css('--line') } };
  const plot = new uPlot({
    width: figure.clientWidth - 34, height: 190, padding: [6, 8, 0, 0],
    scales: { x: { time: true }, y: isTime ? { distr: 3 } : { range: (_, least, most) => [0, most * 1.08 || 1] } },
    axes: [axis, { ...axis, values: (_, splits) => splits.map(value), size: 62 }],
    series: [{}, ...lines.map(({ name }, at) => ({ label: name, stroke: COLOURS[at % COLOURS.length], width: 2, spanGaps: true, points: { show: false } }))],
    legend: { live: false, show: lines.length > 1 }, cursor: { show: false },
    hooks: { draw: [drawMarks] },
  }, data, figure.querySelector('.plot'));
  plots.set(title, { plot, names });
}

let shown = null;
function draw(it) {
  shown = it;
  const verdict = byId('verdict');
  verdict.className = it.health;
  verdict.textContent = it.problems.length === 0 ? '✓ all is well' : (it.health === 'bad' ? '✗ ' : '! ') + it.problems.join('; ');
  byId('cluster').textContent = 'cluster ' + it.clusterId + ', ' + clock(0);
  drawFigures(it.figures);
  drawTable('scribes', it.tables[0]);
  drawTable('workers', it.tables[1]);
  drawEvents(it.events);
  marks = it.events.filter(({ kind }) => kind === 'leader' || kind === 'lost').map(({ kind, ageMillis, text }) =>
    ({ kind, at: (Date.now() - ageMillis) / 1000, name: kind === 'leader' ? text.split(' ').slice(0, 2).join(' ') : '' })).sort((one, other) => other.kind.localeCompare(one.kind));
  const { throughput, commits, scribes, intervalMillis } = it.charts;
  drawCharts([
    { title: 'Writes per second', lines: throughput },
    { title: 'Time until a write is durable', isTime: true, lines: commits },
    { title: 'Time until each scribe confirms a write', isTime: true, lines: scribes },
  ], intervalMillis);
  document.body.className = '';
}

async function refresh() {
  try {
    const answer = await fetch('cluster', { signal: AbortSignal.timeout(5000) });
    if (!answer.ok) throw new Error(await answer.text());
    draw(await answer.json());
  } catch (error) {
    document.body.className = 'stale';
    byId('verdict').className = 'bad';
    byId('verdict').textContent = '✗ ' + location.host + ' does not answer: these figures are old. Try another server. (' + error.message + ')';
  }
  setTimeout(refresh, 1000);
}

function drawAnew() {
  for (const { plot } of plots.values()) plot.destroy();
  plots.clear();
  if (shown) draw(shown);
}
let width = document.body.clientWidth;
new ResizeObserver(() => { if (width !== document.body.clientWidth) { width = document.body.clientWidth; drawAnew(); } }).observe(document.body);
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', drawAnew);
void refresh();
`;
