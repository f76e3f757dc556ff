/** Tests the logs of named machines on three real scribes. The whole-system simulation adds crashes and full disks. */
import assert from 'node:assert/strict';
import { cpSync, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { compactLog } from '../../../src/net/rpc/snapshots.ts';
import { scribeStatus } from '../../../src/net/rpc/status-queries.ts';
import type { ScribeStatus } from '../../../src/net/status/status.ts';
import { Client } from '../../../src/node/client/client.ts';
import type { ScribeNodeOptions } from '../../../src/node/scribe/options.ts';
import { deleteMachine } from '../../../src/ops/operator/control/machines.ts';
import { takeSnapshot } from '../../../src/ops/operator/control/snapshots.ts';
import { inspectDirectory } from '../../../src/storage/journal.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { runHere, succeedHere } from '../../cli/in-process.ts';
import { createRig } from '../../harness/cluster.ts';
import { UWS_DOES_NOT_LOAD } from '../../net/links/uws-skip.ts';

/** Answers each command with all commands so far. */
const MACHINE = `export default () => {
  let text = '';
  return {
    apply: (command) => Buffer.from((text += Buffer.from(command))),
    read: () => Buffer.from(text),
    snapshot: () => [Buffer.from(text)],
    restore: (pieces) => void (text = Buffer.concat([...pieces].map((piece) => Buffer.from(piece))).toString()),
  };
};`;
/** All servers share one event loop, and its delays must not cause an election. */
const TIMING = { electionTimeoutMillis: 2000 };

async function start(context: TestContext, scribes: number, options: Partial<ScribeNodeOptions> = {}) {
  const rig = await createRig(context, { scribes });
  await rig.format();
  writeFileSync(rig.pathOf('machine.mjs'), MACHINE);
  const machine = { module: pathToFileURL(rig.pathOf('machine.mjs')) };
  const startScribe = (number: number) => rig.startScribe(number, { ...TIMING, ...options });
  const startWorker = (shard: number) => rig.startWorker(`w${shard}`, { machine, shard, ...TIMING });
  for (const number of rig.file.scribes.keys()) await startScribe(number);
  await startWorker(0);
  const command = async (shard: number, text: string): Promise<string> => {
    await using client = await Client.connect({ workers: [await rig.addressOf(`w${shard}`)], shard });
    return Buffer.from((await client.propose(Buffer.from(text), { deadlineMillis: 60_000 })).result).toString();
  };
  const everywhere = (what: string, holds: (status: ScribeStatus) => boolean) =>
    until(what, async () => rig.scribes.every((scribe) => holds(scribe.status())) || undefined);
  return { rig, startScribe, startWorker, command, everywhere };
}

test('three scribes keep a log for each shard', async (context) => {
  const { rig, startScribe, startWorker, command, everywhere } = await start(context, 3);
  const contacts = { ...rig.contacts, workers: [] };
  const folderOf = (shard: number): string => join(rig.pathOf('s0'), 'blobs', String(shard));

  await context.test('without a named machine, a status says nothing about shards', async () => {
    assert.equal(await command(0, 'zero'), 'zero');
    const { shard, cluster, shards } = rig.scribes[0]!.status();
    assert.deepEqual([shard, cluster, shards], [undefined, undefined, undefined]);
  });

  await context.test('the scribes begin the logs of a new machine, and are ready without its workers', async () => {
    await rig.createMachine('seats', 2);
    await everywhere('the logs', ({ shards, notReady }) => shards?.length === 2 && notReady === null);
    const status = await scribeStatus(rig.scribes[0]!.address, { ...contacts, shard: 2 });
    assert.deepEqual([status?.shard, status?.term, status?.state, status?.tail.index], [2, 1, 'ok', 1]);
    assert.deepEqual(status?.cluster, rig.scribes[0]!.status().cluster);
    assert.equal(status?.cluster?.machines[0]?.name, 'seats');
  });

  await context.test('each shard has its own entries and snapshots, also after a restart of all servers', async () => {
    await Promise.all([startWorker(1), startWorker(2)]);
    assert.deepEqual(await Promise.all([command(1, 'a'), command(2, 'b')]), ['a', 'b']);
    await takeSnapshot({ ...contacts, shard: 1 });
    await until("shard 1's snapshot", async () => {
      return (await scribeStatus(rig.scribes[0]!.address, { ...contacts, shard: 1 }))?.snapshot ?? undefined;
    });
    assert.equal(rig.scribes[0]!.status().snapshot, null);
    await rig.stopAll();
    for (const number of [0, 1, 2]) await startScribe(number);
    await Promise.all([0, 1, 2].map(startWorker));
    assert.deepEqual(await Promise.all([command(0, '!'), command(1, 'c'), command(2, 'd')]), ['zero!', 'ac', 'bd']);
  });

  await context.test('a log that cannot be opened is an alarm, spares the others, and is opened later', async () => {
    await rig.scribes[0]!.stop();
    // A folder in the place of the catalog cannot be read.
    const obstacle = join(folderOf(2), 'CATALOG');
    rmSync(obstacle, { force: true });
    mkdirSync(obstacle, { recursive: true });
    const scribe = await startScribe(0);
    const alarms = () => scribe.status().alarms?.filter(({ code }) => code === 'failed-shard');
    assert.deepEqual(
      scribe.status().shards?.map(({ state }) => state),
      ['ok', 'failed'],
    );
    assert.match(alarms()?.[0]?.message ?? '', /^shard seats\/1: the scribe cannot open/);
    await until('the reason', async () => scribe.status().notReady?.startsWith('shard seats/1') || undefined);
    rmSync(obstacle, { recursive: true });
    await everywhere('readiness', ({ notReady }) => notReady === null);
    assert.deepEqual(alarms(), []);
  });

  await context.test('`verify --dir` reports a shard that has lost its folder, and with it its snapshot', async () => {
    const shard = { ...contacts, shard: 1 };
    await compactLog(shard, await takeSnapshot(shard));
    await until('the log to be dropped', async () => {
      return (await scribeStatus(rig.scribes[0]!.address, shard))?.logStart.index || undefined;
    });
    await rig.scribes[0]!.stop();
    const copy = rig.pathOf('copy');
    cpSync(rig.pathOf('s0'), copy, { recursive: true, filter: (path) => path !== folderOf(1) });
    await startScribe(0);
    const { code, stdout } = await runHere('verify', '--dir', copy);
    assert.equal(code, 5);
    assert.match(stdout, /damaged or missing: 1\/snapshot-at-\d+$/m);
  });

  await context.test('a deleted machine leaves no files, and its successor begins with new logs', async () => {
    // Labels without their blobs look like damage, unless `verify` knows that their shard was deleted.
    const leftovers = rig.pathOf('leftovers');
    cpSync(folderOf(1), leftovers, {
      recursive: true,
      filter: (path) => path === folderOf(1) || path.endsWith('.label'),
    });
    await deleteMachine(contacts, 'seats');
    await everywhere('the deletion', ({ shards }) => shards === undefined);
    await until('the removal of the files', async () => !existsSync(folderOf(1)) || undefined);
    await rig.scribes[0]!.stop();
    const { logs } = await inspectDirectory(rig.pathOf('s0'));
    assert.equal(logs.filter(({ sublog }) => sublog === 1).length, 0, 'the offline tools know that it is deleted');
    // A crash may come between the deletion of the log and the removal of the files.
    cpSync(leftovers, folderOf(1), { recursive: true });
    await succeedHere('verify', '--dir', rig.pathOf('s0'));
    assert.equal((await startScribe(0)).status().shards, undefined);
    await until('the removal of the leftovers', async () => !existsSync(folderOf(1)) || undefined);
    const { firstShard } = await rig.createMachine('seats-2');
    await startWorker(firstShard);
    assert.equal(await command(firstShard, 'e'), 'e');
  });
});

test('a scribe with the transport uws says that it cannot serve shards', {
  skip: UWS_DOES_NOT_LOAD,
}, async (context) => {
  const { rig, command, everywhere } = await start(context, 1, { transport: 'uws' });
  await rig.createMachine('billing');
  await everywhere('the alarm', ({ alarms = [] }) =>
    alarms.some(({ code, detail }) => code === 'failed-shard' && /transport uws cannot serve/.test(detail ?? '')),
  );
  assert.equal(await command(0, 'zero'), 'zero');
});
