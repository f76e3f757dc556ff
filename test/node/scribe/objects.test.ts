/** Scribes among themselves: what a quorum has stored reaches all of them, and damage is repaired from peers. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { NAMED_LOGS } from '../../../src/logs.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { findBundles, loadObject, writeObject } from '../../../src/net/rpc/objects.ts';
import { Peer } from '../../../src/net/rpc/peers.ts';
import {
  discardSnapshot,
  listSnapshots,
  markProven,
  readSnapshot,
  storeSnapshot,
} from '../../../src/net/rpc/snapshots.ts';
import { Client } from '../../../src/node/client/client.ts';
import { ScribeNode } from '../../../src/node/scribe/node.ts';
import { createCluster, formatNonVoter, formatScribe } from '../../../src/ops/operator/files/cluster-file.ts';
import { WorkerNode } from '../../../src/start-worker.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { SNAPSHOT_BLOCK_BYTES } from '../../../src/wire/snapshot.ts';
import { blocksNamed, collect, damage, sumsOf } from '../../storage/objects.ts';
import { SEGMENT_BYTES } from '../../storage/temporary.ts';
import { SNAPSHOT } from '../../wire/samples.ts';

const HOST = '127.0.0.1';
const BLOCKS = blocksNamed('the state', 20);
const AT_ONCE = { bytes: 0, millis: 0 };
const FORMAT = { allowBuffered: true, segmentBytes: SEGMENT_BYTES };
const ALL = [0, 1, 2];

async function startScribes(context: TestContext) {
  const scratch = scratchDirectory();
  const ports = await freePorts(3);
  const addresses = ports.map((port) => `${HOST}:${port}`);
  const cluster = createCluster(addresses.map((address, number) => ({ scribeId: `s${number}`, address })));
  const directories = ALL.map((number) => join(scratch.path, `s${number}`));
  const nodes: ScribeNode[] = [];
  const start = async (number: number): Promise<void> => {
    const where = { directory: directories[number]!, host: HOST, port: ports[number]! };
    nodes[number] = await ScribeNode.start({ ...where, allowBuffered: true });
  };
  context.after(async () => {
    await Promise.all(nodes.map((node) => node.stop()));
    scratch.remove();
  });
  for (const number of ALL) {
    await formatScribe(cluster, `s${number}`, directories[number]!, FORMAT);
    await start(number);
  }
  const access = { clusterId: cluster.clusterId };
  const configuration = { id: { index: 1, term: 1 }, configuration: { scribes: cluster.scribes } };
  const store = (index: number, on = addresses) =>
    storeSnapshot(access, on, 2, { ...SNAPSHOT, id: { index, term: 7 }, configuration }, BLOCKS);
  const storeProven = async (index: number, on = addresses) => {
    const snapshot = await store(index, on);
    await markProven(access, on, 2, snapshot, AT_ONCE);
    return snapshot;
  };
  /** Stops the scribes, lets `hurt` change their directories, and starts them again. */
  const restart = async (numbers: readonly number[], hurt: (directory: string, number: number) => void) => {
    await Promise.all(numbers.map((number) => nodes[number]!.stop()));
    for (const number of numbers) hurt(directories[number]!, number);
    await Promise.all(numbers.map(start));
  };
  const whole = (index: number) =>
    until(
      `a whole snapshot up to ${index} on all scribes`,
      () =>
        nodes
          .map((node) => node.status())
          .every(({ snapshot, objects }) => snapshot?.index === index && objects.damaged.length === 0) || undefined,
    );
  return { access, addresses, nodes, store, storeProven, restart, whole };
}

describe('objects on scribes', { concurrency: true }, () => {
  test('a snapshot can be read back, but is not listed and drops nothing before it is proven', async (context) => {
    const { access, addresses, nodes, store, whole } = await startScribes(context);
    const discarded = await store(40);
    assert.deepEqual(await collect(readSnapshot(access, addresses, discarded)), BLOCKS);
    assert.deepEqual(await listSnapshots(access, addresses), []);
    for (const node of nodes) assert.deepEqual([node.status().snapshot, node.status().logStart.index], [null, 0]);
    await discardSnapshot(access, addresses, discarded);
    await until('the snapshot to go', () => nodes.every((node) => node.status().objects.held === 0) || undefined);
    await assert.rejects(collect(readSnapshot(access, addresses, discarded)), { code: 'RANGE_GONE' });
    await assert.rejects(markProven(access, addresses, 2, discarded, AT_ONCE), { code: 'RANGE_GONE' });
    const snapshot = await store(50);
    await markProven(access, addresses.slice(0, 1), 1, snapshot, AT_ONCE);
    await whole(50); // the proof has spread
    assert.deepEqual((await listSnapshots(access, addresses))[0]?.snapshot, snapshot);
    await assert.rejects(store(30), { code: 'SNAPSHOT_REFUSED', message: /older than its start/ });
    await assert.rejects(listSnapshots({ clusterId: 'ab'.repeat(16) }, addresses), { code: 'WRONG_CLUSTER' });
  });

  test('a scribe that has missed a bundle and a snapshot fetches them', async (context) => {
    const { access, addresses, nodes, storeProven, whole } = await startScribes(context);
    const meta = Buffer.from('0123456789abcdef and a signature');
    const id = await writeObject(access, addresses.slice(1), 2, 'bundle', [Buffer.from('code')], meta);
    const snapshot = await storeProven(50, addresses.slice(1));
    await whole(50);
    const late = addresses.slice(0, 1);
    assert.equal(nodes[0]?.status().logStart.index, 50);
    assert.deepEqual(await collect(readSnapshot(access, late, snapshot)), BLOCKS);
    assert.deepEqual(await findBundles(access, late, meta.toString('hex', 0, 16)), [id]);
    assert.deepEqual(await findBundles(access, late, 'ab'.repeat(16)), []);
    assert.deepEqual(await loadObject(access, late, id, 4), { meta: new Uint8Array(meta), bytes: Buffer.from('code') });
    await assert.rejects(loadObject(access, late, id, 3), { code: 'TOO_LARGE' });
  });

  test('S09: each scribe is damaged in another block, or in the checksums, and all are repaired', async (context) => {
    const { access, addresses, nodes, storeProven, restart, whole } = await startScribes(context);
    const snapshot = await storeProven(50);
    await whole(50);
    const parts = [BLOCKS[2]!, BLOCKS[19]!, sumsOf(BLOCKS).table];
    await restart(ALL, (directory, number) => damage(directory, parts[number]!));
    await whole(50);
    for (const node of nodes) assert.equal(node.status().objects.repairedBlocks, 1);
    for (const address of addresses) assert.deepEqual(await collect(readSnapshot(access, [address], snapshot)), BLOCKS);
  });

  test('S09: a scribe whose label is damaged writes the object anew', async (context) => {
    const { nodes, storeProven, restart, whole } = await startScribes(context);
    const { digest } = await storeProven(50);
    await whole(50);
    await restart([0], (directory) => damage(directory, Buffer.from(digest, 'hex')));
    assert.equal(nodes[0]?.status().objects.damaged.length, 1);
    await whole(50);
  });

  test('S09: a block that is lost everywhere shows in the status, until the snapshot is stored again', async (context) => {
    const { access, addresses, nodes, store, storeProven, restart, whole } = await startScribes(context);
    const snapshot = await storeProven(50);
    await whole(50);
    await restart(ALL, (directory) => damage(directory, BLOCKS[5]!));
    await until('the reason', () => nodes[0]?.status().objects.lastError?.match(/block 5 /) ?? undefined);
    const status = nodes[0]!.status();
    assert.deepEqual(
      [status.snapshot, status.objects.damaged.map(({ index, blocks }) => [index, blocks])],
      [null, [[50, 1]]],
    );
    await assert.rejects(collect(readSnapshot(access, addresses, snapshot)), { code: 'CORRUPT' });
    await store(50);
    await whole(50);
  });

  test('a new scribe has the bundles by the time the only other one may go', async (context) => {
    const scratch = scratchDirectory();
    context.after(() => scratch.remove());
    const [oldPort, newPort, port] = (await freePorts(3)) as [number, number, number];
    const scribes = [`${HOST}:${oldPort}`];
    const cluster = createCluster([{ scribeId: 'old', address: scribes[0]! }]);
    const { clusterId } = cluster;
    await formatScribe(cluster, 'old', join(scratch.path, 'old'), FORMAT);
    await formatNonVoter(cluster, 'new', join(scratch.path, 'new'), FORMAT);
    const start = (name: string, port: number) =>
      ScribeNode.start({ directory: join(scratch.path, name), host: HOST, port, allowBuffered: true });
    await using _ = await start('old', oldPort);
    await using fresh = await start('new', newPort);
    // Large enough to take longer than the change of members.
    const code = Array.from({ length: 16 }, () => Buffer.alloc(SNAPSHOT_BLOCK_BYTES));
    await writeObject({ clusterId }, scribes, 1, 'bundle', code, Buffer.alloc(16));
    await using worker = await WorkerNode.start({
      workerId: 'w',
      clusterId,
      scribes,
      host: HOST,
      port,
      machine: NAMED_LOGS,
    });
    await using client = await Client.connect({ workers: [worker.address] });
    const member = { scribeId: 'new', storageUuid: fresh.status().storageUuid, address: fresh.address };
    await client.changeMembers({ kind: 'replace', scribeId: 'old', member }, { deadlineMillis: 60_000 });
    assert.equal(fresh.status().objects.held, 1);
  });

  test('an upload ends with its link, and takes its blocks only in order', async (context) => {
    const { access, addresses } = await startScribes(context);
    const first = { kind: 'writeBlock', block: 0, bytes: BLOCKS[0]! } as const;
    // A scribe takes 8 at once, so the later ones are only taken because the earlier ones were dropped.
    for (let count = 0; count < 20; count++) {
      const link = new Peer(access, addresses[0]!);
      await link.call(first);
      await assert.rejects(link.call({ ...first, block: 2 }), { code: 'SNAPSHOT_REFUSED' });
      link.close();
    }
  });
});
