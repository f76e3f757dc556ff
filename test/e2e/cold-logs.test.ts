/**
 * Tests tiering: with an archive, named logs can hold more than fits on the scribes' disks. Each scribe gets a small
 * file system of its own.
 */

import assert from 'node:assert/strict';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { NamedLogs } from '../../src/apps/logs/client/named-logs.ts';
import { logsStats } from '../../src/apps/logs/server/status.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import type { WorkerStatus } from '../../src/net/status/status.ts';
import { Client } from '../../src/node/client/client.ts';
import { archiveStats } from '../../src/ops/archive/service/status.ts';
import { SMALL_SEGMENTS } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { LocalCluster } from '../../src/tools/cluster/local-cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { succeedHere } from '../cli/in-process.ts';
import { LoopDisk, noLoopDisks } from '../harness/loop-disk.ts';
import { rotation } from '../harness/rotation.ts';
import { BUCKET, noS3Server, startS3Server, useEndpoint } from '../harness/s3-server.ts';
import { temporaryDirectory } from '../harness/temporary.ts';

const MIB = 2 ** 20;
const DISK_MIB = 192;
const LOGS = 16;
const BATCH = 16;
const RECORD_BYTES = 16_384;
/** Records in each log. Together, the logs are as large as a disk. */
const RECORDS = BATCH * Math.ceil((DISK_MIB * MIB) / LOGS / BATCH / RECORD_BYTES);
const TOTAL = LOGS * RECORDS * RECORD_BYTES;
/** The defaults are for disks of many GiB: the log between two snapshots alone would be larger than these. */
const IN_PROPORTION = [
  ...['--snapshot-log-mib', `${Math.floor(DISK_MIB / 16)}`],
  ...['--flushing', JSON.stringify({ flushBytes: 2 * MIB, flushMillis: 5000 })],
];
const SCRIBES = ['a', 'b'];

const mib = (bytes: number): string => `${Math.round(bytes / MIB)} MiB`;
const recordOf = (log: number, index: number): Buffer => Buffer.alloc(RECORD_BYTES, `${log}:${index};`);

/** Mounts a disk for each scribe, and lets `use` make a cluster on them. Removes cluster and disks afterwards. */
async function onSmallDisks(directory: string, use: (site: Site) => Promise<void>): Promise<void> {
  mkdirSync(directory);
  const site = new Site(directory, await freePorts(12));
  const disks: LoopDisk[] = [];
  try {
    for (const id of SCRIBES) disks.push(LoopDisk.create(join(directory, id), DISK_MIB));
    await use(site);
  } catch (error) {
    for (const server of site.cluster?.processes.values() ?? []) console.error(server.output.slice(-3000));
    throw error;
  } finally {
    await Promise.all([...(site.cluster?.processes.values() ?? [])].map((server) => server.killHard()));
    for (const disk of disks) disk.remove();
    rmSync(directory, { recursive: true });
  }
}

class Site {
  cluster: LocalCluster | null = null;
  readonly #layout;

  constructor(directory: string, ports: number[]) {
    const addresses = () => ({ address: `127.0.0.1:${ports.pop()}`, admin: `127.0.0.1:${ports.pop()}` });
    const scribes = SCRIBES.map((id) => ({ id, ...addresses(), directory: join(directory, id) }));
    const workers = ['w1', 'w2'].map((id) => ({ id, ...addresses(), redis: '', http: '' }));
    this.#layout = { directory, scribes, workers };
  }

  init(...flags: string[]): ReturnType<typeof scriptorium> {
    const { directory, scribes } = this.#layout;
    const members = scribes.flatMap(({ id, address }) => ['--scribe', `${id}=${address}`]);
    return scriptorium('init', '--dir', directory, '--segment-mebibytes', '16', ...members, ...flags);
  }

  /** Starts the scribes and the first worker. */
  async start(...flags: string[]): Promise<LocalCluster> {
    const workerFlags = [...IN_PROPORTION, ...flags];
    const options = { machine: 'scriptorium/logs', hasLogs: false, workerFlags, settings: SMALL_SEGMENTS };
    this.cluster = new LocalCluster({ shape: 'separate', ...this.#layout }, options);
    await this.cluster.startAll(this.cluster.workers.slice(0, 1));
    return this.cluster;
  }
}

/** Runs `work` for all logs at once, through one worker. Returns the seconds. */
async function eachLog(
  { workers }: LocalCluster,
  worker: number,
  work: (log: ReturnType<NamedLogs['log']>, number: number) => Promise<void>,
): Promise<number> {
  await using client = await Client.connect({ workers: [workers[worker]!.address] });
  const logs = new NamedLogs(client, { deadlineMillis: 60_000 });
  const start = performance.now();
  await Promise.all(Array.from({ length: LOGS }, (_, number) => work(logs.log(`log-${number}`), number)));
  return (performance.now() - start) / 1000;
}

const write = (cluster: LocalCluster, first: number, last: number): Promise<number> =>
  eachLog(cluster, 0, async (log, number) => {
    for (let at = first; at <= last; at += BATCH) {
      const records = Array.from({ length: BATCH }, (_, position) => recordOf(number, at + position));
      await log.appendBatch(records, { at });
    }
  });

async function readAll(cluster: LocalCluster, worker: number, records: number, what: string): Promise<void> {
  const seconds = await eachLog(cluster, worker, async (log, number) => {
    let next = 1;
    for await (const { index, bytes } of log.read())
      assert.ok(index === next++ && recordOf(number, index).equals(bytes), `record ${index} of log ${number}`);
    assert.equal(next, records + 1);
  });
  console.log(`all is read back ${what}: ${mib((LOGS * records * RECORD_BYTES) / seconds)}/s`);
}

/**
 * Waits until the archive has caught up with the log, and the leader's statistics count at least `bytes`. Only the
 * leader reports the archive's progress, and on a busy host the leadership can move. So every worker is asked.
 */
const settled = (cluster: LocalCluster, bytes: number): Promise<WorkerStatus> =>
  until('the archive to have all', async () => {
    const statuses = await Promise.all(cluster.workers.map(({ id }) => cluster.workerStatus(id)));
    return statuses.find(
      (status) => status && archiveStats(status)?.progress?.lagMillis === 0 && (logsStats(status)?.bytes ?? 0) >= bytes,
    );
  });

async function fill(site: Site, archive: string): Promise<void> {
  const cluster = await site.start('--archive', archive, '--archive-tiering', 'on');
  const seconds = await write(cluster, 1, RECORDS);
  const { dataBlobBytes = 0, coldBytes = 0 } = logsStats(await settled(cluster, TOTAL))?.storage ?? {};
  const where = `${mib(dataBlobBytes - coldBytes)} on the scribes, ${mib(coldBytes)} only in the archive`;
  assert.ok(coldBytes > 0, `${mib(TOTAL)} on disks of ${DISK_MIB} MiB: ${where}`);
  console.log(`written at ${mib(TOTAL / seconds)}/s`);
  await readAll(cluster, 0, RECORDS, 'from the leader');
  await cluster.startWorker('w2');
  await readAll(cluster, 1, RECORDS, 'from a fresh worker');
  // The data blob of this out-of-line value is still open when the cluster dies, so the archive has it only in the log.
  await eachLog(cluster, 0, async (log, number) => void (await log.append(recordOf(number, RECORDS + 1))));
  await settled(cluster, TOTAL);
  await Promise.all([...cluster.processes.values()].map((server) => server.killHard()));
}

async function restore(site: Site, from: string, archive: string): Promise<void> {
  const refused = await site.init('--from', from);
  assert.ok(refused.code !== 0 && refused.stderr.includes('--archive'), refused.stderr);
  const start = performance.now();
  const { code, stderr } = await site.init('--from', from, '--archive', archive, '--archive-tiering', 'on');
  assert.equal(code, 0, stderr);
  console.log(`restored in ${((performance.now() - start) / 1000).toFixed(1)} s`);
  if (!from.startsWith('s3:')) rmSync(from, { recursive: true });
  const cluster = await site.start();
  await write(cluster, RECORDS + 2, RECORDS + 4 * BATCH);
  await readAll(cluster, 0, RECORDS + 1 + 4 * BATCH, 'after the restore and more writes');
  await settled(cluster, TOTAL);
  await succeedHere('archive', 'verify', archive);
}

for (const store of rotation.shareOf(['folder', 'minio'])) {
  const skip = noLoopDisks() || (store === 'minio' && noS3Server(store));
  test(`logs larger than the scribes' disks are read and restored from an archive (${store})`, { skip }, async () => {
    const scratch = temporaryDirectory();
    await using server = store === 'minio' ? await startS3Server('minio') : null;
    if (server !== null) useEndpoint(server.endpoint);
    const archiveAt = (name: string): string => (server === null ? join(scratch, name) : `s3://${BUCKET}/${name}`);
    await onSmallDisks(join(scratch, 'first'), (site) => fill(site, archiveAt('old')));
    await onSmallDisks(join(scratch, 'second'), (site) => restore(site, archiveAt('old'), archiveAt('new')));
  });
}
