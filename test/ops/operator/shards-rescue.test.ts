/** Tests that the archive, a restore and a recovery keep every shard, on real servers with a machine of two shards. */

import assert from 'node:assert/strict';
import { readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import { NAMED_LOGS } from '../../../src/apps/logs/module.ts';
import { FORMAT, type Rig } from '../../../src/apps/testing/rig.ts';
import { committedCommands } from '../../../src/index.ts';
import { Client } from '../../../src/node/client/client.ts';
import { archiveStats } from '../../../src/ops/archive/service/status.ts';
import { exportSnapshot } from '../../../src/ops/operator/archive/export.ts';
import { archiveOfShard, deletedShardsIn, pruneDeletedShard } from '../../../src/ops/operator/archive/machines.ts';
import { withArchive } from '../../../src/ops/operator/archive/open.ts';
import { type RestoreOptions, restoreFromArchive } from '../../../src/ops/operator/archive/restore.ts';
import { verifyArchive } from '../../../src/ops/operator/archive/verify.ts';
import { withDirectoryHistory } from '../../../src/ops/operator/control/log-source.ts';
import { createMachine, deleteMachine } from '../../../src/ops/operator/control/machines.ts';
import { takeSnapshot } from '../../../src/ops/operator/control/snapshots.ts';
import { createCluster } from '../../../src/ops/operator/files/cluster-file.ts';
import { planRecovery, recover } from '../../../src/ops/operator/offline/unsafe-recovery.ts';
import type { LaunchOptions } from '../../../src/start-worker.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { runHere } from '../../cli/in-process.ts';
import { startRig } from '../../harness/cluster.ts';

const SHARDS = [1, 2];
const PATIENT = { deadlineMillis: 120_000 };
/** A record of this size is an out-of-line value. */
const LARGE_BYTES = 40_000;

const contactsOf = (rig: Rig, shard = 0) => ({ ...rig.contacts, workers: [], shard });
const recordOf = (text: string): Buffer => Buffer.from(text.padEnd(LARGE_BYTES));

const startWorker = (rig: Rig, shard: number, options: Partial<LaunchOptions> = {}) =>
  rig.startWorker(`w${shard}`, { machine: NAMED_LOGS, electionTimeoutMillis: 2000, shard, ...options });

async function withLog<T>(rig: Rig, shard: number, use: (log: ReturnType<NamedLogs['log']>) => Promise<T>): Promise<T> {
  await using client = await Client.connect({ workers: [rig.workers.get(`w${shard}`)!.address], shard });
  await client.ready(PATIENT);
  return await use(new NamedLogs(client).log('seats'));
}

const append = (rig: Rig, shard: number, text: string) => withLog(rig, shard, (log) => log.append(recordOf(text)));

/** Starts a cluster in which each shard has a record that lies before a snapshot. Only shard 0 gets `options`. */
async function startFilled(context: TestContext, scribes: number, options: (rig: Rig) => Partial<LaunchOptions>) {
  const rig = await startRig(context, { scribes });
  await startWorker(rig, 0, options(rig));
  await createMachine(contactsOf(rig), { name: 'seats', shards: 2 }, PATIENT);
  const fill = async (shard: number): Promise<void> => {
    await startWorker(rig, shard);
    await append(rig, shard, `first in ${shard}`);
    await takeSnapshot(contactsOf(rig, shard));
  };
  await Promise.all(SHARDS.map(fill));
  return rig;
}

/** Starts the scribe `s0` on `directory`, and returns each shard's records after one more append. */
async function recordsIn(rig: Rig, directory: string): Promise<string[][]> {
  await rig.startScribe(0, { directory });
  await Promise.all([0, ...SHARDS].map((shard) => startWorker(rig, shard)));
  const read = async (shard: number): Promise<string[]> => {
    await append(rig, shard, 'new');
    return await withLog(rig, shard, async (log) => {
      const texts = [];
      for await (const { bytes } of log.read()) texts.push(Buffer.from(bytes).toString().trim());
      return texts;
    });
  };
  const records = await Promise.all(SHARDS.map(read));
  await rig.stopAll();
  return records;
}

const archived = (rig: Rig, shard: number) =>
  until(`the archive of shard ${shard}`, () => {
    const status = rig.workers.get(`w${shard}`)!.status();
    return (archiveStats(status)?.progress?.index ?? 0) >= status.commitIndex || undefined;
  });

test('the archive of shard 0 applies to all shards, and a restore brings all back', async (context) => {
  const rig = await startFilled(context, 1, (made) => ({ archive: { url: made.pathOf('archive') } }));
  const url = rig.pathOf('archive');
  const { clusterId, scribes } = rig.file;
  for (const shard of [0, ...SHARDS]) await archived(rig, shard);
  const millis = Date.now();
  await until('a later millisecond', () => Date.now() > millis + 1 || undefined);
  await append(rig, 2, 'late');
  await archived(rig, 2);
  await assert.rejects(exportSnapshot(contactsOf(rig), rig.pathOf('export')), /has named machines/);
  await context.test('the change feed and `replay --from` find a shard by its name', async () => {
    const countIn = async (shard: string): Promise<number> => {
      let count = 0;
      for await (const { outOfLineValue } of committedCommands({
        clusterId,
        scribes: rig.contacts.scribes,
        shard,
        from: 1,
      }))
        if (outOfLineValue !== undefined) count++;
      return count;
    };
    assert.deepEqual([await countIn('seats/0'), await countIn('seats/1')], [1, 2]);
    await assert.rejects(countIn('seats'), /name one of seats\/0 to seats\/1/);
    const replayed = await runHere('replay', '--from', url, '--machine', 'scriptorium/logs', '--shard', 'seats/1');
    assert.match(replayed.stdout, /applied [1-9]\d* commands/, replayed.stderr);
  });
  await context.test('the history of a deleted machine stays until it is pruned', async () => {
    await createMachine(contactsOf(rig), { name: 'trial', shards: 1 }, PATIENT);
    const worker = await startWorker(rig, 3);
    await append(rig, 3, 'tried');
    await archived(rig, 3);
    await worker.stop();
    const before = { millis: Date.now() };
    await until('a later millisecond', () => Date.now() > before.millis + 1 || undefined);
    await withArchive({ url }, async (archive) => {
      assert.deepEqual(await deletedShardsIn(archive), []);
      await deleteMachine(contactsOf(rig), 'trial', PATIENT);
      await archived(rig, 0);
      assert.equal((await archiveOfShard(archive, 'trial', before)).shard, 3);
      const deleted = await deletedShardsIn(archive);
      assert.deepEqual(
        deleted.map(({ machine, shard }) => [machine, shard]),
        [['trial', 3]],
      );
      await pruneDeletedShard(archive, deleted[0]!);
    });
    const left = readdirSync(join(url, clusterId, 'shards', '3'), { recursive: true, withFileTypes: true });
    assert.deepEqual(
      left.filter((entry) => entry.isFile()),
      [],
    );
  });
  await rig.stopAll();
  await context.test('`replay --dir` finds a shard by its name', async () => {
    const flags = ['--dir', rig.pathOf('s0'), '--allow-buffered', '--machine', 'scriptorium/logs', '--json'];
    const { code, stdout, stderr } = await runHere('replay', ...flags, '--shard', 'seats/1');
    assert.equal(code, 0, stderr);
    assert.ok(JSON.parse(stdout).commands > 0);
    assert.doesNotMatch(stderr, /only shard 0/);
    await assert.rejects(
      withDirectoryHistory(rig.pathOf('s0'), true, async () => {}, 'trial'),
      /no shard trial/,
    );
  });
  const restore = (name: string, options: RestoreOptions, cluster = createCluster(scribes)) =>
    withArchive({ url }, (archive) =>
      restoreFromArchive(archive, cluster, [{ scribeId: 's0', directory: rig.pathOf(name) }], {
        format: FORMAT,
        ...options,
      }),
    );
  const verified = () => withArchive({ url }, (archive) => verifyArchive(archive));

  await context.test('every shard is restored to the same time, also on a second host', async () => {
    const { cluster, shards } = await restore('first-host', { until: { millis } });
    assert.deepEqual(
      shards?.map(({ label }) => label),
      ['seats/0', 'seats/1'],
    );
    rig.file = (await restore('second-host', {}, cluster)).cluster;
    assert.deepEqual(rig.file, cluster);
    assert.deepEqual(await recordsIn(rig, rig.pathOf('second-host')), [
      ['first in 1', 'new'],
      ['first in 2', 'new'],
    ]);
  });
  await context.test('a time beyond the archives of all shards is refused', async () => {
    await assert.rejects(restore('too-late', { until: { millis: millis + 3_600_000 } }), /all shards end before it/);
  });
  await context.test('a shard without a history is refused, unless it is left out', async () => {
    assert.equal((await verified()).isWhole, true);
    rmSync(join(url, clusterId, 'shards', '1'), { recursive: true });
    assert.equal((await verified()).isWhole, false);
    await assert.rejects(restore('lacking', {}), /shard seats\/0: .*--without-shard seats\/0/);
    rig.file = (await restore('lacking', { withoutShards: ['seats/0'] })).cluster;
    assert.deepEqual(await recordsIn(rig, rig.pathOf('lacking')), [['new'], ['first in 2', 'late', 'new']]);
  });
  await context.test('the restored cluster refuses the name of a deleted machine', async () => {
    await rig.startScribe(0, { directory: rig.pathOf('lacking') });
    await startWorker(rig, 0);
    await assert.rejects(createMachine(contactsOf(rig), { name: 'trial', shards: 1 }, PATIENT), /trial was deleted/);
  });
});

test('a recovery from a lost quorum keeps every shard', async (context) => {
  // With two scribes, each has every acknowledged entry, and neither is a quorum.
  const rig = await startFilled(context, 2, () => ({}));
  for (const shard of SHARDS) await append(rig, shard, `last in ${shard}`);
  await rig.stopAll();
  await assert.rejects(planRecovery([rig.pathOf('s0'), rig.pathOf('s1')], true), /no recovery is needed/);
  renameSync(rig.pathOf('s0'), rig.pathOf('survivor'));
  const plan = await planRecovery([rig.pathOf('survivor')], true);
  rig.file = await recover(plan, rig.pathOf('recovered'), true);
  assert.deepEqual(await recordsIn(rig, rig.pathOf('recovered/s0')), [
    ['first in 1', 'last in 1', 'new'],
    ['first in 2', 'last in 2', 'new'],
  ]);
});
