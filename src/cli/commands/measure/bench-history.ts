/** `bench history`: shows how the reports in a directory have changed over time. */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { cannotMake } from '../../../storage/file-errors.ts';
import { parseRun } from '../../../tools/bench/compare.ts';
import { historyOf, historyPageOf, type NamedRun, tableOfTrend } from '../../../tools/bench/history.ts';
import { defineCommand } from '../../command.ts';
import { EXIT } from '../../exit-codes.ts';
import { badOption, path } from '../../options/options.ts';
import { formatFigures, note, print } from '../../output.ts';
import { BENCH } from './bench.ts';

const options = {
  reports: path({ description: 'Directory with reports of `bench --json`.', defaultValue: undefined }),
  html: path({ description: 'Write a page with charts to this file.', defaultValue: undefined }),
};

async function readRuns(directory: string): Promise<NamedRun[]> {
  const files = await readdir(directory).catch((error: Error) => {
    throw badOption(`cannot read ${directory}: ${error.message}`);
  });
  const runs: NamedRun[] = [];
  for (const file of files.filter((name) => name.endsWith('.json'))) {
    const run = await readFile(join(directory, file), 'utf8').then(parseRun, () => null);
    if (run !== null && run.steps.length > 0) runs.push({ name: basename(file, '.json'), run });
    else note(`${file} is left out: it is not a report that this version of \`bench --json\` writes`);
  }
  return runs;
}

export const benchHistory = defineCommand({
  group: BENCH,
  name: 'history',
  summary: 'show the trend of the reports in a directory',
  operands: ['reports'],
  options,
  async run({ reports, html }) {
    const runs = await readRuns(reports!);
    if (runs.length === 0) throw badOption(`${reports} has no report of \`bench --json\``);
    const history = historyOf(runs);
    for (const name of history.elsewhere) note(`${name}.json is left out: it was made on another machine or disk`);
    print(history.machine);
    for (const { title, head, rows } of history.trends.map(tableOfTrend))
      print(`\n${title}\n${formatFigures([head, ...rows])}`);
    if (html !== undefined)
      await writeFile(html, historyPageOf(history)).catch((cause: unknown) => {
        throw cannotMake(html, cause);
      });
    return EXIT.done;
  },
});
