/**
 * `npm run bench -- readme [SECONDS]` prints the performance tables of README.md. It needs etcd, Redis and fio, and
 * fails if any call fails.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { NamedLogs } from '../src/logs.ts';
import { machineClient } from '../src/machine.ts';
import type { Client } from '../src/node/client/client.ts';
import type { BenchRun } from '../src/tools/bench/run.ts';
import { scratchDirectory } from '../src/tools/cluster/scratch.ts';
import { PROGRAM } from '../src/tools/cluster/server-process.ts';
import { runLoad } from '../src/tools/load/load.ts';
import type { Recorded } from '../src/tools/load/recorder.ts';
import { withSubjects } from './measure-writes.ts';
import type ledger from './typed/ledger.ts';
import type counter from './typed/machine.ts';

const MANY = 1000;
const ACCOUNTS = 1000;
const RECORD = randomBytes(64 * 1024);
const RECORDS_IN_FLIGHT = 64;

const seconds = Number(process.argv[2] ?? 5);
const warmupSeconds = Math.min(3, seconds - 1);

type Call = () => Promise<unknown>;

/** What a row of a table needs from one load. */
type Figures = Pick<Recorded, 'throughput' | 'errors'> & { readonly latencyMicros: Record<'p50' | 'p99', number> };

function runBench(load: string, program = [PROGRAM, 'bench']): BenchRun {
  const directory = mkdtempSync(join(tmpdir(), 'scriptorium-readme-'));
  const file = join(directory, 'run.json');
  const flags = `${load} --seconds ${seconds} --warmup-seconds ${warmupSeconds}`;
  try {
    execFileSync(process.execPath, [...program, ...flags.split(' '), '--out', file], { stdio: ['ignore', 2, 2] });
    return JSON.parse(readFileSync(file, 'utf8'));
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** Starts a cluster, and returns the results with one call in flight and with `many` calls in flight. */
async function measure(
  machine: string,
  many: number,
  prepare: (client: Client) => Call | Promise<Call>,
): Promise<Recorded[]> {
  const results: Recorded[] = [];
  await withSubjects([{ machine }], async ([subject]) => {
    await subject!.client.ready();
    const call = await prepare(subject!.client);
    for (const queueDepth of [1, many]) {
      console.error(`${machine}: queue depth ${queueDepth}`);
      const load = { queueDepth, rate: null, batch: 1, seconds, warmupSeconds };
      results.push(await runLoad({ caller: () => call, acknowledged() {} }, load));
    }
  });
  return results;
}

/** Measures `DurableLog` with one append in flight, and with `many`. The log drops old entries and reuses their files. */
const measureJournal = (blockSize: number, many: number): Figures[] =>
  runBench(`--workload journal --verify never --block-size ${blockSize} --queue-depth 1,${many}`).steps.map(
    ({ result }) => result,
  );

/** Measures fio likewise. It overwrites a file that was filled beforehand, so that it pays for no allocation either. */
function measureFio(blockSize: number, many: number): Figures[] {
  const { path, remove } = scratchDirectory();
  const job = `--name=log --rw=write --ioengine=io_uring --direct=1 --sync=dsync --overwrite=1 --size=256m --bs=${blockSize}`;
  const timing = `--time_based --runtime=${seconds} --ramp_time=${warmupSeconds} --lat_percentiles=1 --output-format=json`;
  try {
    return [1, many].map((queueDepth) => {
      console.error(`fio: ${blockSize} bytes, queue depth ${queueDepth}`);
      const args = `${job} ${timing} --iodepth=${queueDepth}`.split(' ');
      const { iops, lat_ns: nanos } = JSON.parse(execFileSync('fio', args, { cwd: path, encoding: 'utf8' })).jobs[0]
        .write;
      const micros = (percent: number): number => nanos.percentile[percent.toFixed(6)] / 1000;
      return { throughput: iops, errors: {}, latencyMicros: { p50: micros(50), p99: micros(99) } };
    });
  } finally {
    remove();
  }
}

function counting(client: Client): Call {
  const { commands } = machineClient<typeof counter>(client);
  return () => commands.add(1);
}

async function holding(client: Client): Promise<Call> {
  const { commands } = machineClient<typeof ledger>(client);
  await Promise.all(Array.from({ length: ACCOUNTS }, (_, number) => commands.open(`account-${number}`)));
  let holds = 0;
  return () => {
    const id = `hold-${++holds}`;
    return commands.hold({ id, account: `account-${holds % ACCOUNTS}`, cents: 5 }, { idempotencyKey: id });
  };
}

function appending(client: Client): Call {
  const log = new NamedLogs(client).log('large');
  return () => log.append(RECORD);
}

const format = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 2 }).format;
const perSecond = (calls: number): string => `${format(calls)}/s`;
const mebibytes = (calls: number): string => `${format((calls * RECORD.length) / 2 ** 20)} MiB/s`;
const millis = (micros: number): string => `${format(micros / 1000)} ms`;
const typed = (name: string): string => fileURLToPath(new URL(`./typed/${name}.js`, import.meta.url));

function row(name: string, detail: string, [one, many]: readonly Figures[], rate = perSecond): string[] {
  assert.ok(one !== undefined && many !== undefined, `not measured, so probably not installed: ${name}`);
  assert.deepEqual({ ...one.errors, ...many.errors }, {});
  return [name, detail, millis(one.latencyMicros.p50), rate(many.throughput), millis(many.latencyMicros.p99)];
}

const { steps, others } = runBench(`--mode client --queue-depth 1,${MANY}`, [
  fileURLToPath(new URL('against.js', import.meta.url)),
  'etcd,redis',
]);
const ours = steps.map(({ result }) => result);
const theirs = (store: RegExp) => others.filter(({ load }) => store.test(load.mode)).map(({ result }) => result);
const replicated = [
  ['', 'Copies fsynced', 'Queue depth 1, p50', `Queue depth ${format(MANY)}`, 'its p99'],
  Array(5).fill('---'),
  row('**Key-value store**, 256 bytes', '2 of 3', ours),
  row('etcd, 256 bytes', '2 of 3', theirs(/etcd/i)),
  row('Redis, `appendfsync always`, 256 bytes', '1 of 1', theirs(/redis/i)),
  row('**Typed machine**, a counter', '2 of 3', await measure(typed('machine'), MANY, counting)),
  row('**Typed machine**, with key, timer and event', '2 of 3', await measure(typed('ledger'), MANY, holding)),
  row(
    `**Named log**, 64 KiB, queue depth ${RECORDS_IN_FLIGHT}`,
    '2 of 3',
    await measure('scriptorium/logs', RECORDS_IN_FLIGHT, appending),
    mebibytes,
  ),
];
const local = [
  ['', 'Block size', 'Queue depth 1, p50', `Queue depth ${RECORDS_IN_FLIGHT}`, 'its p99'],
  Array(5).fill('---'),
  row('**Journal**', '4 KiB', measureJournal(4096, RECORDS_IN_FLIGHT)),
  row('fio', '4 KiB', measureFio(4096, RECORDS_IN_FLIGHT)),
  row('**Journal**', '64 KiB', measureJournal(RECORD.length, RECORDS_IN_FLIGHT), mebibytes),
  row('fio', '64 KiB', measureFio(RECORD.length, RECORDS_IN_FLIGHT), mebibytes),
];
for (const table of [replicated, local]) console.log(table.map((cells) => `| ${cells.join(' | ')} |\n`).join(''));
