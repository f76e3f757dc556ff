/** Out-of-line values and kept segments on real servers and disks. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Client } from '../../src/index.ts';
import { NAMED_LOGS, type NamedLog, NamedLogs } from '../../src/logs.ts';
import type { DataBlobStore } from '../../src/net/rpc/data-blobs.ts';
import type { BuiltInServiceFactory } from '../../src/node/worker/built-in-service.ts';
import { planRecovery } from '../../src/ops/operator/offline/unsafe-recovery.ts';
import { type Cluster, type ClusterOptions, SMALL_SEGMENTS } from '../../src/tools/cluster/cluster.ts';
import { noLazyDisk } from '../../src/tools/cluster/lazy-disk.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { runHere, succeedHere } from '../cli/in-process.ts';
import { createCluster, startRig, withCluster } from '../harness/cluster.ts';
import { LoopDisk, noLoopDisks } from '../harness/loop-disk.ts';
import { all, damage } from '../storage/logs.ts';
import { decode, encode } from './documents/machine.ts';
import { documentService, readDocument } from './documents/service.ts';

const MIB = 2 ** 20;
const LONG = { deadlineMillis: 120_000 };
const DOCUMENTS = { module: new URL('./documents/machine.js', import.meta.url) };
const FORMAT = { ...SMALL_SEGMENTS, allowBuffered: true };
/** Each record of 1 MiB has a data blob of its own. */
const ONE_SCRIBE: ClusterOptions = {
  scribes: 1,
  workers: 1,
  machine: 'scriptorium/logs',
  settings: FORMAT,
  scribeFlags: ['--allow-buffered'],
  workerFlags: ['--flushing', JSON.stringify({ flushBytes: MIB / 4, flushMillis: 500 })],
};

const connect = ({ workers }: Cluster) => Client.connect({ workers: workers.map(({ address }) => address) });
const recordOf = ({ name }: NamedLog, index: number): Buffer => Buffer.alloc(MIB, `${name}#${index};`);
const dropLog = ({ clusterFile }: Cluster): string[] => ['snapshot', 'take', '--compact', '--cluster', clusterFile];

async function fill(logs: readonly NamedLog[], last: number, first = 1): Promise<void> {
  for (let at = first; at <= last; at++) for (const log of logs) await log.append(recordOf(log, at), { at });
}

/** Resolves with the number of records. */
async function checkRecords(log: NamedLog, seen: (index: number) => unknown = () => {}): Promise<number> {
  let count = 0;
  for await (const { bytes } of log.read()) {
    assert.ok(recordOf(log, ++count).equals(bytes), `record ${count} of ${log.name}`);
    await seen(count);
  }
  return count;
}

const sizesIn = (directory: string, pattern: RegExp): number[] =>
  [directory, join(directory, 'blobs')].flatMap((folder) =>
    readdirSync(folder).flatMap((name) =>
      pattern.test(name) ? (statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? []) : [],
    ),
  );

test('out-of-line values survive log compaction and a restart of all servers, until they are deleted', async (context) => {
  const rig = await startRig(context, { scribes: 2 });
  const start = (id: string) => rig.startWorker(id, { machine: DOCUMENTS, services: { documents: documentService } });
  const workers = [await start('w1'), await start('w2')];
  await using client = await Client.connect({ workers: workers.map(({ address }) => address) });
  const values = [1, 4096, MIB + 1, 10 * MIB].map((bytes) => randomBytes(bytes));
  const callers = [client, ...workers, client];
  await Promise.all(
    values.map((value, at) => callers[at]!.propose(encode({ put: `${at}` }), { outOfLineValue: value, ...LONG })),
  );
  for (const [bytes, code] of [
    [10 * MIB + 1, 'BAD_OPTION'],
    [17 * MIB + 1, 'TOO_LARGE'],
  ] as const)
    await assert.rejects(client.propose(encode({ put: '0' }), { outOfLineValue: Buffer.alloc(bytes), ...LONG }), {
      code,
      outcome: 'not-executed',
    });
  assert.ok((await workers[0]!.takeSnapshot({ compact: true })).bytes < 4096);
  await until('the log to be dropped', () => rig.scribes.every((it) => it.status().logStart.index > 0) || undefined);
  await rig.stopAll();
  await Promise.all([rig.startScribe(0), rig.startScribe(1), start('w1')]);
  await client.ready(LONG);
  for (const [at, value] of values.entries()) {
    assert.ok(value.equals((await readDocument(client, `${at}`))!));
    await client.propose(encode({ remove: `${at}` }), LONG);
  }
  await until('the data blobs to go', () => rig.scribes.every((it) => it.status().dataBlobs.held === 0) || undefined);
});

test('a catalog of data blobs is refused if it is malformed or omits the open data blob', async (context) => {
  let store!: DataBlobStore;
  const documents: BuiltInServiceFactory = ({ openDataBlobs, readApplied }) => {
    store = openDataBlobs();
    const liveDataBlobs = async () => decode(await readApplied(Buffer.alloc(0)));
    return {
      outOfLineValues: { dataBlobBytes: MIB, dataBlobMillis: 600_000 },
      liveDataBlobs,
      stop: () => store.close(),
    };
  };
  const worker = await (await startRig(context)).startWorker('w', { machine: DOCUMENTS, services: { documents } });
  await worker.propose(encode({ put: 'a' }), { outOfLineValue: Buffer.from('a'), ...LONG });
  const catalog = decode(await worker.read(Buffer.alloc(0)));
  await store.retain(catalog);
  for (const slip of [{ live: [], open: [] }, { live: [{ dataBlob: 5 }] }, { through: 0 }, { open: undefined }])
    await assert.rejects(store.retain({ ...catalog, ...slip }), { code: 'BAD_OPTION', message: /deletes nothing/ });
});

test('an unsafe recovery finds the out-of-line values on a scribe that has missed the snapshot which names them', async (context) => {
  const rig = await startRig(context, { scribes: 3 });
  const worker = await rig.startWorker('w', { machine: NAMED_LOGS });
  await fill([new NamedLogs(worker, LONG).log('a')], 2);
  await rig.scribes[2]!.stop();
  await worker.takeSnapshot();
  const survivor = await rig.startScribe(2);
  await until(
    'the snapshot and the data blob',
    () => (survivor.status().dataBlobs.held === 1 && survivor.status().snapshot) || undefined,
  );
  await rig.stopAll();
  assert.deepEqual((await planRecovery([rig.pathOf('s2')], true)).dataBlobs, { found: 1, lost: 0 });
});

test('the snapshot of a named log is read intact although each scribe has a flipped bit in its copy', async (context) => {
  const rig = await startRig(context, { scribes: 3 });
  const worker = await rig.startWorker('w', { machine: NAMED_LOGS });
  const pieces = rig.scribes.map((_, number) => Buffer.alloc(MIB, `piece ${number};`));
  await new NamedLogs(worker, LONG).log('a').saveSnapshot(() => ({ index: 0, pieces }));
  await until('all copies', () => rig.scribes.every((it) => it.status().dataBlobs.held === 1) || undefined);
  // Whichever scribe the reader asks, one of the pieces is damaged there.
  for (const [number, piece] of pieces.entries())
    damage(rig.pathOf(`s${number}`), `piece ${number};`, piece.length / 2);
  await using client = await Client.connect({ workers: [worker.address] });
  const found = await all(await new NamedLogs(client, LONG).log('a').loadSnapshot());
  assert.ok(Buffer.concat(found).equals(Buffer.concat(pieces)));
  await until('a repair', () => rig.scribes.some((it) => it.status().dataBlobs.repaired > 0) || undefined);
});

test('named logs store large records as out-of-line values', (context) =>
  withCluster(ONE_SCRIBE, async (cluster) => {
    await using client = await connect(cluster);
    const logs = new NamedLogs(client, LONG);
    const long = logs.log('long');
    const log = logs.log('a');
    await context.test('a record of 16 MiB is read back, and a larger record is refused', async () => {
      const record = randomBytes(16 * MIB);
      await long.append(record);
      await assert.rejects(long.append(Buffer.alloc(16 * MIB + 1)), { code: 'TOO_LARGE' });
      assert.ok(record.equals((await long.read().next()).value!.bytes));
      assert.ok(record.equals((await long.group('g').receive())[0]!.bytes));
    });
    await long.delete();
    await context.test('a reader gets RANGE_GONE when the records ahead of it are trimmed and deleted', async () => {
      await fill([log], 20);
      const trim = async (): Promise<void> => {
        await log.truncatePrefix(19);
        await until(
          'the data blobs to go',
          async () => (await cluster.scribeStatus('a'))?.dataBlobs.held === 1 || undefined,
        );
      };
      await assert.rejects(
        checkRecords(log, (index) => index === 3 && trim()),
        { code: 'RANGE_GONE' },
      );
    });
  }));

test(
  'a single scribe loses no out-of-line value through a power cut at any step of keeping and compacting segments',
  { skip: noLazyDisk() ?? false },
  () =>
    withCluster({ ...ONE_SCRIBE, lazyDisk: true }, async (cluster) => {
      await using client = await connect(cluster);
      const [stays, goes] = ['stays', 'goes'].map((name) => new NamedLogs(client, LONG).log(name)) as [
        NamedLog,
        NamedLog,
      ];
      const { directory } = cluster.scribes[0]!;
      const sizes = (pattern: RegExp): number[] => sizesIn(directory, pattern);
      const copies = (): string[] =>
        readdirSync(join(directory, 'blobs')).filter((name) => /^\d{16}\.blob$/.test(name));
      const kept = (): number => sizes(/^kept-/).filter((bytes) => bytes > 0).length;
      const failAt = async (step: string, isReached: () => boolean): Promise<void> => {
        await until(step, () => isReached() || undefined);
        await cluster.losePower(['a'], 0.5);
        await cluster.startScribe('a');
      };
      // A fault that tears a write ends its segment early, and the scribe compacts such a sparse segment as soon as
      // it is kept. A segment holds 15 records. So 22 records around the fault and 16 after it always fill two
      // segments, and leave at most 8 records in any other segment.
      await Promise.all([fill([stays, goes], 11), failAt('a marked segment', () => sizes(/^kept-/).length > 1)]);
      await fill([stays, goes], 19, 12);
      cluster.setSyncMillis(60); // so that each step lasts long enough to be seen
      await Promise.all([runHere(...dropLog(cluster)), failAt('an index', () => sizes(/\.index$/).length > 0)]);
      await until('a snapshot', async () => (await runHere(...dropLog(cluster))).code === 0 || undefined);
      await failAt('a kept segment', () => kept() > 0);
      assert.equal(await checkRecords(goes), 19);
      await until('the sparse segments to be compacted', () => kept() <= 2 || undefined);
      const earlierCopies = new Set(copies());
      const newCopies = (): number => copies().filter((name) => !earlierCopies.has(name)).length;
      await goes.delete();
      await failAt(
        'the first copy to be written',
        () => sizes(/\.unfinished$/).some((bytes) => bytes >= MIB) || newCopies() > 0,
      );
      await failAt('some copies', () => newCopies() > 2);
      await failAt('a deleted segment', () => kept() < 2);
      await until('the end of compaction', () => kept() === 0 || undefined);
      assert.equal(await checkRecords(stays), 19);
    }),
);

test(
  'out-of-line values are refused before they fill a disk, and deleting half of them makes room',
  { skip: noLoopDisks() },
  async () =>
    (await createCluster(ONE_SCRIBE)).endAfter(async (cluster) => {
      const disk = LoopDisk.create(join(cluster.directory, 'disk'), 128);
      try {
        const directory = join(disk.path, 'a');
        cluster.moveTo('a', directory);
        await cluster.startAll();
        await using client = await connect(cluster);
        await client.ready(LONG);
        const hasty = new NamedLogs(client, { deadlineMillis: 10_000 });
        const logs = new NamedLogs(client, LONG);
        await assert.rejects(fill([hasty.log('stays'), hasty.log('goes')], 64), { code: /^DEADLINE/ });
        const waiting = logs.log('waits').append(Buffer.alloc(8 * MIB));
        await logs.log('stays').setCursor('passes', 1);
        assert.match((await runHere('check', '--cluster', cluster.clusterFile)).stdout, /full-of-data-blobs/);
        const { lastIndex } = await logs.log('stays').status();
        assert.ok(lastIndex >= 16, `the disk is full after ${2 * lastIndex} MiB`);
        await logs.log('goes').delete();
        await waiting;
        assert.equal(await checkRecords(logs.log('stays')), lastIndex);
      } finally {
        await cluster.processes.get('a')?.killHard();
        disk.remove();
      }
    }),
);

test('a wiped scribe fetches all out-of-line values under load, while every server stays below 512 MiB', (context) =>
  withCluster({ workers: 1, machine: 'scriptorium/logs', settings: FORMAT }, async (cluster) => {
    await using client = await connect(cluster);
    const logs = new NamedLogs(client, LONG);
    const old = ['w', 'x', 'y', 'z'].map((name) => logs.log(name));
    const more = logs.log('more');
    const records = 10;
    await Promise.all(old.map((log) => fill([log], records)));
    await succeedHere(...dropLog(cluster));
    let written = 0;
    let isOver = false;
    const write = async (): Promise<void> => {
      while (!isOver && written < 4 * records) await more.append(recordOf(more, ++written));
    };
    const change = cluster.replaceDisk('c');
    await Promise.all([write(), change.finally(() => (isOver = true))]);
    for (const [id, { pid }] of cluster.processes) {
      const peakBytes = 1024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1]);
      context.diagnostic(`${id} has needed ${Math.round(peakBytes / MIB)} MiB`);
      assert.ok(peakBytes < 512 * MIB);
    }
    for (const scribeId of ['a', 'b']) {
      await client.changeMembers({ kind: 'remove', scribeId }, LONG);
      await cluster.process(scribeId).killHard();
    }
    for (const log of [...old, more]) assert.equal(await checkRecords(log), log === more ? written : records);
    context.diagnostic(`${written} MiB were written meanwhile`);
  }));
