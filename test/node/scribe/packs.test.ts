/** Packs on running scribes: stored on a quorum, spread to all, repaired, deleted, backed up and passed on to new members. */

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { FORMAT } from '../../../src/apps/testing/rig.ts';
import type { Quorums } from '../../../src/index.ts';
import { awaitPassedOn, openPackStore } from '../../../src/net/rpc/packs.ts';
import type { PacksStatus } from '../../../src/net/status/status.ts';
import { Client } from '../../../src/node/client/client.ts';
import { exportSnapshot, takeSnapshot, withHeldPacks } from '../../../src/ops/operator/control/snapshots.ts';
import { createCluster, formatNonVoter } from '../../../src/ops/operator/files/cluster-file.ts';
import { readSnapshotFile } from '../../../src/ops/operator/files/snapshot-file.ts';
import { verifyPacks } from '../../../src/ops/operator/offline/offline-packs.ts';
import { formatFromSnapshot, restoredFrom } from '../../../src/ops/operator/offline/restored-cluster.ts';
import { planRecovery, recover } from '../../../src/ops/operator/offline/unsafe-recovery.ts';
import { packFileName } from '../../../src/storage/packs/pack-files.ts';
import { Relay } from '../../../src/tools/cluster/relay.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { PACK_BLOCK_BYTES } from '../../../src/wire/pack.ts';
import { createRig } from '../../harness/cluster.ts';

/** All clusters share one event loop, whose delays must not cost a leader its place. */
const TIMING = { electionTimeoutMillis: 5000 };
/** More than one piece, and no whole number of blocks. */
const LARGE = randomBytes(2_500_000);
const SMALL = randomBytes(5 * PACK_BLOCK_BYTES + 1);
/** It knows nothing of packs, so the catalogs are the test's. */
const MACHINE = `export default () => ({
  apply: () => new Uint8Array(0), read: () => new Uint8Array(0), snapshot: () => [new Uint8Array(1)], restore: (pieces) => void [...pieces],
});`;

async function startScribes(context: TestContext, count = 3, quorums?: Quorums) {
  const rig = await createRig(context, { scribes: count, ...(quorums && { quorums }) });
  const { file: cluster, scribes: nodes } = rig;
  const pathOf = (name: string) => rig.pathOf(name);
  const all = [...cluster.scribes.keys()];
  const start = (number: number, directory = pathOf(`s${number}`)) => rig.startScribe(number, { ...TIMING, directory });
  await rig.format();
  for (const number of all) await start(number);
  const on = (numbers: readonly number[], id = cluster.clusterId) => {
    const members = { scribes: numbers.map((number) => nodes[number]!.address), quorum: Math.min(2, numbers.length) };
    const store = openPackStore({ clusterId: id }, () => members);
    context.after(() => store.close());
    return store;
  };
  const contacts = { ...rig.contacts, workers: [] };
  const startWorker = async (): Promise<Client> => {
    writeFileSync(pathOf('machine.mjs'), MACHINE);
    const worker = await rig.startWorker('w', { ...TIMING, machine: { module: pathToFileURL(pathOf('machine.mjs')) } });
    const client = await Client.connect({ workers: [worker.address] });
    context.after(() => client.close());
    return client;
  };
  const fileOf = (number: number, id: number) => join(pathOf(`s${number}`), 'packs', packFileName(id));
  const flip = (number: number, id: number, block: number): void => {
    const bytes = readFileSync(fileOf(number, id));
    bytes[block * PACK_BLOCK_BYTES]! ^= 1;
    writeFileSync(fileOf(number, id), bytes);
  };
  const shows = (expected: Partial<PacksStatus>, numbers = all) =>
    until(`${JSON.stringify(expected)} on scribes ${numbers}`, () => {
      const shown = numbers.map((number) => nodes[number]!.status().packs);
      const pairs = Object.entries(expected);
      return shown.every((packs) => pairs.every(([key, value]) => Reflect.get(packs, key) === value)) || undefined;
    });
  /** Puts a scribe behind a link that takes longer than anybody waits for a scribe that is not needed. */
  const slowDown = async (number: number): Promise<void> => {
    const { address } = nodes[number]!;
    await nodes[number]!.stop();
    const port = await rig.portOf(`behind-${number}`);
    const relay = await Relay.start(address, `127.0.0.1:${port}`, { delayMillis: 150 });
    context.after(() => relay.close());
    await rig.startScribe(number, { ...TIMING, port, advertise: address });
  };
  return { cluster, contacts, nodes, all, rig, pathOf, fileOf, start, startWorker, on, flip, shows, slowDown };
}

const same = (found: Uint8Array, expected: Uint8Array) => assert.equal(Buffer.compare(found, expected), 0);

describe('packs on scribes', { concurrency: true }, () => {
  test('any range is read back while one scribe is down, which later fetches the pack', async (context) => {
    const { nodes, all, on, start, shows } = await startScribes(context);
    await nodes[0]!.stop();
    const store = on(all);
    await store.write(7, [LARGE.subarray(0, 3), new Uint8Array(0), LARGE.subarray(3)]);
    const ranges = [0, 1, PACK_BLOCK_BYTES - 1, PACK_BLOCK_BYTES, 2 ** 21, LARGE.length - 1].flatMap((start) =>
      [1, PACK_BLOCK_BYTES + 1, LARGE.length].map((length) => [start, Math.min(LARGE.length, start + length)] as const),
    );
    const reads = [...ranges, ...ranges, ...ranges]; // more than a link takes at once
    await Promise.all(
      reads.map(async ([from, to]) => same(await store.read(7, from, to - from), LARGE.subarray(from, to))),
    );
    await assert.rejects(store.read(7, LARGE.length - 1, 2), { code: 'CORRUPT' });
    await assert.rejects(store.read(8, 0, 1), { code: 'UNREACHABLE' }); // the one that is down may have it
    await assert.rejects(on([0, 1]).write(7, [LARGE]), { code: 'UNREACHABLE' });
    await start(0);
    await shows({ held: 1, bytes: LARGE.length, missing: 0, damaged: 0 });
    same(await on([0]).read(7, 0, LARGE.length), LARGE);
    await assert.rejects(store.read(8, 0, 1), { code: 'RANGE_GONE' });
  });

  test('each copy is damaged in another block: the pack is read whole, and all are repaired', async (context) => {
    const { all, on, flip, shows } = await startScribes(context);
    await on(all).write(1, [SMALL]);
    await shows({ held: 1 });
    for (const number of all) flip(number, 1, number);
    same(await on(all).read(1, 0, SMALL.length), SMALL);
    await shows({ repaired: 1, damaged: 0 });
    for (const number of all) same(await on([number]).read(1, 0, SMALL.length), SMALL);
  });

  test('files that are cut, removed or swapped are found unasked, and leftovers go', async (context) => {
    const { cluster, nodes, all, on, start, shows, fileOf, pathOf } = await startScribes(context);
    for (const id of [1, 2, 3, 4]) await on(all).write(id, [SMALL.map((byte) => byte ^ id)]);
    await shows({ held: 4 });
    await nodes[0]!.stop();
    truncateSync(fileOf(0, 1), 20_000);
    rmSync(fileOf(0, 2));
    writeFileSync(fileOf(0, 3), readFileSync(fileOf(0, 4)));
    writeFileSync(`${fileOf(0, 5)}.0.unfinished`, SMALL);
    assert.deepEqual(await verifyPacks(pathOf('s0'), cluster.clusterId), { held: 3, damaged: [1, 3] });
    await start(0);
    await shows({ held: 4, repaired: 2, damaged: 0 }, [0]);
    assert.deepEqual(readdirSync(pathOf('s0/packs')).sort(), [1, 2, 3, 4].map(packFileName));
    for (const id of [1, 2, 3]) same(readFileSync(fileOf(0, id)), readFileSync(fileOf(1, id)));
  });

  test('a catalog deletes only what it covers, everywhere, and an older one nothing', async (context) => {
    const { all, on, shows, startWorker } = await startScribes(context);
    const client = await startWorker();
    for (const id of [1, 2, 3]) await on(all).write(id, [SMALL]);
    await shows({ held: 3 });
    const { index } = await client.propose(Buffer.from('x'));
    await client.propose(Buffer.from('x'));
    await on([1]).retain({ index, through: 2, live: [2, 9] });
    await shows({ held: 2, missing: 1, lastError: 'no other scribe that answers has pack 9' });
    await on(all).retain({ index: index - 1, through: 3, live: [] });
    for (const id of [2, 3]) same(await on(all).read(id, 0, SMALL.length), SMALL);
    await assert.rejects(on(all).read(1, 0, 1), { code: 'RANGE_GONE' });
  });

  test('a backup has the packs of its snapshot, and a new cluster reads them', async (context) => {
    const { contacts, nodes, all, on, shows, start, startWorker, pathOf, rig } = await startScribes(context);
    const client = await startWorker();
    const store = on(all);
    for (const id of [1, 2, 3]) await store.write(id, [id === 2 ? LARGE : SMALL]);
    const old = await takeSnapshot(contacts);
    const retain = async (live: number[]) => {
      await store.retain({ index: (await client.propose(Buffer.from('x'))).index, through: 3, live });
      await client.propose(Buffer.from('x'));
    };
    await retain([2, 3]);
    await shows({ held: 2 });
    const { id } = await exportSnapshot(contacts, pathOf('backup'));
    assert.ok(id.index > old.id.index, 'the old snapshot may name a pack that is gone');
    await withHeldPacks(contacts, { scribes: contacts.scribes, quorum: 2 }, async (packsAt) => {
      await retain([]);
      await takeSnapshot(contacts); // every scribe has had time to delete
      assert.equal((await packsAt(id.index))?.length, 2);
    });
    await shows({ held: 0 });

    const backup = await readSnapshotFile(pathOf('backup'));
    const restored = restoredFrom(createCluster([{ scribeId: 'new', address: await rig.addressOf('s3') }]), backup);
    await formatFromSnapshot(restored, 'new', pathOf('new'), backup, FORMAT);
    await start(3, pathOf('new'));
    assert.equal(nodes[3]!.status().packs.held, 2);
    same(await on([3], restored.clusterId).read(2, 0, LARGE.length), LARGE);
    same(await on([3], restored.clusterId).read(3, 0, SMALL.length), SMALL);
  });

  test('a scribe that replaces the only other one has its packs first, and the good blocks of a damaged one', async (context) => {
    const { cluster, on, start, startWorker, pathOf, flip } = await startScribes(context, 1);
    for (const id of [1, 2, 3]) await on([0]).write(id, [LARGE]);
    await on([0]).write(4, [SMALL]);
    flip(0, 4, 1);
    await formatNonVoter(cluster, 's1', pathOf('s1'), FORMAT);
    const fresh = await start(1);
    const member = { scribeId: 's1', storageUuid: fresh.status().storageUuid, address: fresh.address };
    await (await startWorker()).changeMembers({ kind: 'replace', scribeId: 's0', member }, { deadlineMillis: 60_000 });
    assert.deepEqual([fresh.status().packs.held, fresh.status().packs.damaged], [4, 1]);
    const rest = SMALL.subarray(2 * PACK_BLOCK_BYTES);
    same(await on([1]).read(4, 2 * PACK_BLOCK_BYTES, rest.length), rest);
    await assert.rejects(on([1]).read(4, PACK_BLOCK_BYTES, 1), { code: 'CORRUPT' });
  });

  test('a new scribe waits for the list of a slow one, if that alone is a quorum', async (context) => {
    const { cluster, on, start, startWorker, pathOf, slowDown } = await startScribes(context, 2, {
      commit: 1,
      vote: 2,
    });
    writeFileSync(pathOf('s0/packs'), ''); // no folder can be made there
    await on([1]).write(1, [SMALL]);
    await slowDown(1);
    await formatNonVoter(cluster, 's2', pathOf('s2'), FORMAT);
    const fresh = await start(2);
    const member = { scribeId: 's2', storageUuid: fresh.status().storageUuid, address: fresh.address };
    await (await startWorker()).changeMembers({ kind: 'replace', scribeId: 's1', member }, { deadlineMillis: 60_000 });
    assert.equal(fresh.status().packs.held, 1);
  });

  test('a dead scribe is not removed while a pack is short on the others', async (context) => {
    const { contacts, on, pathOf, nodes } = await startScribes(context);
    writeFileSync(pathOf('s0/packs'), '');
    await on([1, 2]).write(1, [SMALL]);
    await nodes[2]!.stop();
    const staying = { scribes: contacts.scribes.slice(0, 2), quorum: 2 };
    await assert.rejects(awaitPassedOn(contacts, contacts.scribes[2]!, staying), { code: 'CHANGE_REFUSED' });
  });

  test('a scribe is not removed while it has the only copy, however late it says so', async (context) => {
    const { on, startWorker, pathOf, nodes, slowDown } = await startScribes(context, 2);
    writeFileSync(pathOf('s0/packs'), '');
    await on([1]).write(1, [SMALL]);
    await slowDown(1);
    const client = await startWorker();
    const remove = () => client.changeMembers({ kind: 'remove', scribeId: 's1' }, { deadlineMillis: 60_000 });
    await assert.rejects(remove(), { code: 'CHANGE_REFUSED', message: /1 packs/ });
    rmSync(pathOf('s0/packs'));
    await on([0]).retain({ index: 1, through: 1, live: [1] });
    await until('the copy', () => nodes[0]!.status().packs.held === 1 || undefined);
    await remove();
  });

  test('a recovered cluster has the packs of the survivor', async (context) => {
    const { nodes, all, on, shows, start, pathOf, flip } = await startScribes(context);
    await on(all).write(1, [SMALL]);
    await shows({ held: 1 });
    await Promise.all(nodes.map((node) => node.stop()));
    flip(0, 1, 5);
    const plan = await planRecovery([pathOf('s0')], true);
    assert.deepEqual(plan.packs, { found: 1, lost: 0 });
    const { clusterId } = await recover(plan, pathOf('recovered'), true);
    await start(0, pathOf('recovered/s0'));
    same(await on([0], clusterId).read(1, 0, SMALL.length - 1), SMALL.subarray(0, -1));
    await assert.rejects(on([0], clusterId).read(1, SMALL.length - 1, 1), { code: 'CORRUPT' });
  });
});
