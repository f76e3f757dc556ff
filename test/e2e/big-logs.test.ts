/**
 * Writes to many named logs in turn, in a soak far more than fits in the workers' memory. Checks the use of memory and
 * disk space, and prints the speeds. When the test runs as root, a control group limits the workers' memory.
 */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import type { NamedLog } from '../../src/apps/logs/client/named-log.ts';
import { NamedLogs } from '../../src/apps/logs/client/named-logs.ts';
import { logsStats } from '../../src/apps/logs/server/status.ts';
import { Client } from '../../src/node/client/client.ts';
import { DEFAULT_SNAPSHOT_LOG_BYTES } from '../../src/node/worker/options.ts';
import { Cluster, SMALL_SEGMENTS } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { missing } from '../harness/missing.ts';
import { budget } from '../harness/tier.ts';

const MIB = 2 ** 20;
const GIBIBYTES = budget(1 / 16, 8);
const LOGS = budget(1000, 100_000);
const WORKER_BYTES = 512 * MIB;
const RECORD_BYTES = 4096;
/** Records in each log. A multiple of ten, because nine tenths are trimmed. */
const RECORDS = 10 * Math.max(1, Math.round((GIBIBYTES * 1024 * MIB) / LOGS / RECORD_BYTES / 10));
const SIZE = Math.ceil((GIBIBYTES * 1024 * MIB) / LOGS / RECORDS);
const OLD_LOG_BYTES = budget(8, 1024) * MIB;
/** The size of the records that are left after trimming. */
const LEFT_BYTES = LOGS * (RECORDS / 10) * SIZE;
/** In a small run, a snapshot is due after this much log. */
const SNAPSHOT_LOG_BYTES = SMALL_SEGMENTS.segmentBytes;
const SETTLE_SECONDS = 120 + 60 * GIBIBYTES;
const deadlineMillis = 120_000;

/** Scales the cluster down for a small run. The default sizes are meant for many GiB. */
const IN_PROPORTION = {
  scribes: 1,
  format: SMALL_SEGMENTS,
  workerFlags: [
    ...['--snapshot-log-mib', `${SNAPSHOT_LOG_BYTES / MIB}`, '--retain-log-mib', '0', '--retain-log-hours', '0'],
    ...['--flushing', JSON.stringify({ flushBytes: 2 * MIB, flushMillis: 2000 })],
  ],
};

/** What a scribe stores, in bytes. */
interface Usage {
  /** The files that hold the records of named logs. */
  dataBlobs: number;
  /** The journal's segments that are in use. */
  segments: number;
  /** The journal's free segments. */
  freeSegments: number;
  /** The file that holds room for the next snapshot and for compaction. */
  reserve: number;
  /** Snapshots, and a few small files of metadata. */
  snapshots: number;
  /** All of the above. */
  total: number;
  /** The log entries after the newest snapshot, which lie in the segments. */
  logSinceSnapshot: number;
}

/**
 * What a scribe may use after trimming. A soak has one limit for all files; see docs/operating/log-retention.md.
 *
 * In a small run, the other files are far larger than the records, and their size depends on when the last snapshot
 * happened to be taken. A limit for their sum would hide data blobs that were not freed, so each kind has its own.
 */
const LIMITS = budget<Partial<Usage>>(
  {
    dataBlobs: 2 * LEFT_BYTES,
    logSinceSnapshot: SNAPSHOT_LOG_BYTES,
    // That much log can touch three segments, and the next segment is made in advance.
    segments: 4 * SMALL_SEGMENTS.segmentBytes,
    // One snapshot is kept. It holds the records that were not flushed yet: 4 MiB, and one more record of each log.
    snapshots: 16 * MIB,
    // Room for a snapshot, which is at most one segment, and for a copy of the data blobs.
    reserve: SMALL_SEGMENTS.segmentBytes + 2 * LEFT_BYTES,
  },
  { total: 2 * LEFT_BYTES + 2 * DEFAULT_SNAPSHOT_LOG_BYTES },
);

let cluster: Cluster;

const mib = (bytes: number): string => `${Math.round(bytes / MIB)} MiB`;
const secondsSince = (start: number): number => (performance.now() - start) / 1000;
const nameOf = (number: number): string => `log-${String(number).padStart(6, '0')}`;

function recordOf(number: number, index: number, into = Buffer.allocUnsafe(SIZE)): Buffer {
  return into.fill(`${number}:${index};`);
}

function peakResidentBytes(id: string): number {
  const status = readFileSync(`/proc/${cluster.process(id).pid}/status`, 'utf8');
  return 1024 * Number(/VmHWM:\s*(\d+)/.exec(status)?.[1]);
}

/** Runs `work` for 0 to `count` - 1, with `callers` calls at a time. Returns the seconds that this took. */
async function each(count: number, callers: number, work: (at: number) => Promise<unknown>) {
  const start = performance.now();
  let next = 0;
  const caller = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: callers }, caller));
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

function kindOf(path: string): keyof Usage {
  if (/^blobs\/[\da-f]{16}\.|^kept-/.test(path)) return 'dataBlobs';
  if (path.startsWith('segment-')) return 'segments';
  if (path.startsWith('spare-')) return 'freeSegments';
  return path === 'blobs/RESERVE' ? 'reserve' : 'snapshots';
}

async function usageOf({ id, directory }: Cluster['scribes'][number]): Promise<Usage> {
  const logSinceSnapshot = (await cluster.scribeStatus(id))?.logBytesSinceSnapshot ?? Number.NaN;
  const usage = { total: 0, dataBlobs: 0, segments: 0, freeSegments: 0, reserve: 0, snapshots: 0, logSinceSnapshot };
  for (const path of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    // The scribe may delete a file at any moment.
    const bytes = statSync(join(directory, path), { throwIfNoEntry: false })?.size ?? 0;
    usage[kindOf(path)] += bytes;
    usage.total += bytes;
  }
  return usage;
}

const isWithinLimits = (usage: Usage): boolean =>
  Object.entries(LIMITS).every(([kind, limit]) => usage[kind as keyof Usage] <= limit);

const listed = (usage: Partial<Usage>): string =>
  Object.entries(usage)
    .map(([kind, bytes]) => `${kind} ${mib(bytes)}`)
    .join(', ');

async function trim(logs: NamedLogs): Promise<void> {
  const measure = (): Promise<Usage[]> => Promise.all(cluster.scribes.map(usageOf));
  const before = await measure();
  const start = performance.now();
  await each(LOGS, 1000, (number) => logs.log(nameOf(number)).truncatePrefix(0.9 * RECORDS));
  const dataBlobBytes = async (): Promise<number> =>
    logsStats(await cluster.workerStatus((await cluster.leader()).id))?.storage?.dataBlobBytes ?? Number.NaN;
  const isSettled = async (): Promise<boolean> =>
    (await dataBlobBytes()) <= 2 * LEFT_BYTES && (await measure()).every(isWithinLimits);
  let hasSettled = false;
  while (!hasSettled && secondsSince(start) < SETTLE_SECONDS) hasSettled = await pause(1000).then(isSettled);
  const outcome = [
    `${secondsSince(start).toFixed(0)} s after trimming nine tenths, ${mib(LEFT_BYTES)} of records are left`,
    `the leader counts ${mib(await dataBlobBytes())} of data blobs`,
    ...before.map((usage) => `a scribe before: ${listed(usage)}`),
    ...(await measure()).map((usage) => `a scribe after: ${listed(usage)}`),
    `limits: ${listed(LIMITS)}`,
  ].join('\n  ');
  console.log(outcome);
  assert.ok(hasSettled, outcome);
  await each(LOGS, 64, (number) => verify(logs, number, 0.9 * RECORDS + 1));
}

async function readOldLog(log: NamedLog): Promise<void> {
  const batch = Array(60).fill(Buffer.alloc(16_384, 'old'));
  const batches = Math.ceil(OLD_LOG_BYTES / 60 / 16_384);
  await each(batches, 4, () => log.appendBatch(batch));
  const start = performance.now();
  let bytes = 0;
  for await (const record of log.read()) bytes += record.bytes.length;
  const speed = bytes / secondsSince(start);
  assert.equal(bytes, batches * 60 * 16_384);
  const job = `--name=read --rw=read --bs=1M --direct=1 --size=${OLD_LOG_BYTES} --unlink=1 --output-format=json`;
  const report = execFileSync('fio', [...job.split(' '), `--filename=${join(cluster.directory, 'fio')}`]);
  const disk: number = JSON.parse(report.toString()).jobs[0].read.bw_bytes;
  const ratio = `${(speed / disk).toFixed(2)} × fio's ${mib(disk)}/s`;
  console.log(`one reader of an old log: ${mib(speed)}/s, ${ratio}`);
}

async function run(startWorker: (id: string) => Promise<void>): Promise<void> {
  const [first, fresh] = cluster.workers;
  assert.ok(first !== undefined && fresh !== undefined);
  await Promise.all(cluster.scribes.map(({ id }) => cluster.startScribe(id)));
  await startWorker(first.id);
  const total = LOGS * RECORDS * SIZE;
  await withLogs([first.address], async (logs) => {
    const seconds = await each(LOGS * RECORDS, Math.min(LOGS, 1000), (at) => {
      const number = at % LOGS;
      const index = Math.floor(at / LOGS) + 1;
      return logs.log(nameOf(number)).append(recordOf(number, index), { at: index });
    });
    console.log(`wrote ${mib(total)} in ${LOGS} logs of ${RECORDS} records: ${mib(total / seconds)}/s`);
  });
  const start = performance.now();
  await startWorker(fresh.id);
  await withLogs([fresh.address], async (logs) => {
    await verify(logs, LOGS - 1, 1);
    console.log(`a fresh worker serves after ${secondsSince(start).toFixed(1)} s`);
    const seconds = await each(LOGS, 64, (number) => verify(logs, number, 1));
    console.log(`all is read back from it: ${mib(total / seconds)}/s`);
  });
  await withLogs([first.address, fresh.address], async (logs) => {
    await trim(logs);
    await readOldLog(logs.log('old'));
  });
  for (const { id } of cluster.workers) {
    const peak = peakResidentBytes(id);
    console.log(`peak resident memory of ${id}: ${mib(peak)}`);
    assert.ok(peak <= WORKER_BYTES);
  }
}

/** A limit on the memory of one process, as a container has: a control group of version 1 or 2. Needs root. */
class MemoryLimit {
  readonly #home: string;
  readonly #group: string;

  private constructor(home: string, group: string) {
    this.#home = home;
    this.#group = group;
  }

  /** Returns the limit, or the reason why this machine allows none. */
  static create(name: string, bytes: number): MemoryLimit | string {
    try {
      const groups = readFileSync('/proc/self/cgroup', 'utf8');
      const version1 = /^\d+:memory:(.*)$/m.exec(groups)?.[1];
      const home = `/sys/fs/cgroup${version1 === undefined ? /^0::(.*)$/m.exec(groups)?.[1] : `/memory${version1}`}`;
      // In version 2, a group that has processes cannot have limited groups below it.
      const group = `${version1 === undefined ? dirname(home) : home}/scriptorium-${process.pid}-${name}`;
      if (!existsSync(`${dirname(group)}/cgroup.procs`)) return 'there is no control group to put one into';
      mkdirSync(group);
      try {
        writeFileSync(`${group}/${version1 === undefined ? 'memory.max' : 'memory.limit_in_bytes'}`, `${bytes}`);
      } catch (error) {
        rmdirSync(group);
        throw error;
      }
      return new MemoryLimit(home, group);
    } catch (error) {
      return (error as Error).message;
    }
  }

  /** Limits the processes that `start` spawns from their first instruction, so Node.js sizes its heap to the limit. */
  async around(start: () => Promise<void>): Promise<void> {
    writeFileSync(`${this.#group}/cgroup.procs`, `${process.pid}`);
    await start().finally(() => writeFileSync(`${this.#home}/cgroup.procs`, `${process.pid}`));
  }

  /** A killed worker's own children outlast it for a moment. */
  async remove(): Promise<void> {
    await until('an empty control group', () => readFileSync(`${this.#group}/cgroup.procs`).length === 0 || undefined);
    rmdirSync(this.#group);
  }
}

test('many named logs need bounded memory, and free their disk space when they are trimmed', {
  skip: missing('fio'),
}, async () => {
  cluster = await Cluster.create({ workers: 2, machine: 'scriptorium/logs', ...budget<object>(IN_PROPORTION, {}) });
  const limits: MemoryLimit[] = [];
  try {
    await run((id) => {
      const limit = MemoryLimit.create(id, WORKER_BYTES);
      console.log(
        `${id} ${typeof limit === 'string' ? `has no limit: ${limit}` : `is limited to ${mib(WORKER_BYTES)}`}`,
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
    for (const limit of limits) await limit.remove();
  }
});
