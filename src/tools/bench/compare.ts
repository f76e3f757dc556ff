/**
 * Compares the reports of several runs of `scriptorium bench`, and distinguishes real differences from noise. The first
 * run is the baseline. The headline results that are compared are called answers (see answer.ts).
 */
import type { Chart } from '../../ops/web/browser/data.ts';
import type { Page, Table, Tile } from '../../ops/web/report-page.ts';
import type { Answer } from './answer.ts';
import { ALONE, hostsTable, quorumCells } from './host-tables.ts';
import { openCurves, openPoints } from './load-curves.ts';
import { type BenchRun, RUN_SCHEMA } from './run.ts';
import { headingOf } from './run-table.ts';
import { absencesOf, formatIn, formatRange, labelOf, verdictOf, warningsOf } from './summary.ts';

/** One of the runs that are compared. */
export interface Contender {
  readonly name: string;
  readonly run: BenchRun;
  /** The price of all hosts of this run for one hour, in any currency. */
  readonly price?: number | undefined;
}

/** Parses a report file. Returns null if the text is not a complete report with the current schema. */
export function parseRun(text: string): BenchRun | null {
  try {
    const run: BenchRun = JSON.parse(text);
    if (run.schema !== RUN_SCHEMA) return null;
    comparisonOf([{ name: '', run }]); // throws if a field is missing that a comparison needs
    const values = run.answers.flatMap(({ value, range }) => [value, ...(range === null ? [] : [range[0], range[1]])]);
    return values.every((it) => Number.isFinite(it) && it >= 0) ? run : null;
  } catch {
    return null;
  }
}

/** Returns how many times better `answer` is than `other`. For a latency, a lower value is better. */
const gainOf = (answer: Answer, other: Answer): number =>
  answer.value === other.value ? 1 : (answer.value / other.value) ** (answer.unit === 'µs' ? -1 : 1);

/**
 * Classifies `answer` relative to `other`. A difference counts only if the two confidence intervals do not overlap at
 * all. The test is so strict because an interval reflects only the variation within one run, and separate runs vary
 * more than that.
 */
export function differenceOf(
  answer: Answer,
  other: Answer,
): 'better' | 'worse' | 'within the noise' | 'too short to tell' {
  if (answer.range === null || other.range === null) return 'too short to tell';
  if (answer.range[0] <= other.range[1] && other.range[0] <= answer.range[1]) return 'within the noise';
  return gainOf(answer, other) > 1 ? 'better' : 'worse';
}

const answerIn = ({ run }: Contender, name: string): Answer | undefined => run.answers.find((it) => it.name === name);

/** Returns one list for each answer name that occurs in all runs. Each list holds that answer from every run. */
export const commonAnswers = (all: readonly Contender[]): Answer[][] =>
  all[0]!.run.answers
    .map(({ name }) => all.flatMap((it) => answerIn(it, name) ?? []))
    .filter(({ length }) => length === all.length);

/**
 * The leniency of the regression check for a difference that may be noise. If two confidence intervals overlap, the
 * check multiplies its threshold by this factor. The factor is above 0 so that a large regression still fails: a single
 * stall can make a confidence interval wide enough to overlap any other.
 */
const EXCUSED = 0.5;

const workOf = ({ run }: Contender): string => `${run.steps[0]!.load.workload} (${run.steps[0]!.load.mode})`;

/**
 * The regression check. Returns a message for each failure, or an empty list if all runs pass. A run fails if:
 * - it is inconclusive, or a server stopped answering or leading during the run;
 * - it measured another workload than the baseline;
 * - one of its answers is missing, or is less than `share` (0 to 1) times as good as the baseline's.
 */
export const failuresOf = (all: readonly Contender[], share: number): string[] =>
  all.flatMap((contender) => {
    const baseline = all[0]!;
    const { health, value, note } = verdictOf(contender.run);
    if (health !== 'good') return `${contender.name}: ${value.slice(2)}: ${note}`;
    const [absence] = absencesOf(contender.run);
    if (absence !== undefined) return `${contender.name}: ${absence}`;
    if (workOf(contender) !== workOf(baseline))
      return `${contender.name}: it measures ${workOf(contender)} instead of ${workOf(baseline)}`;
    return baseline.run.answers.flatMap((old) => {
      const now = answerIn(contender, old.name);
      if (!now?.value) return `${contender.name}: ${old.name}: ${now ? 'none was found' : 'not measured'}`;
      if (gainOf(now, old) >= share * (differenceOf(now, old) === 'within the noise' ? EXCUSED : 1)) return [];
      const advice = differenceOf(now, old) === 'worse' ? '' : '; if that is noise, measure for more --seconds';
      return `${contender.name}: ${old.name}: ${formatIn(now.unit, now.value)} instead of ${formatIn(old.unit, old.value)}${advice}`;
    });
  });

/** Formats the cost of a million writes, given a rate in writes per second and a price per hour. */
const costOf = ({ value }: Answer, price: number): string =>
  value === 0 ? '' : ((price / 3600 / value) * 1e6).toLocaleString('en', { maximumSignificantDigits: 2 });

function answerTable(answers: readonly Answer[], all: readonly Contender[]): Table {
  const first = answers[0]!;
  const rows = answers.map((answer, at) => {
    const { name, price } = all[at]!;
    const ratio = first.value === 0 ? '' : `${(answer.value / first.value).toFixed(2)} ×, `;
    return [
      name,
      formatIn(answer.unit, answer.value),
      at === 0 ? '' : `${ratio}${differenceOf(answer, first)}`,
      formatRange(answer),
      price === undefined || answer.unit !== 'writes/s' ? '' : costOf(answer, price),
      answer.limit?.what.replace(/:.*/s, '') ?? '',
    ];
  });
  const head = ['run', 'result', `beside ${all[0]!.name}`, 'noise', 'cost/million', 'limit'];
  return { title: first.name, head, rows };
}

/** Makes a tile that names the best run, together with any runs that are not clearly worse. */
function winnerTile(
  label: string,
  answers: readonly Answer[],
  all: readonly Contender[],
  shown: (at: number) => string,
): Tile {
  const best = answers.reduce((one, other) => (gainOf(other, one) > 1 ? other : one));
  const level = all.filter((_, at) => differenceOf(answers[at]!, best) !== 'worse').map(({ name }) => name);
  const note = all.map(({ name }, at) => `${shown(at)} for ${name}`).join('\n');
  return { label, value: level.length === all.length ? 'No clear winner' : level.join(' or '), note, isWide: true };
}

/** Makes the headline tiles for one answer: the fastest run and, if prices are known, the cheapest run. */
function tilesOf(answers: readonly Answer[], all: readonly Contender[], label: string): Tile[] {
  const { unit } = answers[0]!;
  const fastest = winnerTile(label, answers, all, (at) => formatIn(unit, answers[at]!.value));
  if (unit !== 'writes/s' || all[0]?.price === undefined) return [fastest];
  const forTheMoney = answers.map(({ value, range, ...rest }, at): Answer => {
    const price = all[at]!.price!;
    return { ...rest, value: value / price, range: range && [range[0] / price, range[1] / price] };
  });
  return [
    fastest,
    winnerTile(`Cheapest million writes (${label.toLowerCase()})`, forTheMoney, all, (at) =>
      costOf(forTheMoney[at]!, 1),
    ),
  ];
}

/** Makes a latency chart for each combination of batch size and value size, with one line for each run. */
function chartsOf(all: readonly Contender[]): Chart[] {
  const points = all.flatMap(({ name, run }) =>
    openPoints(run, 'p99').map((it) => ({ ...it, kind: it.line, line: name })),
  );
  return [...new Set(points.map(({ kind }) => kind))].map((kind) => {
    const ofKind = points.filter((point) => point.kind === kind);
    return { ...openCurves(ofKind, 'p99', all[0]!.run.p99Micros), title: `Latency (p99): ${kind}` };
  });
}

/** Builds the content of the comparison report. `all` must not be empty. */
export function comparisonOf(all: readonly Contender[]): Page {
  const common = commonAnswers(all);
  const labels = common.map(([first]) => labelOf(first!));
  const areDistinct = new Set(labels).size === labels.length;
  const hosts = all.map(({ run }) => hostsTable(run.hardware));
  const heading = headingOf(all[0]!.run);
  const warnings = all.flatMap(({ name, run }) => {
    const { health, value, note } = verdictOf(run);
    const alone = run.answers.filter((answer) => !common.flat().includes(answer));
    return [
      ...(health === 'good' ? [] : [`${value.slice(2)}: ${note}.`]),
      ...(headingOf(run) === heading ? [] : [`It was measured with a different setup: ${headingOf(run)}.`]),
      ...alone.map((answer) => `Not compared, as another run lacks it: ${answer.name}.`),
      ...warningsOf(run),
    ].map((warning) => `${name}: ${warning}`);
  });
  return {
    title: all.map(({ name }) => name).join(' beside '),
    subtitle: heading,
    tiles: common.flatMap((answers, at) => tilesOf(answers, all, areDistinct ? labels[at]! : answers[0]!.name)),
    warnings,
    charts: chartsOf(all),
    tables: [
      ...common.map((answers) => answerTable(answers, all)),
      {
        title: 'Disks and links of a quorum, alone',
        head: ['run', ...ALONE],
        rows: all.map(({ name, run }) => [name, ...quorumCells(run.hardware)]),
      },
      {
        title: 'Hosts',
        head: ['run', ...hosts[0]!.head],
        rows: hosts.flatMap(({ rows }, at) => rows.map((row) => [all[at]!.name, ...row])),
      },
    ],
    summary: [],
    report: all.map(({ run: { answers, hardware }, ...rest }) => ({ ...rest, answers, hardware })),
  };
}
