/**
 * `npm run e2e -- big-logs [GiB] [logs]`: named logs that are far larger than the workers' memory (8 GiB in 100,000 logs,
 * written in turn). Prints its figures, and exits with 1 if one misses its bar. Limits the workers' memory if run as root.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { NamedLog } from '../../src/apps/logs/client/named-log.ts';
import { NamedLogs } from '../../src/apps/logs/client/named-logs.ts';
import { Client } from '../../src/node/client/client.ts';
import { DEFAULT_SNAPSHOT_LOG_BYTES } from '../../src/node/worker/options.ts';
import { Cluster } from '../../src/tools/cluster/cluster.ts';
import { MemoryLimit } from '../harness/memory-limit.ts';

const MIB = 2 ** 20;
const [gibibytes = 8, LOGS = 100_000] = process.argv.slice(2).map(Number);
const WORKER_BYTES = 512 * MIB;
const RECORD_BYTES = 4096;
/** Of each log. A multiple of ten, for the trim. */
const RECORDS = 10 * Math.max(1, Math.round((gibibytes * 1024 * MIB) / LOGS / RECORD_BYTES / 10));
const SIZE = Math.ceil((gibibytes * 1024 * MIB) / LOGS / RECORDS);
const OLD_LOG_BYTES = Math.min(1024, gibibytes * 512) * MIB;
/** See docs/operating/log-retention.md. */
const LOG_BOUND_BYTES = 2 * DEFAULT_SNAPSHOT_LOG_BYTES;
const SETTLE_SECONDS = 60 + 60 * gibibytes;
const deadlineMillis = 120_000;

const cluster = await Cluster.create({ workers: 2, machine: 'scriptorium/logs' });

const mib = (bytes: number): string => `${Math.round(bytes / MIB)} MiB`;
const secondsSince = (start: number): number => (performance.now() - start) / 1000;
const nameOf = (number: number): string => `log-${String(number).padStart(6, '0')}`;

function bar(isMet: boolean, figures: string): void {
  console.log(`${isMet ? 'ok    ' : 'MISSED'} ${figures}`);
  if (!isMet) process.exitCode = 1;
}

function recordOf(number: number, index: number, into = Buffer.allocUnsafe(SIZE)): Buffer {
  return into.fill(`${number}:${index};`);
}

/** Of a running worker: `VmRSS` now, or its peak `VmHWM`. */
function residentBytes(id: string, field: string): number {
  const status = readFileSync(`/proc/${cluster.process(id).pid}/status`, 'utf8');
  return 1024 * Number(new RegExp(`${field}:\\s*(\\d+)`).exec(status)?.[1]);
}

function showProgress(what: string, share: number): void {
  const running = cluster.workers.filter(({ id }) => cluster.isRunning(id));
  const memory = running.map(({ id }) => `${id} has ${mib(residentBytes(id, 'VmRSS'))}`);
  console.log(`       ${what}: ${Math.floor(100 * share)} %, ${memory.join(', ')}`);
}

/** Runs `work` for 0 to `count` - 1, so many at a time, and shows progress. Returns the seconds. */
async function each(what: string, count: number, callers: number, work: (at: number) => Promise<unknown>) {
  const start = performance.now();
  let next = 0;
  const progress = setInterval(() => showProgress(what, next / count), 10_000);
  const caller = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: callers }, caller)).finally(() => clearInterval(progress));
  return secondsSince(start);
}

async function verify(logs: NamedLogs, number: number, first: number): Promise<void> {
  const expected = Buffer.allocUnsafe(SIZE);
  let next = first;
  for await (const { index, bytes } of logs.log(nameOf(number)).read())
    assert.ok(index === next++ && recordOf(number, index, expected).equals(bytes), `record ${index} of log ${number}`);
  assert.equal(next, RECORDS + 1);
}

async function withLogs(workers: readonly string[], use: (logs: NamedLogs) => Promise<void>): Promise<void> {
  await using client = await Client.connect({ workers });
  await use(new NamedLogs(client, { deadlineMillis }));
}

/** The most that any scribe takes on its disk. */
function scribeBytes(): number {
  // `du` fails if a file goes while it counts.
  const du = (directory: string): string => execFileSync('sh', ['-c', 'du -sk "$0" 2>&-; true', directory]).toString();
  return Math.max(...cluster.scribes.map(({ directory }) => 1024 * Number.parseInt(du(directory), 10)));
}

async function trim(logs: NamedLogs): Promise<void> {
  const before = scribeBytes();
  const start = performance.now();
  await each('trimming', LOGS, 1000, (number) => logs.log(nameOf(number)).truncatePrefix(0.9 * RECORDS));
  const left = LOGS * (RECORDS / 10) * SIZE;
  const bound = 2 * left + LOG_BOUND_BYTES;
  const packBytes = async (): Promise<number> =>
    (await cluster.workerStatus((await cluster.leader()).id))?.logs?.storage?.packBytes ?? Number.NaN;
  const isSettled = async (): Promise<boolean> => (await packBytes()) <= 2 * left && scribeBytes() <= bound;
  while (!(await isSettled()) && secondsSince(start) < SETTLE_SECONDS) await pause(1000);
  const sizes = `${mib(before)} → ${mib(scribeBytes())}, ${mib(await packBytes())} of them packs`;
  const outcome = `${sizes}, for ${mib(left)} left (bar: ${mib(bound)}), in ${secondsSince(start).toFixed(0)} s`;
  bar(await isSettled(), `a scribe after trimming nine tenths: ${outcome}`);
  await each('reading what is left', LOGS, 64, (number) => verify(logs, number, 0.9 * RECORDS + 1));
}

async function readOldLog(log: NamedLog): Promise<void> {
  const batch = Array(60).fill(Buffer.alloc(16_384, 'old'));
  const batches = Math.ceil(OLD_LOG_BYTES / 60 / 16_384);
  await each('writing one log', batches, 4, () => log.appendBatch(batch));
  const start = performance.now();
  let bytes = 0;
  for await (const record of log.read()) bytes += record.bytes.length;
  const speed = bytes / secondsSince(start);
  assert.equal(bytes, batches * 60 * 16_384);
  const job = `--name=read --rw=read --bs=1M --direct=1 --size=${OLD_LOG_BYTES} --unlink=1 --output-format=json`;
  const report = execFileSync('fio', [...job.split(' '), `--filename=${join(cluster.directory, 'fio')}`]);
  const disk: number = JSON.parse(report.toString()).jobs[0].read.bw_bytes;
  const ratio = `${(speed / disk).toFixed(2)} × fio's ${mib(disk)}/s (bar: 0.5)`;
  bar(speed >= disk / 2, `one reader of an old log: ${mib(speed)}/s, ${ratio}`);
}

async function run(startWorker: (id: string) => Promise<void>): Promise<void> {
  const [first, fresh] = cluster.workers;
  assert.ok(first !== undefined && fresh !== undefined);
  await Promise.all(cluster.scribes.map(({ id }) => cluster.startScribe(id)));
  await startWorker(first.id);
  const total = LOGS * RECORDS * SIZE;
  await withLogs([first.address], async (logs) => {
    const seconds = await each('writing', LOGS * RECORDS, Math.min(LOGS, 1000), (at) => {
      const [number, index] = [at % LOGS, Math.floor(at / LOGS) + 1];
      return logs.log(nameOf(number)).append(recordOf(number, index), { at: index });
    });
    console.log(`       wrote ${mib(total)} in ${LOGS} logs of ${RECORDS} records: ${mib(total / seconds)}/s`);
  });
  const start = performance.now();
  await startWorker(fresh.id);
  await withLogs([fresh.address], async (logs) => {
    await verify(logs, LOGS - 1, 1);
    bar(secondsSince(start) <= 5, `a fresh worker serves after ${secondsSince(start).toFixed(1)} s (bar: 5)`);
    const seconds = await each('reading', LOGS, 64, (number) => verify(logs, number, 1));
    bar(true, `all is read back from it: ${mib(total / seconds)}/s`);
  });
  await withLogs([first.address, fresh.address], async (logs) => {
    await trim(logs);
    await readOldLog(logs.log('old'));
  });
  for (const { id } of cluster.workers) {
    const peak = residentBytes(id, 'VmHWM');
    bar(peak <= WORKER_BYTES, `peak resident memory of ${id}: ${mib(peak)} (bar: ${mib(WORKER_BYTES)})`);
  }
}

const limits: MemoryLimit[] = [];
try {
  await run((id) => {
    const limit = MemoryLimit.create(id, WORKER_BYTES);
    console.log(
      `       ${id} ${typeof limit === 'string' ? `has no limit: ${limit}` : `is limited to ${mib(WORKER_BYTES)}`}`,
    );
    if (typeof limit === 'string') return cluster.startWorker(id);
    limits.push(limit);
    return limit.around(() => cluster.startWorker(id));
  });
} catch (error) {
  console.error(cluster.output().slice(-8000));
  throw error;
} finally {
  await cluster.end();
  for (const limit of limits) limit.remove();
}
