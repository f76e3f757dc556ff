/** `bench compare`: shows reports of `bench` side by side, and says which is better or that the difference is noise. */
import { readFile, writeFile } from 'node:fs/promises';
import { basename } from 'node:path';
import { pageOf } from '../../../ops/web/report-page.ts';
import { making } from '../../../storage/file-errors.ts';
import { commonAnswers, comparisonOf, gateOf, overviewsOf, parseRun } from '../../../tools/bench/compare.ts';
import type { BenchRun } from '../../../tools/bench/run.ts';
import {
  describeBrief,
  describeHeadline,
  describeSentences,
  describeTable,
  describeTitled,
  paragraphs,
} from '../../bench-table.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, filePath, list, share, toggle } from '../../options/options.ts';
import { print } from '../../output.ts';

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
  details: toggle({ description: 'Also print the range, cost and limit of each result, the disks and the hosts.' }),
  html: filePath({ description: 'Write an HTML page with the curves, bottlenecks and hardware to this file.' }),
};

const EXIT_CODES = { passed: EXIT.done, failed: EXIT.foundWrong, 'too noisy': EXIT.inconclusive };

async function read(file: string): Promise<BenchRun> {
  const text = await readFile(file, 'utf8').catch((error: Error) => {
    throw badOption(`cannot read ${file}: ${error.message}`);
  });
  const run = parseRun(text);
  if (run === null)
    throw badOption(
      `${file} is incomplete, or is not a report written by this version of \`bench --out\`; measure again with this version`,
    );
  return run;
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

export const benchCompare = defineCommand({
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
    const runs = await Promise.all(reports.map(read));
    const all = namesOf(reports).map((name, at) => ({ name, run: runs[at]!, price: price.map(Number)[at] }));
    if (commonAnswers(all).length === 0)
      throw badOption('the reports have no result in common; run `bench` with the same flags for each report');
    // The workloads `synthetic` and `append` are comparable, because neither gives a state machine real work to do.
    const workloads = new Set(runs.map(({ steps }) => steps[0]!.load.workload.replace('synthetic', 'append')));
    if (workloads.size > 1) throw badOption(`the reports measure different workloads: ${[...workloads].join(' and ')}`);
    const page = comparisonOf(all, failBelow);
    print(
      details
        ? paragraphs([describeHeadline(page), ...page.tables.map(describeTitled), describeSentences(page.summary)])
        : describeBrief(page, paragraphs(overviewsOf(all, failBelow).map(describeTable))),
    );
    if (html !== undefined) await making(html, writeFile(html, pageOf(page)));
    return failBelow === 0 ? EXIT.done : EXIT_CODES[gateOf(all, failBelow).outcome];
  },
});
