/** `bench compare`: says whether one report of `bench` is faster than another, or whether the difference is chance. */
import { readFile } from 'node:fs/promises';
import {
  type Comparison,
  compareRuns,
  holds,
  MIN_SECONDS,
  parseCondition,
  parseRun,
  verdictOf,
} from '../../../tools/bench/compare.ts';
import { nameOf } from '../../../tools/bench/findings.ts';
import type { Figures } from '../../../tools/bench/resampling.ts';
import type { BenchRun } from '../../../tools/bench/run.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, filePath, list } from '../../options/options.ts';
import { formatCount, formatFigures, formatMicros, print } from '../../output.ts';

const conditions = list({
  placeholder: 'condition',
  rule: 'a condition like p99>+10% or throughput<-5%',
  test: (text) => parseCondition(text) !== null,
});

const options = {
  before: filePath({ description: 'Report of `bench --out`.' }),
  after: filePath({ description: 'Report that is compared with it.' }),
  failIf: conditions({
    description: 'End with 5 if this holds for any load and is more than chance; throughput, p50, p90, p99 or p999.',
  }),
};

async function read(file: string): Promise<BenchRun> {
  let text: string;
  try {
    text = await readFile(file, 'utf8');
  } catch (error) {
    throw badOption(`cannot read ${file}: ${error instanceof Error ? error.message : error}`);
  }
  const run = parseRun(text);
  if (run === null) throw badOption(`${file} is not a report that this version of \`bench --out\` writes`);
  return run;
}

const changeOf = (ratio: number): string =>
  ratio >= 2 ? `× ${ratio.toFixed(1)}` : `${ratio < 1 ? '−' : '+'}${Math.abs((ratio - 1) * 100).toFixed(1)} %`;

/** A disk that is faster or slower by more than this explains more than any program. */
const DISK_CHANGE = 1.25;

const NAMES: Readonly<Record<keyof Figures, string>> = {
  throughput: 'writes/s',
  p50: 'p50',
  p90: 'p90',
  p99: 'p99',
  p999: 'p99.9',
};

function rowsOf({ before, changes }: Comparison, steps: readonly Comparison['before'][]): string[][] {
  return (Object.keys(NAMES) as (keyof Figures)[]).map((figure) => {
    const change = changes[figure];
    const shown = (value: number): string => (figure === 'throughput' ? formatCount(value) : formatMicros(value));
    return [
      `${nameOf(before, steps)}, ${NAMES[figure]}`,
      shown(change.before),
      shown(change.after),
      changeOf(change.ratio),
      `${changeOf(change.low)} … ${changeOf(change.high)}`,
      verdictOf(figure, change),
    ];
  });
}

function diskRow({ before, after }: Comparison, steps: readonly Comparison['before'][]): string[][] {
  const [old, now] = [before.diskAlone?.latencyMicros?.p50, after.diskAlone?.latencyMicros?.p50];
  if (old === undefined || now === undefined) return [];
  const figures = [formatMicros(old), formatMicros(now), changeOf(now / old)];
  const warning = Math.max(now / old, old / now) > DISK_CHANGE ? 'the disk itself changed' : '';
  return [[`${nameOf(before, steps)}, disk alone p50`, ...figures, '', warning]];
}

export const benchCompare = defineCommand({
  parent: 'bench',
  name: 'compare',
  summary: 'compare two reports, and tell change from chance',
  examples: ["before.json after.json --fail-if 'p99>+10%'"],
  operands: ['before', 'after'],
  options,
  async run({ before, after, failIf }) {
    const [old, now] = [await read(before!), await read(after!)];
    let comparisons: Comparison[];
    try {
      comparisons = compareRuns(old, now);
    } catch (error) {
      throw badOption(
        `a histogram in ${before} or ${after} is damaged: ${error instanceof Error ? error.message : error}`,
      );
    }
    if (comparisons.length === 0)
      throw badOption(`the reports have no load in common that was measured for ${MIN_SECONDS} seconds in both`);
    const steps = comparisons.map((comparison) => comparison.before);
    const rows = comparisons.flatMap((it) => [...rowsOf(it, steps), ...diskRow(it, steps)]);
    print(formatFigures([['', 'before', 'after', 'change', 'with 95 % confidence', ''], ...rows]));
    const failed = failIf.flatMap((text) =>
      comparisons
        .filter((comparison) => holds(parseCondition(text)!, comparison))
        .map(({ before: step }) => `${nameOf(step, steps)}: ${text}`),
    );
    for (const line of failed) print(`holds for ${line}`);
    return failed.length === 0 ? EXIT.done : EXIT.foundWrong;
  },
});
