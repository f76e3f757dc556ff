/** Turns the report of `scriptorium tune` into headline results and sentences, and into code and settings to paste. */

import { formatCount, formatCounted, formatMicros, formatShare, formatSize, formatSpeed } from '../../base/format.ts';
import { type Headline, phraseTile, type Tile } from '../../ops/web/report-page.ts';
import { limitTile } from '../bench/summary.ts';
import { freshSegmentsOf } from '../load/hardware.ts';
import { doubtsAbout, doubtsAboutRounds, doubtsAboutSamples } from '../load/noise.ts';
import { refusalsOf } from '../machine/costs.ts';
import { keeps, percentileName, percentileOf } from './goal.ts';
import { chooseLoad, WORTH } from './load-choice.ts';
import { keyOf, ownerOf, type Setting } from './settings.ts';
import { isMachine, isRealistic, type TuneReport } from './tune.ts';

const WITHOUT_MACHINE = 'This load ran without a state machine. Yours will add time; use --machine to include it.';

const lacksMachine = (report: TuneReport): boolean => report.workload !== 'journal' && !isMachine(report);

const depthInWords = (number: number): string => `queue depth ${formatCount(number)}`;

/** Returns the word for what a call carries, `command` or `entry`, in the plural unless `number` is 1. */
export const unitOf = ({ workload }: TuneReport, number = 2): string =>
  (workload === 'journal' ? ['entry', 'entries'] : ['command', 'commands'])[number === 1 ? 0 : 1]!;

/** Names an option as the user must write it: as a flag of a server, or as an option of `DurableLog.open`. */
export const optionName = ({ workload }: TuneReport, option: Setting['option']): string =>
  workload === 'journal' ? option : `--${keyOf(option)}`;

export const defaultOf = ({ defaults }: TuneReport, option: Setting['option']): string =>
  String(defaults[option] ?? 'adaptive');

/** Explains the chosen number of calls in flight, by comparing it with fewer and with twice as many. */
function whyThisManyCalls({ choice: { point }, goal, points, abRun, applied }: TuneReport): string {
  const alike = points.filter(({ batch }) => batch === point.batch);
  // A better setting can be reported with twice the depth that the defaults need. The figures below would argue for half.
  const half = alike.find(({ queueDepth }) => 2 * queueDepth === point.queueDepth);
  const hasBetterSetting = ['behind', 'kept', 'stored'].includes(applied?.kind ?? abRun?.verdict.kind ?? '');
  if (hasBetterSetting && half !== undefined && half.throughput >= (1 - WORTH) * point.throughput)
    return `Queue depth ${formatCount(point.queueDepth)}: the better setting was measured at this depth. Without that setting, ${depthInWords(half.queueDepth)} is enough.`;
  // On a noisy host, half the depth may do worse than a quarter, and would overstate what the chosen depth gains.
  const [lower] = alike
    .filter(({ queueDepth }) => queueDepth < point.queueDepth)
    .sort((left, right) => right.throughput - left.throughput);
  const twice = alike.find(({ queueDepth }) => queueDepth === 2 * point.queueDepth);
  const less =
    lower !== undefined && lower.throughput < point.throughput
      ? `${depthInWords(lower.queueDepth)} gives ${formatShare(1 - lower.throughput / point.throughput)} less throughput, and `
      : '';
  const more =
    twice === undefined
      ? 'a deeper queue was not tried'
      : keeps(goal, twice.latencyMicros)
        ? `a deeper queue adds latency and gains less than ${formatShare(WORTH)} throughput`
        : `twice the depth does not meet ${goal?.text} (${formatMicros(twice.latencyMicros[percentileOf(goal)])})`;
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
function verdictOf(report: TuneReport) {
  const { abRun, applied, isRunning, goal } = report;
  const kind = applied?.kind ?? abRun?.verdict.kind ?? 'unmeasured';
  const setting = abRun?.setting ?? null;
  const other = setting && `${optionName(report, setting.option)} ${setting.value}`;
  const before = setting && `${isRunning ? 'the value' : 'the default'} ${defaultOf(report, setting.option)}`;
  const defaults = isRunning ? 'the current settings' : 'the defaults';
  const ratio = applied?.ratio ?? abRun?.verdict.ratio.median ?? 1;
  const gives = `${formatShare(Math.abs(ratio - 1))} ${ratio < 1 ? 'less' : 'more'} throughput`;
  const again = `measured again, it gave ${gives} than ${before}`;
  const text = {
    unmeasured: `Not compared: the measurement ended before ${defaults} were compared with others.`,
    unsure: `No clear gain: ${other} looked best at first, but repeated rounds vary too much to show that it beats ${before}. Change nothing, or give more --seconds.`,
    level: `Keep ${defaults}: no gain over ${formatShare(WORTH)} was confirmed near this load${goal ? ` within ${goal.text}` : ''}.`,
    behind: `Set ${other}: it gives ${gives} than ${before}.${isRunning && isRealistic(report) ? ' tune --apply would set it.' : ''}`,
    kept: `Applied ${other}: ${again}. A server loses it when it restarts, unless it is in its settings file. tune --undo takes it back.`,
    stored: `Applied ${other}: ${again}. It is in the fleet's settings.toml, and outlasts restarts. tune --undo takes it back.`,
    worse: `Went back from ${other} to ${defaults}: ${again}${ratio < 1 ? '' : `, but missed ${goal?.text}`}.`,
    unconfirmed: `Went back from ${other} to ${defaults}: the measurement ended before it was confirmed.`,
    withheld: `Did not apply ${other}: your state machine threw errors or refused most calls, so the load was not realistic. Fix that, and run tune again.`,
    unknown: `Some servers may have kept ${other}: status shows which, and tune --undo takes it back.`,
  }[kind];
  const isSure = ['level', 'behind', 'kept', 'stored', 'worse'].includes(kind);
  return { text, isSure, advised: kind === 'behind' || kind === 'kept' ? setting : null };
}

/** Returns the reasons not to trust the chosen load. */
function doubtsOf({ noise, rounds, isComplete, choice, goal, absences, refusedShare }: TuneReport): string[] {
  return [
    ...doubtsAbout(noise),
    ...absences,
    ...refusalsOf({ commands: [], refusedShare }),
    ...(isComplete ? [] : ['The measurement ended before everything was tried, so a longer run may choose otherwise.']),
    ...doubtsAboutRounds(rounds),
    ...doubtsAboutSamples(choice.point.latencyMicros, percentileOf(goal)),
  ];
}

function verdictTile(report: TuneReport): Tile {
  const { goal, choice } = report;
  const label = 'Verdict';
  if (report.thrown !== null) return { label, value: '✗ Machine errors', note: report.thrown, health: 'bad' };
  if (!choice.isKept) return { label, value: '✗ Target missed', note: `no load meets ${goal?.text}`, health: 'bad' };
  const note = goal === null ? 'at any latency, since no --target was given' : `the best load meets ${goal.text}`;
  if (doubtsOf(report).length > 0) return { label, value: '! Figures in doubt', note, health: 'warning' };
  return { label, value: goal === null ? '✓ Best found' : '✓ Target met', note, health: 'good' };
}

/** Returns the doubts and the main results, for both the terminal and the page. */
export function headlineOf(report: TuneReport): Headline {
  const { goal, limit, abRun, choice } = report;
  const { batch, queueDepth, throughput, latencyMicros } = choice.point;
  const { text, isSure } = verdictOf(report);
  const when = abRun?.verdict.kind === 'behind' ? ', before any change of settings' : '';
  const other = percentileOf(goal) === 'p50' ? 'p99' : 'p50';
  const tiles: Tile[] = [
    verdictTile(report),
    {
      label: choice.isKept ? 'Best load' : 'Nearest load',
      value: `batch ${formatCount(batch)}, ${depthInWords(queueDepth)}`,
      note: `${formatCount(batch)} ${unitOf(report, batch)} per call`,
    },
    {
      label: 'Throughput',
      value: `${formatCount(throughput)} IOPS`,
      note: `${unitOf(report)} of ${formatSize(report.blockSize)}, ${formatSpeed(throughput * report.blockSize)}${lacksMachine(report) ? ', no state machine' : ''}${when}`,
    },
    {
      label: `Latency, ${percentileName(goal)}`,
      value: formatMicros(latencyMicros[percentileOf(goal)]),
      note: `${formatCounted(latencyMicros.count, 'sample')}, ${other} ${formatMicros(latencyMicros[other])}`,
    },
    { ...phraseTile('Settings', text.replace(/\.$/, '')), ...(!isSure && { health: 'warning' }) },
  ];
  return { warnings: doubtsOf(report), tiles, ...(limit !== null && { limit: limitTile(limit) }) };
}

/** Says in which ways a real load may differ from the measured load. */
export const caveatsOf = (report: TuneReport): string[] => [
  ...freshSegmentsOf(report.hardware),
  ...(lacksMachine(report) ? [WITHOUT_MACHINE] : []),
];

/** Says why the chosen load is better than its neighbours. */
export const reasonsOf = (report: TuneReport): string[] =>
  report.choice.isKept ? [whyThisManyCalls(report), whyThisManyPerCall(report)] : [];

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

/** Returns the lines for the servers' settings file, which also name the option of `startNode`, or null if none. */
export function settingsFileOf(report: TuneReport): string | null {
  const { advised } = verdictOf(report);
  if (advised === null || report.workload === 'journal') return null;
  return `# If you call startNode, give every node the option ${advised.option}: ${advised.value}
# Otherwise add these lines to the settings file that the servers read at their start (--config).
# For scriptorium node, write [node] in place of [${ownerOf(advised)}].
[${ownerOf(advised)}]
${keyOf(advised.option)} = ${advised.value}`;
}
