/** Tests snapshots and bundles on real scribes: what a quorum has stored reaches all, and peers repair damage. */

import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { FORMAT } from '../../../src/apps/testing/rig.ts';
import { NAMED_LOGS } from '../../../src/logs.ts';
import { findBundles, loadObject, writeObject } from '../../../src/net/rpc/objects.ts';
import { Peer } from '../../../src/net/rpc/peers.ts';
import {
  discardSnapshot,
  listSnapshots,
  markVerified,
  readSnapshot,
  storeSnapshot,
} from '../../../src/net/rpc/snapshots.ts';
import { Client } from '../../../src/node/client/client.ts';
import { formatNonVoter } from '../../../src/ops/operator/files/cluster-file.ts';
import { OfflineJournal } from '../../../src/ops/operator/offline/offline-journal.ts';
import { StoppedScribe } from '../../../src/ops/operator/offline/stopped-scribe.ts';
import { BlobFiles } from '../../../src/storage/blobs/blob-files.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { encodePieces, piecesOf } from '../../../src/wire/blob.ts';
import { descriptorOf, idOf } from '../../../src/wire/objects.ts';
import { SNAPSHOT_BLOCK_BYTES } from '../../../src/wire/snapshot.ts';
import { createRig, startRig } from '../../harness/cluster.ts';
import { blocksNamed, collect, damage } from '../../storage/objects.ts';
import { SNAPSHOT } from '../../wire/samples.ts';

const BLOCKS = blocksNamed('the state', 6);
const AT_ONCE = { bytes: 0, millis: 0 };
const ALL = [0, 1, 2];

async function startScribes(context: TestContext) {
  const rig = await startRig(context, { scribes: 3 });
  const { file: cluster, scribes: nodes } = rig;
  const addresses = rig.contacts.scribes;
  const access = { clusterId: cluster.clusterId };
  const configuration = { id: { index: 1, term: 1 }, configuration: { scribes: cluster.scribes } };
  const store = (index: number, on = addresses, quorum = 2) =>
    storeSnapshot(access, on, quorum, { ...SNAPSHOT, id: { index, term: 7 }, configuration }, BLOCKS);
  const storeVerified = async (index: number, on = addresses) => {
    const snapshot = await store(index, on);
    await markVerified(access, on, 2, snapshot, AT_ONCE);
    return snapshot;
  };
  /** Stops the scribes, lets `hurt` change their directories, and starts them again. */
  const restart = async (numbers: readonly number[], hurt: (directory: string, number: number) => void) => {
    await Promise.all(numbers.map((number) => nodes[number]!.stop()));
    for (const number of numbers) hurt(rig.pathOf(`s${number}`), number);
    await Promise.all(numbers.map((number) => rig.startScribe(number)));
  };
  const whole = (index: number) =>
    until(
      `a whole snapshot up to ${index} on all scribes`,
      () =>
        nodes
          .map((node) => node.status())
          .every(({ snapshot, objects }) => snapshot?.index === index && objects.damaged.length === 0) || undefined,
    );
  return { rig, access, addresses, nodes, store, storeVerified, restart, whole };
}

describe('objects on scribes', { concurrency: true }, () => {
  test('a snapshot that is stored on the scribes', async (context) => {
    const { access, addresses, nodes, store, whole } = await startScribes(context);
    const discarded = await store(40, addresses, 3);

    await context.test('can be read, but is not listed and replaces no log, before it is verified', async () => {
      assert.deepEqual(await collect(readSnapshot(access, addresses, discarded)), BLOCKS);
      assert.deepEqual(await listSnapshots(access, addresses), []);
      for (const node of nodes) assert.deepEqual([node.status().snapshot, node.status().logStart.index], [null, 0]);
    });

    await context.test('can be neither read nor verified after it is discarded', async () => {
      // The scribes are asked one by one, because a call may return as soon as the first scribe has answered.
      for (const address of addresses) await discardSnapshot(access, [address], discarded);
      await until('the snapshot to go', () => nodes.every((node) => node.status().objects.held === 0) || undefined);
      await assert.rejects(collect(readSnapshot(access, addresses, discarded)), { code: 'RANGE_GONE' });
      await assert.rejects(markVerified(access, addresses, 2, discarded, AT_ONCE), { code: 'RANGE_GONE' });
    });

    await context.test('counts as verified on all scribes after it is marked so on one', async () => {
      const snapshot = await store(50);
      await markVerified(access, addresses.slice(0, 1), 1, snapshot, AT_ONCE);
      await whole(50);
      assert.deepEqual((await listSnapshots(access, addresses))[0]?.snapshot, snapshot);
    });

    await context.test('is refused if it is older than the start of the log', async () => {
      await assert.rejects(store(30), { code: 'SNAPSHOT_REFUSED', message: /older than the start of that log/ });
    });

    await context.test('is not listed for a caller of another cluster', async () => {
      await assert.rejects(listSnapshots({ clusterId: 'ab'.repeat(16) }, addresses), { code: 'WRONG_CLUSTER' });
    });
  });

  test('a scribe that has missed a bundle and a snapshot fetches them', async (context) => {
    const { access, addresses, nodes, storeVerified, whole } = await startScribes(context);
    const meta = Buffer.from('0123456789abcdef and a signature');
    const id = await writeObject(access, addresses.slice(1), 2, 'bundle', [Buffer.from('code')], meta);
    const snapshot = await storeVerified(50, addresses.slice(1));
    await whole(50);
    const late = addresses.slice(0, 1);
    await until('its log to start there', () => nodes[0]?.status().logStart.index === 50 || undefined);
    assert.deepEqual(await collect(readSnapshot(access, late, snapshot)), BLOCKS);
    assert.deepEqual(await findBundles(access, late, meta.toString('hex', 0, 16)), [id]);
    assert.deepEqual(await findBundles(access, late, 'ab'.repeat(16)), []);
    assert.deepEqual(await loadObject(access, late, id, 4), { meta: new Uint8Array(meta), bytes: Buffer.from('code') });
    await assert.rejects(loadObject(access, late, id, 3), { code: 'TOO_LARGE' });
  });

  test('S09: all scribes repair a snapshot when each copy is damaged in a different block', async (context) => {
    const { access, addresses, nodes, storeVerified, restart, whole } = await startScribes(context);
    const snapshot = await storeVerified(50);
    await whole(50);
    const parts = [BLOCKS[2]!, BLOCKS[5]!, BLOCKS[0]!];
    await restart(ALL, (directory, number) => damage(directory, parts[number]!));
    await until('the repairs', () => nodes.every((node) => node.status().objects.repaired === 1) || undefined);
    for (const address of addresses) assert.deepEqual(await collect(readSnapshot(access, [address], snapshot)), BLOCKS);
  });

  test('S09: a scribe replaces a copy whose checksums match but whose hash does not', async (context) => {
    const { rig, access, addresses, nodes, storeVerified, whole } = await startScribes(context);
    const snapshot = await storeVerified(50);
    await whole(50);
    await nodes[0]!.stop();
    const files = await BlobFiles.open(rig.pathOf('s0'), access.clusterId);
    await files.store(idOf(descriptorOf(snapshot)), piecesOf(Buffer.alloc(snapshot.bytes, 'other')));
    await rig.startScribe(0);
    await until('the repair', () => nodes[0]!.status().objects.repaired === 1 || undefined);
    assert.deepEqual(await collect(readSnapshot(access, addresses.slice(0, 1), snapshot)), BLOCKS);
  });

  test('S09: a scribe repairs a damaged label while it runs', async (context) => {
    const { rig, storeVerified, whole } = await startScribes(context);
    const snapshot = await storeVerified(50);
    await whole(50);
    const path = join(rig.pathOf('s0'), 'blobs', `${idOf(descriptorOf(snapshot))}.label`);
    const sound = readFileSync(path);
    writeFileSync(path, Buffer.from(sound).fill(0xff, 40, 50));
    await until('the repair', () => readFileSync(path).equals(sound) || undefined);
  });

  test('S09: a block that is lost everywhere shows in the status, until the snapshot is stored again', async (context) => {
    const { access, addresses, nodes, store, storeVerified, restart, whole } = await startScribes(context);
    const snapshot = await storeVerified(50);
    await whole(50);
    await restart(ALL, (directory) => damage(directory, BLOCKS[5]!));
    await until('the reason', () => nodes[0]?.status().objects.lastError?.match(/is damaged/) ?? undefined);
    const status = nodes[0]!.status();
    assert.deepEqual([status.snapshot, status.objects.damaged.map(({ index }) => index)], [null, [50]]);
    await assert.rejects(collect(readSnapshot(access, addresses, snapshot)), { code: 'CORRUPT' });
    await store(50);
    await whole(50);
  });

  test('a scribe takes only intact blocks in order, and drops an upload when its link closes', async (context) => {
    const { access, addresses } = await startScribes(context);
    const first = { kind: 'writeBlob', upload: 1, block: 0, piece: [...encodePieces([BLOCKS[0]!])][0]! } as const;
    // A scribe accepts 8 uploads at once, so the later uploads succeed only if the earlier ones were dropped.
    for (let count = 0; count < 20; count++) {
      const link = new Peer(access, addresses[0]!);
      await link.call({ kind: 'beginBlob', upload: 1, blob: { kind: 'bundle' } });
      await assert.rejects(link.call({ ...first, piece: first.piece.with(9, 0) }), { code: 'CORRUPT' });
      await link.call(first);
      if (count === 0) await assert.rejects(link.call({ ...first, block: 2 }), { code: 'CORRUPT' });
      link.close();
    }
  });
});

// This test runs alone: the tests above share one thread, and can block it for longer than the election timeout.
test('a scribe that replaces the only scribe has the bundles when the change completes', async (context) => {
  const rig = await startRig(context);
  const { clusterId, scribes } = rig.contacts;
  await formatNonVoter(rig.file, 's1', rig.pathOf('s1'), FORMAT);
  const fresh = await rig.startScribe(1);
  // Large enough to take longer than the change of members.
  const code = Array.from({ length: 16 }, () => Buffer.alloc(SNAPSHOT_BLOCK_BYTES));
  await writeObject({ clusterId }, scribes, 1, 'bundle', code, Buffer.alloc(16));
  const worker = await rig.startWorker('w', { machine: NAMED_LOGS });
  await using client = await Client.connect({ workers: [worker.address] });
  const member = { scribeId: 's1', storageUuid: fresh.status().storageUuid, address: fresh.address };
  await client.changeMembers({ kind: 'replace', scribeId: 's0', member }, { deadlineMillis: 60_000 });
  assert.equal(fresh.status().objects.held, 1);
});

describe('a forged bundle whose checksums match', () => {
  const CODE = Buffer.from('code');
  const forge = async (directory: string, clusterId: string, id: string) =>
    await (await BlobFiles.open(directory, clusterId)).store(id, piecesOf(Buffer.from('evil')));

  test('is skipped by the tools that read the directories of stopped scribes', async (context) => {
    const { rig, access, addresses, nodes } = await startScribes(context);
    const id = await writeObject(access, addresses, 3, 'bundle', [CODE], Buffer.alloc(16));
    await Promise.all(nodes.map((node) => node.stop()));
    const directories = ALL.map((number) => rig.pathOf(`s${number}`));
    for (const directory of directories.slice(0, 2)) await forge(directory, access.clusterId, id);
    await OfflineJournal.withAll(directories, true, async (opened) => {
      const scribes = await Promise.all(opened.map(StoppedScribe.of));
      assert.deepEqual(await scribes[0]!.bundles(), []);
      for (const scribe of scribes) assert.deepEqual((await scribe.bundles(scribes))[0]?.bytes, CODE);
    });
  });

  /** Starts three scribes. Two always send a forged copy, and the very first reply is forged whoever sends it. */
  async function startLiars(context: TestContext) {
    const started = await startScribes(context);
    const id = await writeObject(started.access, started.addresses, 3, 'bundle', [CODE], Buffer.alloc(16));
    let pieces = 0;
    const { call } = Peer.prototype;
    context.mock.method(Peer.prototype, 'call', async function (this: Peer, ...given: Parameters<Peer['call']>) {
      const reply = await call.apply(this, given);
      const lies = reply.kind === 'blobPiece' && (pieces++ === 0 || this.address !== started.addresses[2]);
      return lies ? { ...reply, piece: [...encodePieces([Buffer.from('evil')])][0]! } : reply;
    });
    return { ...started, id };
  }

  test('is skipped by loadObject in favour of a genuine copy', async (context) => {
    const { access, addresses, id } = await startLiars(context);
    await assert.rejects(loadObject(access, addresses.slice(0, 2), id, 4), { code: 'CORRUPT' });
    assert.deepEqual((await loadObject(access, addresses, id, 4)).bytes, CODE);
  });

  test('does not count for a new scribe, which fetches a genuine copy before it votes', async (context) => {
    const { rig } = await startLiars(context);
    await formatNonVoter(rig.file, 's3', rig.pathOf('s3'), FORMAT);
    const fresh = await rig.startScribe(3);
    const worker = await rig.startWorker('w', { machine: NAMED_LOGS });
    await using client = await Client.connect({ workers: [worker.address] });
    const member = { scribeId: 's3', storageUuid: fresh.status().storageUuid, address: fresh.address };
    await client.changeMembers({ kind: 'replace', scribeId: 's2', member }, { deadlineMillis: 60_000 });
    assert.equal(fresh.status().objects.held, 1);
  });
});

// One scribe of three is gone, and a second cannot read its configuration. An election needs that second scribe's vote.

/** The label of a snapshot has its manifest twice. */
const LABELS = 2;
const CALL_OPTIONS = { deadlineMillis: 60_000 };

describe('a scribe that has lost its configuration', { concurrency: true }, () => {
  for (const place of ['log', 'manifest'])
    test(`R29: repairs its ${place} from a peer without a leader, and then votes`, async (context) => {
      const rig = await createRig(context, { scribes: 3 });
      const machine = { module: new URL('../machine/machines/list.js', import.meta.url) };
      const startWorker = () => rig.startWorker('w', { machine });
      await rig.format();
      const [hurt] = await Promise.all([rig.startScribe(0), rig.startScribe(1)]);
      const first = await startWorker();
      await first.propose(Buffer.from('one'), CALL_OPTIONS);
      if (place === 'manifest') {
        await first.takeSnapshot({ compact: true });
        await until('the log to be dropped', () => hurt.status().logStart.index > 0 || undefined);
      }
      await first.propose(Buffer.from('two'), CALL_OPTIONS);
      await first.kill(); // An orderly stop would leave a snapshot, with one more copy of the configuration.
      await hurt.stop();

      damage(rig.pathOf('s0'), Buffer.from(rig.contacts.scribes[2]!), place === 'manifest' ? LABELS : 1);
      const again = await rig.startScribe(0);
      assert.equal(again.status().state, 'unsure');
      assert.match(`${again.status().notReady}`, /has lost files of this log/);
      const { result } = await (await startWorker()).propose(Buffer.from('three'), CALL_OPTIONS);
      assert.deepEqual([Buffer.from(result).toString(), again.status().state], ['3', 'ok']);
    });
});

test('rounds of repair that find nothing to do share their links to the other scribes', async (context) => {
  const { mock } = context.mock.method(Peer.prototype, 'call');
  await startRig(context, { scribes: 2 });
  await until('two rounds on the same link', () => {
    const links = mock.calls.filter((call) => call.arguments[0].kind === 'listObjects').map((call) => call.this);
    return new Set(links).size < links.length || undefined;
  });
});
