/**
 * `npm run bench:frozen-disk [PAGE]`: runs an open loop of `bench` beside `fio --rate` on a file system of its own, and
 * freezes that for two seconds. Both must show the stall in the same percentiles: a load that waits for its answers would hide it.
 * Needs root, fio and a free loop device. Writes the report of `bench` to PAGE. Ends with 1 if the two disagree.
 */
import { execFile, spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { formatCount, formatMicros } from '../../../src/base/format.ts';
import { formatFigures } from '../../../src/cli/output.ts';
import { numberAt } from '../../../src/tools/bench/fio.ts';
import { runSteps } from '../../../src/tools/bench/run.ts';
import { runPageOf } from '../../../src/tools/bench/run-page.ts';
import { appendSubject } from '../../../src/tools/bench/subjects/append.ts';
import { startOwnCluster } from '../../../src/tools/bench/target-cluster.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import { endOnSignals, PROGRAM } from '../../../src/tools/cluster/server-process.ts';

const RATE = 100;
const SECONDS = 50;
const FREEZE_AT_SECOND = 42;
const FROZEN_SECONDS = 2;
/** More than the writes that are due while the file system is frozen. */
const OUTSTANDING = 256;
const BLOCK_BYTES = 4096;
/** A percentile above this shows the stall. */
const STALL_MICROS = (FROZEN_SECONDS * 1e6) / 4;
const PERCENTILES = { p50: 50, p90: 90, p99: 99, p999: 99.9, p9999: 99.99 } as const;

const run = promisify(execFile);

/**
 * A job of fio waits for its write before it makes the next. So there are many, each of which writes less often than the stall
 * lasts. `--io_submit_mode=offload` is meant for this, but fio 3.33 often hangs with so many writes in flight.
 */
const fioFlags = (directory: string): string[] => [
  ...['--name=rate', `--filename=${join(directory, 'fio')}`, '--rw=randwrite', `--bs=${BLOCK_BYTES}`, '--size=16m'],
  ...['--overwrite=1', '--direct=1', '--sync=dsync', '--ioengine=psync', '--thread', `--numjobs=${OUTSTANDING}`],
  ...[`--rate=${(RATE * BLOCK_BYTES) / OUTSTANDING}`, `--startdelay=0ms-${(1000 * OUTSTANDING) / RATE}ms`],
  ...['--time_based', `--runtime=${SECONDS}`, '--group_reporting', '--lat_percentiles=1', '--output-format=json'],
  `--percentile_list=${Object.values(PERCENTILES).join(':')}`,
];

/** The shell thaws the file system even if this process is gone by then. */
const freeze = (directory: string): Promise<unknown> =>
  run('setsid', [
    'sh',
    '-c',
    `fsfreeze --freeze "$0" && sleep ${FROZEN_SECONDS} && fsfreeze --unfreeze "$0"`,
    directory,
  ]);

endOnSignals();
const scratch = scratchDirectory();
const [image, disk] = [join(scratch.path, 'image'), join(scratch.path, 'disk')];
process.on('exit', () => {
  spawnSync('umount', ['--lazy', disk]);
  scratch.remove();
});
mkdirSync(disk);
await run('mkfs.ext4', ['-q', '-E', 'lazy_itable_init=0,lazy_journal_init=0', image, '2G']);
await run('mount', ['-o', 'loop', image, disk]);
await run('fio', [...fioFlags(disk), '--create_only=1']);

const own = { program: PROGRAM, parentDirectory: disk, scribes: 3, basePort: 7300, allowBuffered: false };
const cluster = await startOwnCluster({ ...own, mode: 'embedded', transport: 'auto' });
const subject = appendSubject({ cluster, mode: 'embedded', prefix: 'bench:', verify: true });
try {
  const fio = run('fio', fioFlags(disk));
  let frozen: Promise<unknown> = Promise.resolve();
  const report = await runSteps(subject, {
    workload: 'append',
    steps: [{ outstanding: OUTSTANDING, batch: 1, valueBytes: 256 }],
    rate: RATE,
    entropy: 1,
    seconds: SECONDS,
    warmupSeconds: 1,
    diskDirectory: null,
    others: [],
    reader: false,
    signal: new AbortController().signal,
    onStep: () => {},
    onProgress: (_, second) => {
      if (second === FREEZE_AT_SECOND) frozen = freeze(disk);
    },
  });
  await frozen;
  const { stdout } = await fio;
  const fioReport: unknown = JSON.parse(stdout.slice(stdout.indexOf('{')));
  const rows = Object.entries(PERCENTILES).map(([name, percent]) => ({
    name: `p${percent}`,
    ours: report.steps[0]!.result.latencyMicros[name as keyof typeof PERCENTILES],
    theirs: numberAt(fioReport, ['jobs', '0', 'write', 'lat_ns', 'percentile', percent.toFixed(6)]) / 1000,
  }));
  const figures = rows.map(({ name, ours, theirs }) => [name, formatMicros(ours), formatMicros(theirs)]);
  const writes = [report.steps[0]!.result.acknowledged, numberAt(fioReport, ['jobs', '0', 'write', 'total_ios'])];
  console.log(formatFigures([['', 'bench', 'fio'], ['writes', ...writes.map(formatCount)], ...figures]));
  const stalled = (who: 'ours' | 'theirs'): string =>
    rows.flatMap((row) => (row[who] > STALL_MICROS ? [row.name] : [])).join(' ');
  console.log(`the stall shows in: ${stalled('ours') || 'none'} (bench), ${stalled('theirs') || 'none'} (fio)`);
  if (stalled('ours') === '' || stalled('ours') !== stalled('theirs')) process.exitCode = 1;
  if (process.argv[2] !== undefined) writeFileSync(process.argv[2], runPageOf(report));
} finally {
  await subject.close();
}
