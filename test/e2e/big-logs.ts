/**
 * Writes to many named logs in turn, reads them back and trims them. Checks the use of memory and disk space, and
 * prints the speeds. When the test runs as root, a control group limits the workers' memory.
 */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { NamedLog } from '../../src/apps/logs/client/named-log.ts';
import { NamedLogs } from '../../src/apps/logs/client/named-logs.ts';
import { logsStats } from '../../src/apps/logs/server/status.ts';
import { Client } from '../../src/node/client/client.ts';
import { Cluster, type ClusterOptions } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';

export const MIB = 2 ** 20;
const WORKER_BYTES = 512 * MIB;
const RECORD_BYTES = 4096;
const deadlineMillis = 120_000;

export interface Scale {
  /** The size of all records together. */
  readonly bytes: number;
  readonly logs: number;
  /** The size of one more log, which is read from its beginning. */
  readonly oldLogBytes: number;
  readonly cluster: ClusterOptions;
  /** What a scribe may use after trimming, given the size of the records that are left. */
  limits(leftBytes: number): Partial<Usage>;
}

/** A run, with the numbers that follow from its scale. */
interface Run {
  readonly cluster: Cluster;
  readonly scale: Scale;
  /** Records in each log. A multiple of ten, because nine tenths are trimmed. */
  readonly records: number;
  readonly recordBytes: number;
}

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

const mib = (bytes: number): string => `${Math.round(bytes / MIB)} MiB`;
const secondsSince = (start: number): number => (performance.now() - start) / 1000;
const nameOf = (number: number): string => `log-${String(number).padStart(6, '0')}`;

function recordOf(number: number, index: number, into: Buffer): Buffer {
  return into.fill(`${number}:${index};`);
}

function peakResidentBytes(cluster: Cluster, id: string): number {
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

async function verify({ records, recordBytes }: Run, logs: NamedLogs, number: number, first: number): Promise<void> {
  const expected = Buffer.allocUnsafe(recordBytes);
  let next = first;
  for await (const { index, bytes } of logs.log(nameOf(number)).read())
    assert.ok(index === next++ && recordOf(number, index, expected).equals(bytes), `record ${index} of log ${number}`);
  assert.equal(next, records + 1);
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

async function usageOf(cluster: Cluster, { id, directory }: Cluster['scribes'][number]): Promise<Usage> {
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

const listed = (usage: Partial<Usage>): string =>
  Object.entries(usage)
    .map(([kind, bytes]) => `${kind} ${mib(bytes)}`)
    .join(', ');

async function trim(run: Run, logs: NamedLogs): Promise<void> {
  const { cluster, scale, records, recordBytes } = run;
  const leftBytes = scale.logs * (records / 10) * recordBytes;
  const limits = scale.limits(leftBytes);
  const isWithinLimits = (usage: Usage): boolean =>
    Object.entries(limits).every(([kind, limit]) => usage[kind as keyof Usage] <= limit);
  const giveUpSeconds = 120 + (60 * scale.bytes) / (1024 * MIB);
  const measure = (): Promise<Usage[]> => Promise.all(cluster.scribes.map((scribe) => usageOf(cluster, scribe)));
  const before = await measure();
  const start = performance.now();
  await each(scale.logs, 1000, (number) => logs.log(nameOf(number)).truncatePrefix(0.9 * records));
  const dataBlobBytes = async (): Promise<number> =>
    logsStats(await cluster.workerStatus((await cluster.leader()).id))?.storage?.dataBlobBytes ?? Number.NaN;
  const isSettled = async (): Promise<boolean> =>
    (await dataBlobBytes()) <= 2 * leftBytes && (await measure()).every(isWithinLimits);
  let hasSettled = false;
  while (!hasSettled && secondsSince(start) < giveUpSeconds) hasSettled = await pause(1000).then(isSettled);
  const outcome = [
    `${secondsSince(start).toFixed(0)} s after trimming nine tenths, ${mib(leftBytes)} of records are left`,
    `the leader counts ${mib(await dataBlobBytes())} of data blobs`,
    ...before.map((usage) => `a scribe before: ${listed(usage)}`),
    ...(await measure()).map((usage) => `a scribe after: ${listed(usage)}`),
    `limits: ${listed(limits)}`,
  ].join('\n  ');
  console.log(outcome);
  assert.ok(hasSettled, outcome);
  await each(scale.logs, 64, (number) => verify(run, logs, number, 0.9 * records + 1));
}

async function readOldLog({ cluster, scale }: Run, log: NamedLog): Promise<void> {
  const batch = Array(60).fill(Buffer.alloc(16_384, 'old'));
  const batches = Math.ceil(scale.oldLogBytes / 60 / 16_384);
  await each(batches, 4, () => log.appendBatch(batch));
  const start = performance.now();
  let bytes = 0;
  for await (const record of log.read()) bytes += record.bytes.length;
  const speed = bytes / secondsSince(start);
  assert.equal(bytes, batches * 60 * 16_384);
  const job = `--name=read --rw=read --bs=1M --direct=1 --size=${scale.oldLogBytes} --unlink=1 --output-format=json`;
  const report = execFileSync('fio', [...job.split(' '), `--filename=${join(cluster.directory, 'fio')}`]);
  const disk: number = JSON.parse(report.toString()).jobs[0].read.bw_bytes;
  const ratio = `${(speed / disk).toFixed(2)} × fio's ${mib(disk)}/s`;
  console.log(`one reader of an old log: ${mib(speed)}/s, ${ratio}`);
}

async function runSteps(run: Run, startWorker: (id: string) => Promise<void>): Promise<void> {
  const { cluster, scale, records, recordBytes } = run;
  const [first, fresh] = cluster.workers;
  assert.ok(first !== undefined && fresh !== undefined);
  await Promise.all(cluster.scribes.map(({ id }) => cluster.startScribe(id)));
  await startWorker(first.id);
  const total = scale.logs * records * recordBytes;
  await withLogs([first.address], async (logs) => {
    const seconds = await each(scale.logs * records, Math.min(scale.logs, 1000), (at) => {
      const number = at % scale.logs;
      const index = Math.floor(at / scale.logs) + 1;
      return logs.log(nameOf(number)).append(recordOf(number, index, Buffer.allocUnsafe(recordBytes)), { at: index });
    });
    console.log(`wrote ${mib(total)} in ${scale.logs} logs of ${records} records: ${mib(total / seconds)}/s`);
  });
  const start = performance.now();
  await startWorker(fresh.id);
  await withLogs([fresh.address], async (logs) => {
    await verify(run, logs, scale.logs - 1, 1);
    console.log(`a fresh worker serves after ${secondsSince(start).toFixed(1)} s`);
    const seconds = await each(scale.logs, 64, (number) => verify(run, logs, number, 1));
    console.log(`all is read back from it: ${mib(total / seconds)}/s`);
  });
  await withLogs([first.address, fresh.address], async (logs) => {
    await trim(run, logs);
    await readOldLog(run, logs.log('old'));
  });
  for (const { id } of cluster.workers) {
    const peak = peakResidentBytes(cluster, id);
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

export async function writeAndTrim(scale: Scale): Promise<void> {
  const records = 10 * Math.max(1, Math.round(scale.bytes / scale.logs / RECORD_BYTES / 10));
  const recordBytes = Math.ceil(scale.bytes / scale.logs / records);
  const cluster = await Cluster.create({ workers: 2, machine: 'scriptorium/logs', ...scale.cluster });
  const limits: MemoryLimit[] = [];
  try {
    await runSteps({ cluster, scale, records, recordBytes }, (id) => {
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
}
