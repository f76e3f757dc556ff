/**
 * Compares the reports of several runs of `scriptorium bench`, and distinguishes real differences from noise. The first
 * run is the baseline. The headline results that are compared are called answers (see answer.ts).
 */
import { isDeepStrictEqual } from 'node:util';
import { formatCount } from '../../base/format.ts';
import type { Chart } from '../../ops/web/browser/data.ts';
import { type Page, phraseTile, type Table, type Tile } from '../../ops/web/report-page.ts';
import { doubtsAbout, hasCollapsed, judgeRatio, type Outcome } from '../load/noise.ts';
import type { Answer } from './answer.ts';
import { ALONE, hostsTable, quorumCells } from './host-tables.ts';
import { openCurves, openPoints, searchedRates } from './load-curves.ts';
import { type BenchRun, RUN_SCHEMA } from './run.ts';
import { runPage } from './run-page.ts';
import { headingOf, subjectOf } from './run-table.ts';
import {
  absencesOf,
  failureOf,
  flawsOf,
  formatIn,
  formatRange,
  leadingAnswers,
  malfunctionOf,
  shortNameOf,
  warningsOf,
} from './summary.ts';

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
    // These calls throw if a field is missing that a page needs.
    comparisonOf([{ name: '', run }]);
    runPage(run);
    const values = run.answers.flatMap(({ value, range }) => [value, ...(range === null ? [] : [range[0], range[1]])]);
    return values.every((it) => Number.isFinite(it) && it >= 0) ? run : null;
  } catch {
    return null;
  }
}

/** Returns how many times better `answer` is than `other`. For a latency, a lower value is better. */
const gainOf = (answer: Answer, other: Answer): number =>
  answer.value === other.value ? 1 : (answer.value / other.value) ** (answer.unit === 'µs' ? -1 : 1);

/** Judges whether `now` of the candidate is at least `share` times as good as `old` of the baseline. */
function judge(now: Answer, old: Answer, share: number, candidate: Contender, baseline: Contender): Outcome {
  const noise = { baseline: baseline.run.noise, candidate: candidate.run.noise };
  return old.unit === 'µs' ? judgeRatio(old, now, share, noise) : judgeRatio(now, old, share, noise);
}

const DIFFERENCES = { passed: 'better', failed: 'worse', 'too noisy': 'unclear' } as const;

/** Classifies the answer of the run `at` relative to that of the run `other`. `answers` has an answer of each run. */
export function differenceOf(answers: readonly Answer[], all: readonly Contender[], at: number, other = 0): string {
  const now = answers[at]!;
  const old = answers[other]!;
  if (now.value === old.value) return 'unclear';
  if (now.value === 0) return wasBusy(all[at]!) ? 'unclear' : 'worse';
  if (old.value === 0) return wasBusy(all[other]!) ? 'unclear' : 'better';
  return DIFFERENCES[judge(now, old, 1, all[at]!, all[other]!)];
}

const answerIn = ({ run }: Contender, name: string): Answer | undefined => run.answers.find((it) => it.name === name);

/** Returns one list for each answer name that occurs in all runs. Each list holds that answer from every run. */
export const commonAnswers = (all: readonly Contender[]): Answer[][] =>
  [...new Set([...leadingAnswers(all[0]!.run), ...all[0]!.run.answers])]
    .map(({ name }) => all.flatMap((it) => answerIn(it, name) ?? []))
    .filter(({ length }) => length === all.length);

const shownValue = ({ unit, value }: Answer): string => (value === 0 ? 'none' : formatIn(unit, value));

const ratioOf = (answer: Answer, old: Answer): string =>
  answer.value === 0 || old.value === 0 ? '' : gainOf(answer, old).toFixed(2);

function workOf({ run }: Contender): string {
  const { workload, mode, compressibility } = run.steps[0]!.load;
  return `${workload} (${mode}${compressibility > 0 ? `, ${compressibility} % compressible` : ''})`;
}

const wasBusy = ({ run }: Contender): boolean => doubtsAbout(run.noise).length > 0;

/** Says why a run cannot pass a gate, whatever its figures are. */
function defectOf(contender: Contender, baseline: Contender): string | undefined {
  // On a busy host, even a good build may find no rate within its p99.
  const failure = wasBusy(contender) ? malfunctionOf(contender.run) : failureOf(contender.run);
  if (failure !== null) return `${failure.value.slice(2)}: ${failure.note}`;
  if (workOf(contender) !== workOf(baseline)) return `it measures ${workOf(contender)} instead of ${workOf(baseline)}`;
  return absencesOf(contender.run)[0];
}

/** Judges whether a run's answer is at least `share` times as good as the baseline's answer `old`. */
function outcomeOf(contender: Contender, baseline: Contender, old: Answer, share: number): Outcome {
  const now = answerIn(contender, old.name);
  if (now === undefined) return 'failed';
  if (now.value === 0 || old.value === 0)
    return wasBusy(now.value === 0 ? contender : baseline) ? 'too noisy' : 'failed';
  if (isDeepStrictEqual(now, old)) return 'passed'; // no noise lies between a measurement and itself
  if (old.unit !== 'µs' && hasCollapsed(gainOf(now, old), share, contender.run.noise)) return 'failed';
  const outcome = judge(now, old, share, contender, baseline);
  // For example, a state machine that has begun to refuse its calls looks faster.
  return outcome === 'passed' && [baseline, contender].some(({ run }) => flawsOf(run).length > 0)
    ? 'too noisy'
    : outcome;
}

/** Says why a gate could not judge an answer. */
function whyUnclear(pair: readonly Contender[], name: string): string {
  if (pair.some(wasBusy)) return 'a host was busy';
  if (pair.some((it) => answerIn(it, name)?.range === null)) return 'a run was too short';
  return pair.some(({ run }) => flawsOf(run).length > 0) ? 'a load is in doubt' : 'its range includes the threshold';
}

/** The regression check. Returns the worst outcome of all runs and answers, and the reasons for that outcome. */
export function gateOf(all: readonly Contender[], share: number): { outcome: Outcome; reasons: string[] } {
  const baseline = all[0]!;
  const findings = all.flatMap((contender): { outcome: Outcome; gain: number; reason: string }[] => {
    const defect = defectOf(contender, baseline);
    if (defect !== undefined) return [{ outcome: 'failed', gain: 0, reason: `${contender.name}: ${defect}` }];
    return baseline.run.answers.map((old) => {
      const now = answerIn(contender, old.name);
      const missing = now === undefined ? 'was not measured' : 'was not found';
      const what = now?.value ? `is ${shownValue(now)} instead of ${shownValue(old)}` : missing;
      const outcome = outcomeOf(contender, baseline, old, share);
      const why = outcome === 'too noisy' ? `, but ${whyUnclear([baseline, contender], old.name)}` : '';
      return {
        outcome,
        gain: now?.value ? gainOf(now, old) : 0,
        reason: `${contender.name}: "${shortNameOf(baseline.run, old)}" ${what}${why}`,
      };
    });
  });
  findings.sort((left, right) => left.gain - right.gain);
  for (const outcome of ['failed', 'too noisy'] as const) {
    const reasons = findings.filter((it) => it.outcome === outcome).map(({ reason }) => reason);
    if (reasons.length > 0) return { outcome, reasons };
  }
  return { outcome: 'passed', reasons: [] };
}

function gateTile(all: readonly Contender[], share: number): Tile {
  const { outcome, reasons } = gateOf(all, share);
  const label = 'Verdict';
  const worst = `${reasons[0]}${reasons.length > 1 ? ` (the worst of ${reasons.length})` : ''}`;
  if (outcome === 'failed') return { label, value: '✗ Failed', note: worst, health: 'bad' };
  const health = doubtsOf(all, true).length === 0 ? 'good' : 'warning';
  if (outcome === 'passed')
    return {
      label,
      value: health === 'good' ? '✓ Passed' : '! Passed',
      note: `each result is at least ${share} times as good`,
      health,
    };
  const note = `${worst}. Measure for more --seconds on quiet hosts, or for more --rounds in turns.`;
  return { label, value: '! Too noisy to tell', note, health: 'warning' };
}

/** The verdict without a gate, which counts the clear differences from the baseline. */
function differencesTile(all: readonly Contender[]): Tile {
  const common = commonAnswers(all);
  const counts = all.flatMap(({ name }, at) => {
    const parts = ['better', 'worse'].flatMap((wanted) => {
      const { length } = common.filter((answers) => differenceOf(answers, all, at) === wanted);
      return length === 0 ? [] : `${wanted} in ${length}`;
    });
    return parts.length === 0 ? [] : `${name} is ${parts.join(' and ')} of ${common.length} results`;
  });
  if (counts.length > 0) return { label: 'Verdict', value: 'The runs differ', note: counts.join('\n') };
  return { label: 'Verdict', value: 'No clear difference', note: 'noise may explain each difference' };
}

/** Returns a table for each run but the baseline, with all its results beside those of the baseline. */
function overviewsOf(all: readonly Contender[], share: number): Table[] {
  const baseline = all[0]!;
  return all.slice(1).map((contender) => ({
    title: `${contender.name} beside ${baseline.name}`,
    head: ['', baseline.name, contender.name, 'times\nas good', share === 0 ? 'change' : 'gate', 'fewest\nsamples'],
    rows: commonAnswers([baseline, contender]).map((pair) => {
      const [old, now] = pair as [Answer, Answer];
      const isJudged = [baseline, contender].every((it) => defectOf(it, baseline) === undefined);
      const outcome = isJudged ? outcomeOf(contender, baseline, old, share) : '';
      return [
        shortNameOf(baseline.run, old).replace(' per call', '/call'),
        ...pair.map((it) => shownValue(it).replace(/ (writes|entries)\/s/, '/s')),
        ratioOf(now, old),
        share === 0 ? differenceOf(pair, [baseline, contender], 1) : outcome,
        old.samples === undefined ? '' : formatCount(Math.min(old.samples, now.samples ?? 0)),
      ];
    }),
  }));
}

const limitNameOf = ({ limit }: Answer): string => limit?.what.replace(/:.*/s, '') ?? '';

function limitsTile(answers: readonly Answer[], all: readonly Contender[]): Tile {
  const names = answers.map((answer) => limitNameOf(answer) || 'not reached');
  if (new Set(names).size === 1) return phraseTile('Limit', `${names[0]}: in each run`);
  return {
    label: 'Limit',
    value: 'Not the same',
    note: all.map(({ name }, at) => `${names[at]} for ${name}`).join('\n'),
  };
}

/** Formats the cost of a million writes, given a rate in writes per second and a price per hour. */
const costOf = ({ value }: Answer, price: number): string =>
  value === 0 ? 'no rate' : ((price / 3600 / value) * 1e6).toLocaleString('en', { maximumSignificantDigits: 2 });

function answerTable(answers: readonly Answer[], all: readonly Contender[]): Table {
  const first = answers[0]!;
  const rows = answers.map((answer, at) => {
    const { name, price } = all[at]!;
    return [
      name,
      shownValue(answer),
      answer.samples === undefined ? '' : formatCount(answer.samples),
      formatRange(answer),
      price === undefined || answer.unit !== 'writes/s' ? '' : costOf(answer, price),
      limitNameOf(answer),
    ];
  });
  const head = ['run', 'result', 'samples', 'range', 'cost/million', 'limit'];
  return { title: first.name, head, rows, isHalf: true };
}

/** Makes a tile that names the best run, together with any runs that are not clearly worse. */
function winnerTile(
  label: string,
  answers: readonly Answer[],
  all: readonly Contender[],
  shown: (at: number) => string,
): Tile {
  if (answers.every(({ value }) => value === 0)) return { label, value: 'None in any run', note: '' };
  const best = answers.reduce((one, other) => (gainOf(other, one) > 1 ? other : one));
  const level = all
    .filter((_, at) => differenceOf(answers, all, at, answers.indexOf(best)) !== 'worse')
    .map(({ name }) => name);
  const note = all.map(({ name }, at) => `${shown(at)} for ${name}`).join('\n');
  return { label, value: level.length === all.length ? 'No clear winner' : `${level.join(' or ')} wins`, note };
}

/** Makes the headline tiles for one answer: the fastest run and, if prices are known, the cheapest run. */
function tilesOf(answers: readonly Answer[], all: readonly Contender[], label: string): Tile[] {
  const { unit } = answers[0]!;
  const fastest = winnerTile(label, answers, all, (at) => shownValue(answers[at]!));
  if (unit !== 'writes/s' || all[0]?.price === undefined) return [fastest];
  const forTheMoney = answers.map(({ value, range, ...rest }, at): Answer => {
    const price = all[at]!.price!;
    return { ...rest, value: value / price, range: range && [range[0] / price, range[1] / price] };
  });
  return [fastest, winnerTile('Cost/million', forTheMoney, all, (at) => costOf(forTheMoney[at]!, 1))];
}

/** Makes a latency chart for each combination of batch size and value size, with one line for each run. */
function chartsOf(all: readonly Contender[]): Chart[] {
  const points = all.flatMap(({ name, run }) =>
    openPoints(run, 'p99').map((it) => ({ ...it, kind: it.line, line: name })),
  );
  return [...new Set(points.map(({ kind }) => kind))].map((kind) => {
    const ofKind = points.filter((point) => point.kind === kind);
    const { run } = all[0]!;
    const goal = searchedRates(run).has(kind) ? run.p99Micros : undefined;
    return { ...openCurves(ofKind, 'p99', goal), title: `Latency (p99): ${kind}` };
  });
}

/** Returns the doubts of all runs, beginning with the gravest of each run. A doubt that runs share is said once. */
function doubtsOf(all: readonly Contender[], hasGate: boolean): string[] {
  const common = commonAnswers(all).flat();
  const doubts = all.flatMap(({ name, run }, at) => {
    const isCopy = at > 0 && isDeepStrictEqual(run.answers, all[0]!.run.answers);
    const failure = hasGate ? null : failureOf(run); // the verdict of a gate names a failure itself
    const alone = run.answers.filter((answer) => !common.includes(answer)).map((answer) => answer.name);
    return [
      ...(failure === null ? [] : [`${failure.value.slice(2)}: ${failure.note}.`]),
      ...(headingOf(run) === headingOf(all[0]!.run) ? [] : [`Its setup differs: ${headingOf(run)}.`]),
      ...warningsOf(run),
      ...(isCopy ? ['It is the same measurement as the first report.'] : []),
      ...(alone.length === 0 ? [] : [`Not compared, because another run lacks them: ${alone.join('; ')}.`]),
    ].map((text, rank) => ({ name, text, rank }));
  });
  const texts = new Set(doubts.toSorted((left, right) => left.rank - right.rank).map(({ text }) => text));
  return [...texts].map((text) => {
    const names = doubts.filter((it) => it.text === text).map(({ name }) => name);
    return `${names.length === all.length ? 'Each run' : names.join(', ')}: ${text}`;
  });
}

/** Builds the content of the comparison report. `all` must not be empty. A `share` above 0 is the threshold of a gate. */
export function comparisonOf(all: readonly Contender[], share = 0): Page {
  const { run: baseline } = all[0]!;
  const common = commonAnswers(all);
  const [main] = common;
  const hosts = all.map(({ run }) => hostsTable(run.hardware));
  return {
    title: all.map(({ name }) => name).join(' beside '),
    subtitle: `${subjectOf(baseline)}.`,
    warnings: doubtsOf(all, share > 0),
    tiles: [
      share === 0 ? differencesTile(all) : gateTile(all, share),
      ...(main === undefined ? [] : tilesOf(main, all, shortNameOf(baseline, main[0]!))),
    ],
    limit: main && limitsTile(main, all),
    leading: overviewsOf(all, share),
    charts: chartsOf(all),
    tables: [
      ...common.map((answers) => answerTable(answers, all)),
      {
        title: 'Idle disks and links of a quorum',
        head: ['run', ...ALONE],
        rows: all.map(({ name, run }) => [name, ...quorumCells(run.hardware)]),
      },
      {
        title: 'Hosts',
        head: ['run', ...hosts[0]!.head],
        rows: hosts.flatMap(({ rows }, at) => rows.map((row) => [all[at]!.name, ...row])),
      },
    ],
    summary: share === 0 ? [] : gateOf(all, share).reasons,
    report: all.map(({ run: { answers, hardware }, ...rest }) => ({ ...rest, answers, hardware })),
  };
}
