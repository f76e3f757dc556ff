/** Tests scribes on unsuitable, read-only and full disks. Most of the disks are small loop devices. */

import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { encodeCommand } from '../../src/apps/kv/format.ts';
import { Client } from '../../src/node/client/client.ts';
import { type Cluster, SMALL_SEGMENTS } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { ServerProcess } from '../../src/tools/cluster/server-process.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { operate } from '../cli/in-process.ts';
import { createCluster } from '../harness/cluster.ts';
import { LoopDisk, noLoopDisks } from '../harness/loop-disk.ts';
import { RedisClient } from '../harness/redis-client.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { assertRefused } from './refusals.ts';

const MEBIBYTE = 1024 * 1024;
/** Room for one segment of 16 MiB and the ballast, not for a second segment. */
const DISK_MEBIBYTES = 96;
const BALLAST_MEBIBYTES = 68;
const VALUE_BYTES = 64 * 1024;
/** More than a segment of 16 MiB. */
const VALUES = 300;

/** Calls `use` with a loop disk mounted beside the cluster's directories and unmounts it, whatever happens. */
async function withDisk(cluster: Cluster, use: (disk: LoopDisk) => Promise<void>): Promise<void> {
  const disk = LoopDisk.create(join(cluster.directory, 'c.disk'), DISK_MEBIBYTES);
  try {
    await use(disk);
  } finally {
    await Promise.all(
      cluster.scribes.filter(({ id }) => cluster.isRunning(id)).map(({ id }) => cluster.process(id).killHard()),
    );
    disk.remove();
  }
}

describe('a scribe', () => {
  test('refuses tmpfs unless buffered I/O is allowed (S32)', async () => {
    const directory = temporaryDirectory('/dev/shm');
    const node = ['node', '--dir', directory, '--segment-mebibytes', '16'];
    await assertRefused(node, { exit: 4, code: 'NO_DIRECT_IO', reason: /tmpfs.*allow buffered/ });
    await (await ServerProcess.start([...node, '--allow-buffered'])).stop();
    await assertRefused(node, { exit: 4, code: 'NO_DIRECT_IO', reason: /tmpfs/ });
  });

  test('refuses a read-only disk (S33)', { skip: noLoopDisks() }, async () => {
    const cluster = await createCluster({ scribes: 1, workers: 1 });
    await cluster.endAfter(async () => {
      await withDisk(cluster, async (disk) => {
        const directory = join(disk.path, 'a');
        cluster.moveTo('a', directory);
        await cluster.startScribe('a');
        await cluster.process('a').stop();
        disk.remountReadOnly();
        const { address } = cluster.scribes[0]!;
        const scribeIn = (name: string) => [
          'scribe',
          '--dir',
          join(disk.path, name),
          '--listen',
          address,
          '--peers',
          address,
        ];
        await assertRefused(scribeIn('a'), { exit: 4, code: 'READ_ONLY', reason: /a\b/ });
        await assertRefused(scribeIn('b'), { exit: 4, code: 'READ_ONLY', reason: /b\b/ });
      });
    });
  });

  test('keeps serving reads while its disk is full, and catches up when space is freed (S27)', {
    skip: noLoopDisks(),
  }, async () => {
    const cluster = await createCluster({ workers: 1, settings: SMALL_SEGMENTS });
    await cluster.endAfter(() => withDisk(cluster, (disk) => fillAndFree(cluster, disk)));
  });

  test('can still store a snapshot when the log has filled its disk', { skip: noLoopDisks() }, async () => {
    const workerFlags = ['--snapshot-log-mib', '0'];
    const cluster = await createCluster({ scribes: 1, workers: 1, settings: SMALL_SEGMENTS, workerFlags });
    await cluster.endAfter(() => withDisk(cluster, (disk) => fillWithLog(cluster, disk)));
  });
});

async function fillWithLog(cluster: Cluster, disk: LoopDisk): Promise<void> {
  cluster.moveTo('a', join(disk.path, 'a'));
  await cluster.startAll();
  await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
  const command = encodeCommand([Buffer.from('set'), Buffer.from('key'), Buffer.alloc(MEBIBYTE / 2)]);
  let isFull = false;
  const writing = (async () => {
    while (!isFull) await client.propose(command, { deadlineMillis: 120_000 });
  })();
  await until('the log to stand still', async () => {
    const worker = await cluster.workerStatus('w1');
    const scribe = await cluster.scribeStatus('a');
    return (scribe?.noSpace === true && (worker?.tailIndex ?? 0) > scribe.tail.index) || undefined;
  });
  isFull = true;
  await operate(cluster, 'snapshot', 'take');
  await writing;
  await client.propose(command, { deadlineMillis: 60_000 });
}

async function reconnect(redis: RedisClient, worker: { redis: string }): Promise<RedisClient> {
  redis.close();
  return await RedisClient.connect(worker.redis);
}

async function fillAndFree(cluster: Cluster, disk: LoopDisk): Promise<void> {
  cluster.moveTo('c', join(disk.path, 'c'));
  const ballast = join(disk.path, 'ballast');
  writeFileSync(ballast, Buffer.alloc(BALLAST_MEBIBYTES * MEBIBYTE));
  await cluster.startAll();
  let redis = await RedisClient.connect((await cluster.leader()).redis);

  const value = 'x'.repeat(VALUE_BYTES);
  const checkAll = async (): Promise<void> => {
    for (let position = 0; position < VALUES; position += 1)
      assert.equal(await redis.call('STRLEN', `key:${position}`), VALUE_BYTES);
  };
  // Write more than the one segment of `c` holds. The other two scribes acknowledge the writes.
  for (let position = 0; position < VALUES; position += 1)
    assert.equal(await redis.call('SET', `key:${position}`, value), 'OK');
  const full = await until('c to run out of space', async () => {
    const status = await cluster.scribeStatus('c');
    return status?.noSpace === true ? status : undefined;
  });
  assert.equal(full.state, 'ok');
  const { tailIndex } = (await cluster.workerStatus((await cluster.leader()).id))!;
  assert.ok(full.durableIndex < tailIndex, 'its log stands still');
  const results = join(cluster.directory, 'results');
  const stressed = await scriptorium(
    'stress',
    '--cluster',
    cluster.clusterFile,
    '--seconds',
    '1',
    '--out-dir',
    results,
  );
  assert.match(stressed.stdout, /The disk was full in the end, for scribe c\./, stressed.stderr);
  // Even with a full disk, `c` must follow a new leader and store its term.
  await cluster.process('w1').killHard();
  await cluster.startWorker('w1');
  const again = await cluster.leader();
  redis = await reconnect(redis, again);
  await until('c to hear the new leader', async () => {
    const status = await cluster.scribeStatus('c');
    return status !== undefined && status.term > full.term && status.leader?.workerId === again.id ? true : undefined;
  });
  await checkAll(); // the first entry of the new term is committed now, which takes both of the others
  // Without `a`, the quorum needs `c`. Reads work at once, but writes must wait until `c` has space.
  await cluster.process('a').killHard();
  await checkAll();
  // On a slow disk, a new segment takes longer than the Redis port lets a command wait.
  await using client = await Client.connect({ workers: [again.address] });
  const command = encodeCommand(['set', `key:${VALUES}`, value].map((word) => Buffer.from(word)));
  const waiting = client.propose(command, { deadlineMillis: 120_000 });
  rmSync(ballast);
  assert.equal(Buffer.from((await waiting).result).toString(), '+OK\r\n');
  await until('c to catch up', async () => {
    const leader = await cluster.workerStatus(again.id);
    const scribe = await cluster.scribeStatus('c');
    return scribe !== undefined && scribe.durableIndex === leader?.tailIndex ? true : undefined;
  });
  assert.equal((await cluster.scribeStatus('c'))?.noSpace, false);
  assert.ok(cluster.isRunning('c'));
  await checkAll();
  redis.close();
}
