/**
 * The commands that work on reports of `bench`:
 * - `bench show` prints a saved report again.
 * - `bench compare` shows reports side by side, and says which is better or that the difference is noise.
 * - `bench turns` makes the reports itself, from two builds or two directories in turns, and then compares them.
 */
import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import { makeScratchDirectory } from '../../../storage/scratch-directory.ts';
import { type Contender, commonAnswers, comparisonOf, gateOf, parseRun } from '../../../tools/bench/compare.ts';
import type { BenchRun } from '../../../tools/bench/run.ts';
import { runPage } from '../../../tools/bench/run-page.ts';
import { inTurns, MIN_ROUNDS } from '../../../tools/bench/turns.ts';
import { runUntil } from '../../../tools/cluster/command.ts';
import { PROGRAM } from '../../../tools/cluster/server-process.ts';

import { type Command, defineCommand, EXIT } from '../../command.ts';
import { stopSignalOfMeasurement } from '../../lifetime.ts';
import { badOption, filePath, integer, list, type Settings, share, text } from '../../options/options.ts';
import { runProgress } from '../../output.ts';
import { checkWritable, PAGE_OPTIONS, showPage } from './reporter.ts';

const options = {
  reports: list({ placeholder: 'file', rule: 'a file', test: (path) => path !== '' })({
    description: 'Two or more reports written by `bench --out`. The first is the baseline.',
  }),
  price: list({
    placeholder: 'price',
    rule: 'a price like 0.94',
    test: (text) => /^[\d.]+$/.test(text) && Number(text) > 0,
  })({
    description: 'The hourly cost of all hosts, one price per report. With it, the cost per million writes is shown.',
  }),
  failBelow: share({
    description:
      "Exit with status 5 if a result is below this fraction of the baseline's, and with 7 if the runs are too noisy " +
      "to tell. With 0.8, a latency fails above 1.25 times the baseline's (1 / 0.8).",
    defaultValue: 0,
  }),
  ...PAGE_OPTIONS,
};

const FLAGS_OF_A_TURN = '--workload journal --queue-depth 64 --seconds 2 --warmup-seconds 1';

const EXIT_CODES = { passed: EXIT.done, failed: EXIT.foundWrong, 'too noisy': EXIT.inconclusive };

async function read(file: string): Promise<BenchRun> {
  const text = await readFile(file, 'utf8').catch((error: Error) => {
    throw badOption(`cannot read ${file}: ${error.message}`);
  });
  const run = parseRun(text);
  if (run === null)
    throw badOption(
      `${file} is not a whole report of this version's \`bench --out\`; reports of other commands and versions cannot be read`,
    );
  return run;
}

/** Rejects if the page cannot be written, or would replace one of the reports. */
async function checkPage(html: string | undefined, reports: readonly string[]): Promise<void> {
  if (html !== undefined && reports.some((file) => resolve(file) === resolve(html)))
    throw badOption(`--html would replace the report ${html}; name another file`);
  await checkWritable([html]);
}

/**
 * Returns a distinct name for each report. Uses the files' base names if those are distinct, else their paths if those
 * are distinct, and else each path with its position in the list.
 */
function namesOf(files: readonly string[]): readonly string[] {
  const choices = [files.map((file) => basename(file, '.json')), files];
  return (
    choices.find((names) => new Set(names).size === names.length) ?? files.map((file, at) => `${file} (${at + 1})`)
  );
}

type Shown = Pick<Settings<typeof options>, 'failBelow' | 'details' | 'html'>;

/** Prints a comparison, and returns the exit code. */
async function compare(all: readonly Contender[], { failBelow, details, html }: Shown): Promise<number> {
  await showPage(comparisonOf(all, failBelow), { details, html });
  return failBelow === 0 ? EXIT.done : EXIT_CODES[gateOf(all, failBelow).outcome];
}

const benchCompare = defineCommand({
  parent: 'bench',
  name: 'compare',
  summary: 'show reports side by side, and distinguish real differences from noise',
  examples: ['small.json large.json --price 0.52,1.03 --html compare.html', 'before.json after.json --fail-below 0.9'],
  operands: ['reports'],
  options,
  async run({ reports, price, failBelow, details, html }) {
    if (reports.length < 2) throw badOption('`bench compare` needs at least two reports');
    if (price.length > 0 && price.length !== reports.length)
      throw badOption(`--price must list ${reports.length} prices, one for each report and in the same order`);
    await checkPage(html, reports);
    const runs = await Promise.all(reports.map(read));
    const all = namesOf(reports).map((name, at) => ({ name, run: runs[at]!, price: price.map(Number)[at] }));
    if (commonAnswers(all).length === 0)
      throw badOption('the reports have no result in common; run `bench` with the same flags for each report');
    // The workloads `synthetic` and `append` are comparable, because neither gives a state machine real work to do.
    const workloads = new Set(runs.map(({ steps }) => steps[0]!.load.workload.replace('synthetic', 'append')));
    if (workloads.size > 1) throw badOption(`the reports measure different workloads: ${[...workloads].join(' and ')}`);
    return await compare(all, { failBelow, details, html });
  },
});

const benchShow = defineCommand({
  parent: 'bench',
  name: 'show',
  summary: 'print a saved report again',
  examples: ['report.json --details', 'report.json --html report.html'],
  operands: ['report'],
  options: {
    report: filePath({ description: 'A report written by `bench --out`.' }),
    ...PAGE_OPTIONS,
  },
  async run({ report, details, html }) {
    const run = await read(report!);
    await checkPage(html, [report!]);
    await showPage(runPage(run), { details, html });
    return EXIT.done;
  },
});

const paths = list({ placeholder: 'path', rule: 'a path', test: (path) => path !== '' });

const benchTurns = defineCommand({
  parent: 'bench',
  name: 'turns',
  summary: 'measure two builds or two directories in turns, and compare them even on a busy host',
  examples: [
    '--programs before/dist/src/cli/main.js,after/dist/src/cli/main.js --fail-below 0.8',
    '--dirs /mnt/a,/mnt/b',
  ],
  options: {
    programs: paths({ description: 'The file dist/src/cli/main.js of each of two builds. The first is the baseline.' }),
    dirs: paths({ description: 'Directories on two disks. The first is the baseline.' }),
    flags: text({ placeholder: 'flags', rule: 'flags of bench', test: (flags) => flags.startsWith('--') })({
      description: `The flags for each run of \`bench\`, in one argument; by default --flags='${FLAGS_OF_A_TURN}'.`,
    }),
    rounds: integer({ description: 'How often each side runs.', defaultValue: 12, minimum: MIN_ROUNDS, maximum: 1000 }),
    failBelow: options.failBelow,
    ...PAGE_OPTIONS,
  },
  async run({ programs, dirs, flags = FLAGS_OF_A_TURN, rounds, ...shown }) {
    const given = [...programs, ...dirs];
    if (given.length !== 2 || programs.length === 1) throw badOption('give either two --programs or two --dirs');
    for (const path of given) if (!existsSync(path)) throw badOption(`${path} does not exist`);
    await checkWritable([shown.html]);
    await using scratch = await makeScratchDirectory(tmpdir());
    const file = join(scratch.path, 'report.json');
    const signal = stopSignalOfMeasurement([]);
    const progress = runProgress();
    const measure = async (side: number, round: number): Promise<BenchRun> => {
      progress.update(`round ${round + 1} of ${rounds}: ${given[side]}`);
      const where = dirs.length === 0 ? [] : ['--dir', dirs[side]!];
      await rm(file, { force: true });
      const { stderr } = await runUntil(signal, process.execPath, [
        programs[side] ?? PROGRAM,
        'bench',
        ...flags.trim().split(/\s+/),
        ...where,
        '--out',
        file,
      ]);
      if (signal.aborted)
        throw new ScriptoriumError('ABORTED', 'stopped before all rounds had run, so there is no report');
      if (!existsSync(file)) {
        progress.note(stderr.trim());
        throw new ScriptoriumError('ABORTED', `bench wrote no report for ${given[side]}; its output is above`);
      }
      return await read(file);
    };
    const runs = await inTurns(rounds, measure).finally(progress.end);
    return await compare(
      namesOf(given.map((path) => path.replace(/\/dist\/src\/cli\/main\.js$/, ''))).map((name, side) => ({
        name,
        run: runs[side]!,
      })),
      shown,
    );
  },
});

export const REPORT_COMMANDS: readonly Command[] = [benchShow, benchCompare, benchTurns];
