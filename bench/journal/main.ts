/**
 * `npm run bench:journal`: compares the journal with the bare disk and with other stores. Every round measures all of
 * them in turn. Prints a table; `--json` and `--html` write a report file. `--quick` only checks that everything runs;
 * its figures are not reliable.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { describeEnvironment, fileSystemOf } from '../../src/tools/bench/environment.ts';
import { buildEngineProgram, buildSqlite } from '../../src/tools/bench/subjects/build.ts';
import { openLog } from '../../src/tools/bench/subjects/journal-store.ts';
import { Unavailable } from '../../src/tools/bench/subjects/store.ts';
import { measureOpening } from './opening.ts';
import { pageOf } from './page.ts';
import { Figures, JOURNAL_REPORT_SCHEMA, type JournalReport, ratiosOf, rowsOf, tableOf } from './report.ts';
import { ROWS, runAlone } from './rows.ts';

const { values } = parseArgs({
  options: {
    quick: { type: 'boolean', default: false },
    rounds: { type: 'string' },
    seconds: { type: 'string' },
    /** `--only TEXT` measures only the rows whose name contains TEXT. */
    only: { type: 'string', default: '' },
    /** Size in GiB of the journal for the opening test; 0 skips the test. */
    'opening-gib': { type: 'string' },
    dir: { type: 'string' },
    json: { type: 'string' },
    html: { type: 'string' },
  },
});
const rounds = Number(values.rounds ?? (values.quick ? 1 : 5));
const seconds = Number(values.seconds ?? (values.quick ? 1 : 3));
const openingBytes = Number(values['opening-gib'] ?? (values.quick ? 0.25 : 10)) * 1024 ** 3;
const parent = values.dir ?? ((await fileSystemOf(tmpdir())) === 'tmpfs' ? process.cwd() : tmpdir());
const rows = ROWS.filter(({ name }) => name.includes(values.only));
const directory = await mkdtemp(join(parent, 'bench-journal-'));
const say = (text: string): void => void process.stderr.write(`${text}\n`);

async function measureRound(figures: Figures): Promise<void> {
  for (const row of rows) {
    for (const measurement of row.measurements) {
      try {
        const figure = await runAlone(measurement, directory, seconds);
        say(`${row.name}: ${measurement.of}: ${figure.toFixed(1)} ${row.unit}`);
        figures.add(row.name, measurement.of, figure);
      } catch (error) {
        if (!(error instanceof Unavailable)) throw error;
        say(`${row.name}: ${measurement.of}: ${error.message}`);
        figures.cannot(row.name, measurement.of, error.message);
      }
    }
  }
}

async function probe(): Promise<Pick<JournalReport, 'environment' | 'writeMode'>> {
  const log = await openLog(join(directory, 'probe'));
  const { directIo, writeMode } = log.stats();
  await log.close();
  await rm(join(directory, 'probe'), { recursive: true });
  return {
    environment: await describeEnvironment({ transport: 'none', scribes: null, directIo, writeMode, directory }),
    writeMode,
  };
}

try {
  // Build before any measurement starts. If a build fails, the row that needs it reports the error later.
  await Promise.allSettled([buildEngineProgram(), buildSqlite()]);
  const environment = await probe();
  const figures = new Figures();
  for (let round = 1; round <= rounds; round += 1) {
    say(`round ${round} of ${rounds}`);
    await measureRound(figures);
  }
  say(openingBytes > 0 ? `opening a journal of ${openingBytes} bytes` : 'opening is left out');
  const opening = openingBytes > 0 ? await measureOpening(join(directory, 'opening'), openingBytes) : null;
  const measured = rowsOf(rows, figures);
  const report: JournalReport = {
    schema: JOURNAL_REPORT_SCHEMA,
    rounds,
    seconds,
    ...environment,
    rows: measured,
    bars: ratiosOf(measured),
    opening: opening === null ? null : { ...opening, journalBytes: openingBytes },
  };
  process.stdout.write(tableOf(report));
  if (values.json !== undefined) await writeFile(values.json, `${JSON.stringify(report, null, 2)}\n`);
  if (values.html !== undefined) await writeFile(values.html, pageOf(report));
} finally {
  await rm(directory, { recursive: true, force: true });
}
