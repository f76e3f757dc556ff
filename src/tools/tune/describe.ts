/** Turns the report of `scriptorium tune` into sentences for the user, and into code and settings to paste. */

import { formatCount, formatMicros, formatShare } from '../../base/format.ts';
import { freshSegmentsOf } from '../load/hardware.ts';
import { doubtsAbout, doubtsAboutRounds } from '../load/noise.ts';
import { keeps } from './goal.ts';
import { chooseLoad, type Load, type Point, WORTH } from './load-choice.ts';
import { ownerOf, type Setting } from './settings.ts';
import { isMachine, type TuneReport } from './tune.ts';

const WITHOUT_MACHINE = 'This load ran without a state machine. Yours will add time; use --machine to include it.';

const depthInWords = (number: number): string => `queue depth ${formatCount(number)}`;

/** Returns the word for what a call carries, `command` or `entry`, in the plural unless `number` is 1. */
export const unitOf = ({ workload }: TuneReport, number = 2): string =>
  (workload === 'journal' ? ['entry', 'entries'] : ['command', 'commands'])[number === 1 ? 0 : 1]!;

export const settingInWords = (setting: Setting | null): string =>
  setting === null ? 'defaults' : `${setting.option} ${setting.value}`;

/** Explains the chosen number of calls in flight, by comparing it with half and twice as many. */
function whyThisManyCalls({ choice: { point }, goal, points }: TuneReport): string {
  const withCalls = (queueDepth: number): Point | undefined =>
    points.find((other) => other.batch === point.batch && other.queueDepth === queueDepth);
  const half = withCalls(point.queueDepth / 2);
  const twice = withCalls(point.queueDepth * 2);
  const lost = half === undefined ? 0 : 1 - half.throughput / point.throughput;
  const less = lost > 0 ? `half the depth gives ${formatShare(lost)} less throughput, and ` : '';
  const more =
    twice === undefined
      ? 'a deeper queue was not tried'
      : keeps(goal, twice.latencyMicros)
        ? `a deeper queue adds latency and gains less than ${formatShare(WORTH)} throughput`
        : `twice the depth does not meet ${goal?.text}`;
  return `Queue depth ${formatCount(point.queueDepth)}: ${less}${more}.`;
}

/** Explains the chosen batch size, by comparing it with calls of a single command. */
function whyThisManyPerCall(report: TuneReport): string {
  const { goal, points } = report;
  const { batch } = report.choice.point;
  const perCall = `${formatCount(batch)} ${unitOf(report, batch)} per call`;
  if (report.workload === 'typed') return `${perCall}: the client already batches concurrent calls.`;
  if (points.every((point) => point.batch === 1)) return `${perCall}: larger calls were not measured.`;
  if (batch === 1) {
    const condition = goal === null ? '' : ` that meet ${goal.text}`;
    return `${perCall}: larger calls${condition} give less than ${formatShare(WORTH)} more throughput.`;
  }
  const single = chooseLoad(
    points.filter((point) => point.batch === 1),
    goal,
  );
  const without = single?.isKept
    ? `with one per call, the best is ${formatCount(single.point.throughput)}/s, at ${depthInWords(single.point.queueDepth)}`
    : `with one per call, no number of calls meets ${goal?.text}`;
  return `${perCall}: ${without}.`;
}

/**
 * Returns the conclusion about the servers' settings, for both the terminal output and the HTML report. In the result,
 * `advised` is the setting that the user should configure, or null if there is none.
 */
export function verdictOf({ abRun, applied, isRunning, goal }: TuneReport) {
  const kind = applied?.kind ?? abRun?.verdict.kind ?? 'unmeasured';
  const setting = abRun?.setting ?? null;
  const other = settingInWords(setting);
  const defaults = isRunning ? 'the settings of the servers' : 'the defaults';
  const ratio = applied?.ratio ?? abRun?.verdict.ratio.median ?? 1;
  const gives = `${formatShare(Math.abs(ratio - 1))} ${ratio < 1 ? 'less' : 'more'} throughput`;
  const again = `measured again, it gave ${gives}`;
  const text = {
    unmeasured: `The measurement ended before ${defaults} were compared with others.`,
    unsure: `It cannot be told if ${other} beats ${defaults}: the rounds differ too much. Give more --seconds.`,
    level: `Keep ${defaults}: no other setting gains over ${formatShare(WORTH)} near this load${goal ? ` within ${goal.text}` : ''}.`,
    behind: `Set ${other}: it gives ${gives} than ${defaults}.${isRunning ? ' tune --apply would set it.' : ''}`,
    kept: `Applied ${other}: ${again}. A server loses it when it restarts, unless it is in its settings file. tune --undo takes it back.`,
    stored: `Applied ${other}: ${again}. It is in the fleet's settings.toml, and outlasts restarts. tune --undo takes it back.`,
    worse: `Went back from ${other} to ${defaults}: ${again}${ratio < 1 ? '' : `, but missed ${goal?.text}`}.`,
    unconfirmed: `Went back from ${other} to ${defaults}: the measurement ended before it was confirmed.`,
    unknown: `Some servers may have kept ${other}: status shows which, and tune --undo takes it back.`,
  }[kind];
  const isSure = ['level', 'behind', 'kept', 'stored', 'worse'].includes(kind);
  return { text, isSure, advised: kind === 'behind' || kind === 'kept' ? setting : null };
}

export function warningsOf({ noise, spread, isComplete, choice, goal, absences }: TuneReport) {
  const found = [...doubtsAbout(noise), ...absences];
  if (!isComplete) found.push('The measurement ended before everything was tried. Give it more time.');
  if (!choice.isKept) found.push(`No load meets ${goal?.text}. The chosen one has the lowest latency.`);
  return [...found, ...doubtsAboutRounds(spread)];
}

export const loadInWords = (report: TuneReport, { queueDepth, batch }: Load): string =>
  `${depthInWords(queueDepth)} with ${formatCount(batch)} ${unitOf(report, batch)} per call`;

export function summaryOf(report: TuneReport): readonly string[] {
  const { point, isKept } = report.choice;
  const { limit } = report;
  const { p50, p99 } = point.latencyMicros;
  const gives = `${formatCount(point.throughput)} ${unitOf(report)}/s, p50 ${formatMicros(p50)}, p99 ${formatMicros(p99)}`;
  return [
    ...warningsOf(report),
    ...freshSegmentsOf(report.hardware),
    `Best here: ${loadInWords(report, point)}. ${report.abRun?.verdict.kind === 'behind' ? 'Before any change, that' : 'That'} gives ${gives}.`,
    ...(isKept ? [whyThisManyCalls(report), whyThisManyPerCall(report)] : []),
    ...(limit === null ? [] : [`What limits this load: ${limit.what}. What would help: ${limit.remedy}.`]),
    verdictOf(report).text,
    ...(report.workload === 'journal' || isMachine(report) ? [] : [WITHOUT_MACHINE]),
  ];
}

const TYPED_START = `import { isRefusal, machineClient } from 'scriptorium/machine';
const { commands } = machineClient(client); // next() gives your next { name, input }, or null
const refused = (error) => (isRefusal(error) ? console.warn(error.code) : Promise.reject(error));
`;

/** Returns sample code that makes calls with the chosen batch size and number of calls in flight. */
export function codeOf(report: TuneReport): string {
  const { queueDepth, batch } = report.choice.point;
  const { workload } = report;
  const unit = unitOf(report, batch);
  const next = batch === 1 ? `next()` : `next(${batch})`;
  const { advised } = verdictOf(report);
  const options = advised === null ? '' : `, ${advised.option}: ${advised.value}`;
  const rest = `${batch === 1 ? '' : 'Batch'}(${unit})`;
  const [start, call] =
    workload === 'journal'
      ? [`const log = await DurableLog.open({ directory${options} });\n`, `log.append${rest}`]
      : workload === 'typed'
        ? [TYPED_START, 'commands[command.name](command.input).catch(refused)']
        : ['', `client.propose${rest}`];
  return `${start}async function caller() {
  for (let ${unit} = ${next}; ${unit} !== null; ${unit} = ${next})
    await ${call};
}
await Promise.all(Array.from({ length: ${queueDepth} }, caller)); // ${depthInWords(queueDepth)}`;
}

/** Returns the lines to add to the servers' settings file, or null if nothing should be added. */
export function settingsFileOf(report: TuneReport): string | null {
  const { advised } = verdictOf(report);
  if (advised === null || report.workload === 'journal') return null;
  return `# For the settings file of the servers (--config), which they read when they start.
[${ownerOf(advised)}]
${advised.option.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)} = ${advised.value}`;
}
