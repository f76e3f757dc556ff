/**
 * Tests data blobs on real scribes: writing to a quorum, replication, repair, deletion, backup, membership changes,
 * and read tokens. Each test has its own cluster, and the tests of a suite run concurrently.
 */

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { FORMAT } from '../../../src/apps/testing/rig.ts';
import type { DataBlobRange } from '../../../src/core/types.ts';
import type { Quorums } from '../../../src/index.ts';
import { awaitReplicated, dataBlobsOnNoScribe, openDataBlobStore } from '../../../src/net/rpc/data-blobs.ts';
import { ask, Peer, withPeers } from '../../../src/net/rpc/peers.ts';
import { TokenReader } from '../../../src/net/rpc/read-tokens.ts';
import type { DataBlobsStatus } from '../../../src/net/status/status.ts';
import { Client } from '../../../src/node/client/client.ts';
import { ReadTokenKeys } from '../../../src/node/scribe/blobs/read-token-keys.ts';
import type { BuiltInServiceFactory } from '../../../src/node/worker/built-in-service.ts';
import { HistoryOnScribes } from '../../../src/node/worker/stored-history.ts';
import { exportSnapshot } from '../../../src/ops/operator/archive/export.ts';
import { withArchive } from '../../../src/ops/operator/archive/open.ts';
import { restoreFromArchive } from '../../../src/ops/operator/archive/restore.ts';
import { takeSnapshot, withHeldDataBlobs } from '../../../src/ops/operator/control/snapshots.ts';
import { createCluster, formatNonVoter } from '../../../src/ops/operator/files/cluster-file.ts';
import { verifyBlobs } from '../../../src/ops/operator/offline/offline-data-blobs.ts';
import { planRecovery, recover } from '../../../src/ops/operator/offline/unsafe-recovery.ts';
import { blobFileName } from '../../../src/storage/blobs/blob-files.ts';
import { Relay } from '../../../src/tools/cluster/relay.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { BLOB_BLOCK_BYTES, blocksIn, checked, pieceIn } from '../../../src/wire/blob.ts';
import { NO_CATALOG } from '../../../src/wire/data-blob.ts';
import { macOf, RANGES, READ_TOKEN } from '../../../src/wire/read-token.ts';
import { createRig } from '../../harness/cluster.ts';

/** All clusters share one event loop, and its delays must not cause an election. */
const TIMING = { electionTimeoutMillis: 5000 };
/** Longer than one piece, and not a whole number of blocks. */
const LARGE = randomBytes(2_500_000);
const SMALL = randomBytes(5 * BLOB_BLOCK_BYTES + 1);
/** A machine that uses no data blobs, so the tests control the catalogs. */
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
    const store = openDataBlobStore({ clusterId: id }, () => members);
    context.after(() => store.close());
    return store;
  };
  const contacts = { ...rig.contacts, workers: [] };
  const owner: BuiltInServiceFactory = () => ({ liveDataBlobs: async () => NO_CATALOG });
  const startWorker = async (service = owner): Promise<Client> => {
    writeFileSync(pathOf('machine.mjs'), MACHINE);
    const worker = await rig.startWorker('w', {
      ...TIMING,
      services: { owner: service },
      machine: { module: pathToFileURL(pathOf('machine.mjs')) },
    });
    const client = await Client.connect({ workers: [worker.address] });
    context.after(() => client.close());
    // With these long timeouts, the first election can outlast the default deadline of a command.
    await client.ready({ deadlineMillis: 120_000 });
    return client;
  };
  const fileOf = (number: number, id: number) => join(pathOf(`s${number}`), 'blobs', blobFileName(id));
  const flip = (number: number, id: number, block: number): void => {
    const bytes = readFileSync(fileOf(number, id));
    bytes[block * BLOB_BLOCK_BYTES]! ^= 1;
    writeFileSync(fileOf(number, id), bytes);
  };
  const shows = (expected: Partial<DataBlobsStatus>, numbers = all) =>
    until(`${JSON.stringify(expected)} on scribes ${numbers}`, () => {
      const shown = numbers.map((number) => nodes[number]!.status().dataBlobs);
      const pairs = Object.entries(expected);
      return (
        shown.every((dataBlobs) => pairs.every(([key, value]) => Reflect.get(dataBlobs, key) === value)) || undefined
      );
    });
  /** Puts a scribe behind a link that is slower than callers wait for a scribe whose answer they do not need. */
  const slowDown = async (number: number): Promise<void> => {
    const { address } = nodes[number]!;
    await nodes[number]!.stop();
    const port = await rig.portOf(`behind-${number}`);
    const relay = await Relay.start(address, `127.0.0.1:${port}`, { delayMillis: 150 });
    context.after(() => relay.close());
    await rig.startScribe(number, { ...TIMING, port, advertise: address });
  };
  return {
    cluster,
    contacts,
    nodes,
    all,
    rig,
    pathOf,
    fileOf,
    start,
    startWorker,
    on,
    flip,
    shows,
    slowDown,
  };
}

/** Keeps a scribe from storing data blob 1, by creating a directory with the name of its file. */
const keepOut = (directory: string) => mkdirSync(join(directory, 'blobs', blobFileName(1)), { recursive: true });

const same = (found: Uint8Array, expected: Uint8Array) => assert.equal(Buffer.compare(found, expected), 0);

describe('data blobs on scribes', { concurrency: true }, () => {
  test('a data blob is written and read while one scribe is down, and that scribe fetches it later', async (context) => {
    const { nodes, all, on, start, shows } = await startScribes(context);
    await nodes[0]!.stop();
    const store = on(all);
    await store.write(7, [LARGE.subarray(0, 3), new Uint8Array(0), LARGE.subarray(3)]);
    const ranges = [0, 1, BLOB_BLOCK_BYTES - 1, BLOB_BLOCK_BYTES, 2 ** 21, LARGE.length - 1].flatMap((start) =>
      [1, BLOB_BLOCK_BYTES + 1, LARGE.length].map((length) => [start, Math.min(LARGE.length, start + length)] as const),
    );
    const reads = [...ranges, ...ranges, ...ranges]; // more than a link takes at once
    await Promise.all(
      reads.map(async ([from, to]) => same(await store.read(7, from, to - from), LARGE.subarray(from, to))),
    );
    await assert.rejects(store.read(8, 0, 1), { code: 'UNREACHABLE' }); // The stopped scribe might have it.
    await assert.rejects(on([0, 1]).write(7, [LARGE]), { code: 'UNREACHABLE' });
    await start(0);
    await shows({ held: 1, bytes: blocksIn(LARGE.length) * BLOB_BLOCK_BYTES, missing: 0, damaged: 0 });
    same(await on([0]).read(7, 0, LARGE.length), LARGE);
    await assert.rejects(store.read(7, LARGE.length, BLOB_BLOCK_BYTES), { code: 'CORRUPT' });
    await assert.rejects(store.read(8, 0, 1), { code: 'RANGE_GONE' });
  });

  test('concurrent small reads share a request, and a failing read does not fail the others', async (context) => {
    const store = (await startScribes(context, 1)).on([0]);
    await store.write(77, [LARGE]);
    const { mock } = context.mock.method(Peer.prototype, 'call');
    const readAll = () =>
      Promise.all([9, 70_000, 5].map(async (at) => same(await store.read(77, at, 99), LARGE.subarray(at, at + 99))));
    await readAll();
    assert.ok(!mock.calls.some(({ arguments: [call] }) => call.kind === 'readBlob' && call.id === 77));
    await Promise.all([readAll(), assert.rejects(store.read(78, 0, 1), { code: 'RANGE_GONE' })]);
  });

  test('a data blob is read and repaired when every copy is damaged in a different block', async (context) => {
    const { all, on, flip, shows } = await startScribes(context);
    await on(all).write(1, [SMALL]);
    await shows({ held: 1 });
    for (const number of all) flip(number, 1, number);
    same(await on(all).read(1, 0, SMALL.length), SMALL);
    await shows({ repaired: 1, damaged: 0 });
    for (const number of all) same(await on([number]).read(1, 0, SMALL.length), SMALL);
  });

  test('a restarted scribe restores truncated, missing and wrong files, and deletes leftovers', async (context) => {
    const { cluster, nodes, all, on, start, shows, fileOf, pathOf } = await startScribes(context);
    for (const id of [1, 2, 3, 4]) await on(all).write(id, [SMALL.map((byte) => byte ^ id)]);
    await shows({ held: 4 });
    await nodes[0]!.stop();
    truncateSync(fileOf(0, 1), 20_000);
    rmSync(fileOf(0, 2));
    writeFileSync(fileOf(0, 3), readFileSync(fileOf(0, 4)));
    writeFileSync(`${fileOf(0, 5)}.0.unfinished`, SMALL);
    assert.deepEqual(await verifyBlobs(pathOf('s0'), { ...cluster, scribeId: 's0' }), {
      held: 3,
      damaged: [1, 3],
      archived: 0,
    });
    await start(0);
    await shows({ held: 4, repaired: 2, damaged: 0 }, [0]);
    assert.deepEqual(readdirSync(pathOf('s0/blobs')).sort(), [...[1, 2, 3, 4].map(blobFileName), 'RESERVE']);
    for (const id of [1, 2, 3]) same(readFileSync(fileOf(0, id)), readFileSync(fileOf(1, id)));
  });

  test('a data blob that no scribe can supply raises the alarm failing-repair, until it arrives', async (context) => {
    const { all, on, nodes, startWorker } = await startScribes(context);
    const { index } = await (await startWorker()).propose(Buffer.from('x'));
    const alarm = () => nodes[0]!.status().alarms?.find(({ code }) => code === 'failing-repair');
    await on(all).retain({ open: [], index, through: 0, live: [9] });
    assert.match((await until('the alarm', alarm)).detail ?? '', /data blob 9/);
    await on([1, 2]).write(9, [SMALL]);
    await until('the end of the alarm', () => alarm() === undefined || undefined);
  });

  test('only the newest catalog deletes data blobs, on every scribe and only within its range', async (context) => {
    const { all, on, shows, startWorker } = await startScribes(context);
    const client = await startWorker();
    for (const id of [1, 2, 3]) await on(all).write(id, [SMALL]);
    await shows({ held: 3 });
    const { index } = await client.propose(Buffer.from('x'));
    await client.propose(Buffer.from('x'));
    await on([1]).retain({ open: [], index, through: 2, live: [2, 9] });
    await shows({ held: 2, missing: 1, lastError: 'none of the other reachable scribes has data blob 9' });
    await on(all).retain({ open: [], index: index - 1, through: 3, live: [] });
    for (const id of [2, 3]) same(await on(all).read(id, 0, SMALL.length), SMALL);
    await assert.rejects(on(all).read(1, 0, 1), { code: 'RANGE_GONE' });
  });

  test('a backup has the data blobs of its snapshot, and a restored cluster reads them', async (context) => {
    const { contacts, nodes, all, on, shows, start, startWorker, pathOf, rig } = await startScribes(context);
    const client = await startWorker();
    const store = on(all);
    for (const id of [1, 2, 3]) await store.write(id, [id === 2 ? LARGE : SMALL]);
    const old = await takeSnapshot(contacts);
    const retain = async (live: number[]) => {
      await store.retain({ open: [], index: (await client.propose(Buffer.from('x'))).index, through: 3, live });
      await client.propose(Buffer.from('x'));
    };
    await retain([2, 3]);
    await shows({ held: 2 });
    const { id } = await exportSnapshot(contacts, pathOf('backup'));
    assert.ok(id.index > old.id.index, 'the old snapshot may name a data blob that is gone');
    await withHeldDataBlobs(contacts, { scribes: contacts.scribes, quorum: 2 }, async (dataBlobsAt) => {
      await retain([]);
      await takeSnapshot(contacts); // every scribe has had time to delete
      assert.equal((await dataBlobsAt(id.index))?.size, 2);
    });
    await shows({ held: 0 });

    const restored = createCluster([{ scribeId: 'new', address: await rig.addressOf('s3') }]);
    await withArchive({ url: pathOf('backup') }, (archive) =>
      restoreFromArchive(archive, restored, [{ scribeId: 'new', directory: pathOf('new') }], { format: FORMAT }),
    );
    await start(3, pathOf('new'));
    assert.equal(nodes[3]!.status().dataBlobs.held, 2);
    same(await on([3], restored.clusterId).read(2, 0, LARGE.length), LARGE);
    same(await on([3], restored.clusterId).read(3, 0, SMALL.length), SMALL);
  });

  test('a scribe that replaces the only scribe first copies all intact blocks of its data blobs', async (context) => {
    const { cluster, on, start, startWorker, pathOf, flip } = await startScribes(context, 1);
    for (const id of [1, 2, 3]) await on([0]).write(id, [LARGE]);
    await on([0]).write(4, [SMALL]);
    flip(0, 4, 1);
    await formatNonVoter(cluster, 's1', pathOf('s1'), FORMAT);
    const fresh = await start(1);
    const member = { scribeId: 's1', storageUuid: fresh.status().storageUuid, address: fresh.address };
    await (await startWorker()).changeMembers({ kind: 'replace', scribeId: 's0', member }, { deadlineMillis: 60_000 });
    assert.deepEqual([fresh.status().dataBlobs.held, fresh.status().dataBlobs.damaged], [4, 1]);
    const rest = SMALL.subarray(2 * BLOB_BLOCK_BYTES);
    same(await on([1]).read(4, 2 * BLOB_BLOCK_BYTES, rest.length), rest);
    await assert.rejects(on([1]).read(4, BLOB_BLOCK_BYTES, 1), { code: 'CORRUPT' });
  });

  test('a new scribe waits for the list of data blobs of a slow scribe that alone is a quorum', async (context) => {
    const { cluster, on, start, startWorker, pathOf, slowDown } = await startScribes(context, 2, {
      commit: 1,
      vote: 2,
    });
    keepOut(pathOf('s0'));
    await on([1]).write(1, [SMALL]);
    await slowDown(1);
    await formatNonVoter(cluster, 's2', pathOf('s2'), FORMAT);
    const fresh = await start(2);
    const member = { scribeId: 's2', storageUuid: fresh.status().storageUuid, address: fresh.address };
    await (await startWorker()).changeMembers({ kind: 'replace', scribeId: 's1', member }, { deadlineMillis: 60_000 });
    assert.equal(fresh.status().dataBlobs.held, 1);
  });

  test("the leader's list of data blob holders includes a slow scribe", async (context) => {
    const { cluster, contacts, slowDown } = await startScribes(context);
    await slowDown(1);
    const members = { memberAddresses: contacts.scribes, voterAddresses: contacts.scribes };
    const known = { access: contacts, members, configuration: () => cluster, lastOutOfLineEntry: () => null };
    const ending = new AbortController();
    context.after(() => ending.abort());
    const history = new HistoryOnScribes(known, ending.signal);
    let inRow = 0; // On a busy host, the other scribes may once be just as slow.
    await until('all holders, three times in a row', async () => {
      inRow = (await history.dataBlobHolders()).length === 3 ? inRow + 1 : 0;
      return inRow === 3 || undefined;
    });
  });

  test('the check for lost data blobs fails unless a scribe of every quorum answers', async (context) => {
    const { contacts, nodes, slowDown } = await startScribes(context, 2);
    await slowDown(1);
    await nodes[0]!.stop();
    assert.deepEqual(await dataBlobsOnNoScribe(contacts, contacts.scribes, 2), []);
    await assert.rejects(dataBlobsOnNoScribe(contacts, contacts.scribes, 1), { code: 'CHANGE_REFUSED' });
  });

  test('a dead scribe is not removed while the others have too few copies of a data blob', async (context) => {
    const { contacts, on, pathOf, nodes } = await startScribes(context);
    keepOut(pathOf('s0'));
    await on([1, 2]).write(1, [SMALL]);
    await nodes[2]!.stop();
    const staying = { scribes: contacts.scribes.slice(0, 2), quorum: 2 };
    await assert.rejects(awaitReplicated(contacts, contacts.scribes[2]!, staying), { code: 'CHANGE_REFUSED' });
  });

  test('a slow scribe is not removed while it has the only copy of a data blob', async (context) => {
    const { on, startWorker, pathOf, nodes, slowDown } = await startScribes(context, 2);
    keepOut(pathOf('s0'));
    await on([1]).write(1, [SMALL]);
    await slowDown(1);
    const client = await startWorker();
    const remove = () => client.changeMembers({ kind: 'remove', scribeId: 's1' }, { deadlineMillis: 60_000 });
    await assert.rejects(remove(), { code: 'CHANGE_REFUSED', message: /1 data blobs/ });
    rmSync(join(pathOf('s0'), 'blobs', blobFileName(1)), { recursive: true });
    await on([0]).retain({ open: [], index: 1, through: 1, live: [1] });
    await until('the copy', () => nodes[0]!.status().dataBlobs.held === 1 || undefined);
    await remove();
  });

  test('a cluster that is recovered from one scribe has the data blobs of that scribe', async (context) => {
    const { nodes, all, on, shows, start, pathOf, flip } = await startScribes(context);
    await on(all).write(1, [SMALL]);
    await shows({ held: 1 });
    await Promise.all(nodes.map((node) => node.stop()));
    flip(0, 1, 5);
    const plan = await planRecovery([pathOf('s0')], true);
    assert.deepEqual(plan.dataBlobs, { found: 1, lost: 0 });
    const { clusterId } = await recover(plan, pathOf('recovered'), true);
    await start(0, pathOf('recovered/s0'));
    same(await on([0], clusterId).read(1, 0, SMALL.length - 1), SMALL.subarray(0, -1));
    await assert.rejects(on([0], clusterId).read(1, SMALL.length - 1, 1), { code: 'CORRUPT' });
  });
});

/** Starts scribes that hold the data blobs 1 (LARGE) and 2 (SMALL), and a client that has a link to each scribe. */
async function startReader(context: TestContext, count = 3) {
  const scribes = await startScribes(context, count);
  const { all, on, shows } = scribes;
  const store = on(all);
  await store.write(1, [LARGE]);
  await store.write(2, [SMALL]);
  await shows({ held: 2 });
  const client = await scribes.startWorker();
  const readTokenFor = async (ranges: readonly DataBlobRange[], from = store) => (await from.readTokenFor(ranges))!;
  const read = (readToken: Uint8Array) => client.readRanges(readToken, { deadlineMillis: 60_000 });
  // On a busy host, a read may give up before its link is open, so the links are opened here.
  for (const number of all) {
    const readToken = await readTokenFor([ALL_OF_SMALL], on([number]));
    await until('a link', () => read(readToken).catch(() => undefined));
  }
  return { ...scribes, store, client, readTokenFor, read };
}

const ALL_OF_SMALL = { dataBlob: 2, offset: 0, length: SMALL.length };

describe('read tokens', { concurrency: true }, () => {
  test('a client completes more concurrent reads than a link allows, while a scribe stops', async (context) => {
    const { readTokenFor, read, nodes } = await startReader(context);
    const readAt = async (offset: number): Promise<void> => {
      const ranges = [
        { dataBlob: 1, offset, length: 1 + (offset % 900_000) },
        ALL_OF_SMALL,
        { dataBlob: 1, offset: LARGE.length - 1, length: 1 },
        { dataBlob: 2, offset: BLOB_BLOCK_BYTES - 1, length: 2 },
        { dataBlob: 2, offset: BLOB_BLOCK_BYTES, length: BLOB_BLOCK_BYTES },
      ];
      const found = await read(await readTokenFor(ranges));
      for (const [position, { dataBlob, offset, length }] of ranges.entries())
        same(found[position]!, (dataBlob === 1 ? LARGE : SMALL).subarray(offset, offset + length));
    };
    const reads = Array.from({ length: 120 }, (_, number) => readAt(number * 12_289));
    await Promise.all([...reads, reads[20]!.then(() => nodes[0]!.stop())]);
  });

  test('a client reuses the memory of ranges only after their release, which counts once', async (context) => {
    const { readTokenFor, read } = await startReader(context);
    const length = 2 ** 21 + 1;
    const readFrom = async (offset: number) => read(await readTokenFor([{ dataBlob: 1, offset, length }]));
    const first = await readFrom(0);
    const kept = await readFrom(1);
    first.release!();
    const reused = await readFrom(2);
    first.release!();
    await readFrom(3);
    same(kept[0]!, LARGE.subarray(1, 1 + length));
    same(reused[0]!, LARGE.subarray(2, 2 + length));
  });

  test('a read token is valid only for its own ranges and scribes, and not after a restart', async (context) => {
    const { readTokenFor, read, on, nodes, start, contacts } = await startReader(context);
    const range = { dataBlob: 1, offset: 10, length: 10 };
    const { scribes } = READ_TOKEN.decode(await readTokenFor([range], on([0])));
    for (const ranges of [
      [{ ...range, dataBlob: 2 }],
      [{ ...range, offset: 11 }],
      [{ ...range, length: 11 }],
      [range, range],
    ])
      await assert.rejects(read(READ_TOKEN.encode({ ranges, scribes })), {
        code: 'FORBIDDEN',
        outcome: 'not-executed',
      });
    const call = { kind: 'readRanges', ranges: [range], mac: scribes[0]!.mac } as const;
    const askAt = (number: number) =>
      withPeers(contacts, [nodes[number]!.address], undefined, ([scribe]) => scribe!.call(call));
    assert.equal((await askAt(0)).kind, 'blobPiece');
    await assert.rejects(askAt(1), { code: 'FORBIDDEN' });
    await nodes[0]!.stop();
    await start(0);
    await assert.rejects(askAt(0), { code: 'FORBIDDEN' });
  });

  test('a read of invalid ranges is refused, and no scribe counts it as damage', async (context) => {
    const { store, readTokenFor, read, nodes } = await startReader(context);
    for (const ranges of [
      [],
      [{ dataBlob: 1, offset: 0, length: 0 }],
      [{ dataBlob: 1, offset: 1, length: 3 * 2 ** 20 }],
    ])
      await assert.rejects(store.readTokenFor(ranges), { code: 'TOO_LARGE' });
    await assert.rejects(read(await readTokenFor([{ ...ALL_OF_SMALL, offset: BLOB_BLOCK_BYTES }])), {
      code: 'CORRUPT',
    });
    await assert.rejects(read(await readTokenFor([ALL_OF_SMALL, { ...ALL_OF_SMALL, dataBlob: 3 }])), {
      code: 'RANGE_GONE',
    });
    await assert.rejects(read(Buffer.from('no read token')), { code: 'BAD_FRAME' });
    for (const node of nodes) assert.equal(node.status().dataBlobs.damaged + node.status().dataBlobs.repaired, 0);
  });

  test('a read skips a damaged or removed copy, and the scribe repairs the copy', async (context) => {
    const { readTokenFor, read, flip, fileOf, nodes, on, shows } = await startReader(context);
    const ranges = [{ dataBlob: 1, offset: 5, length: 100_000 }];
    const readTokens = await Promise.all([0, 1, 2].map((number) => readTokenFor(ranges, on([number]))));
    flip(0, 1, 3);
    rmSync(fileOf(1, 1));
    const scribes = readTokens.flatMap((readToken) => READ_TOKEN.decode(readToken).scribes);
    const reads = await Promise.allSettled([READ_TOKEN.encode({ ranges, scribes }), ...readTokens].map(read));
    assert.deepEqual(reads[0], { status: 'fulfilled', value: [LARGE.subarray(5, 100_005)] });
    // A removed file stays readable while it is open, and it stays open for a second after the scrubber has read it.
    await until('the removal to be noticed', async () => {
      await read(readTokens[1]!).catch(() => {});
      return nodes[1]!.status().dataBlobs.repaired || undefined;
    });
    await shows({ repaired: 1, damaged: 0 }, [0, 1]);
    for (const readToken of readTokens) same((await read(readToken))[0]!, LARGE.subarray(5, 100_005));
    const replyBytes = () => nodes[0]!.status().dataBlobs.nativeReads!.replyBytes;
    const before = replyBytes();
    await read(readTokens[0]!);
    await until('the addon to serve the repaired copy', () => replyBytes() > before || undefined);
  });

  test('a read token no longer works once its data blob is dropped, though the file was just read', async (context) => {
    const { readTokenFor, read, store, client, shows, on } = await startReader(context);
    const { index } = await client.propose(Buffer.from('a command'), { deadlineMillis: 60_000 });
    const readToken = await readTokenFor([ALL_OF_SMALL], on([0]));
    await read(readToken);
    await store.retain({ index, through: 2, live: [1], open: [] });
    await shows({ held: 1 }, [0]);
    await assert.rejects(read(readToken), { code: 'RANGE_GONE' });
  });

  test('concurrent reads of neighbouring ranges go to one scribe, and long reads to several', async (context) => {
    const { readTokenFor, read, nodes } = await startReader(context);
    const replyBytes = () => nodes.map((node) => node.status().dataBlobs.nativeReads!.replyBytes);
    const scribesAskedFor = async (length: number): Promise<number> => {
      const ranges = [0, 1, 2, 3].map((number) => ({ dataBlob: 1, offset: number * length, length }));
      const readTokens = await Promise.all(ranges.map((range) => readTokenFor([range])));
      const before = replyBytes();
      await Promise.all(readTokens.map(read));
      return await until('the replies to be counted', () => {
        const sent = replyBytes().map((bytes, number) => bytes - before[number]!);
        return sent[0]! + sent[1]! + sent[2]! >= 4 * length
          ? sent.filter((bytes) => bytes >= length).length
          : undefined;
      });
    };
    // A client avoids a scribe that has been slow, so a busy host may need several attempts.
    await until('one scribe', async () => (await scribesAskedFor(16 * BLOB_BLOCK_BYTES)) === 1 || undefined);
    await until('several scribes', async () => (await scribesAskedFor(128 * BLOB_BLOCK_BYTES)) > 1 || undefined);
  });

  test('a reply leaks no bytes of an earlier reply, and its checksums detect any change', async (context) => {
    const { readTokenFor, read, contacts, on } = await startReader(context, 1);
    const ranges = [ALL_OF_SMALL];
    await read(await readTokenFor([{ ...ALL_OF_SMALL, dataBlob: 1 }], on([0])));
    const { address, mac } = READ_TOKEN.decode(await readTokenFor(ranges, on([0]))).scribes[0]!;
    const { piece } = await withPeers(contacts, [address], undefined, ([scribe]) =>
      ask(scribe!, { kind: 'readRanges', ranges, mac }, 'blobPiece'),
    );
    const { data, sums } = pieceIn(piece, 6);
    same(data, Buffer.concat([SMALL], 6 * BLOB_BLOCK_BYTES));
    for (const part of [data, data.subarray(SMALL.length - 1), sums]) {
      part[0]! ^= 1;
      assert.throws(() => checked({ data, sums }, 'it'), { code: 'CORRUPT' });
      part[0]! ^= 1;
    }
    assert.throws(() => pieceIn(piece, 5), { code: 'CORRUPT' });
  });

  test('a client that reaches no scribe waits for a link only once', async (context) => {
    const silent = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1');
    await once(silent, 'listening');
    context.after(() => void silent.close());
    const address = `127.0.0.1:${(silent.address() as AddressInfo).port}`;
    const reader = new TokenReader({ clusterId: 'c1'.repeat(16) });
    context.after(() => reader.close());
    const read = () =>
      reader.read({ ranges: [ALL_OF_SMALL], scribes: [{ address, mac: new Uint8Array(32) }] }, () => true);
    await assert.rejects(read(), { code: 'UNREACHABLE' });
    await assert.rejects(Promise.race([read(), new Promise(setImmediate)]), { code: 'UNREACHABLE' });
  });

  test('a read that misses its deadline closes its link, so that a late answer uses no bandwidth', async (context) => {
    const { readTokenFor, on, read, client } = await startReader(context, 1);
    const { ranges, scribes } = READ_TOKEN.decode(await readTokenFor([ALL_OF_SMALL], on([0])));
    const toScribe = connect(Number(scribes[0]!.address.split(':')[1]), '127.0.0.1').on('error', () => {});
    const proxy = createServer().listen(0, '127.0.0.1');
    context.after(() => void [proxy.close(), toScribe.destroy()]);
    proxy.once('connection', (socket) =>
      socket
        .on('error', () => {})
        .pipe(toScribe)
        .pipe(socket),
    );
    await once(proxy, 'listening');
    const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const readToken = READ_TOKEN.encode({ ranges, scribes: [{ ...scribes[0]!, address }] });
    await until('a link', () => read(readToken).catch(() => undefined));
    toScribe.unpipe();
    await assert.rejects(client.readRanges(readToken, { deadlineMillis: 50 }), { code: 'DEADLINE_BEFORE_SEND' });
    // The client falls back to the worker, which refuses because it dials only its own scribes.
    await assert.rejects(read(readToken), { code: 'FORBIDDEN' });
  });

  test('a signing key is accepted for 30 to 60 s after it was handed out', () => {
    let now = 0;
    const keys = new ReadTokenKeys({ now: () => now });
    const signAt = (millis: number): Uint8Array => {
      now = millis;
      return macOf(keys.current(), RANGES.encode([ALL_OF_SMALL]));
    };
    const first = signAt(0);
    const late = signAt(29_999);
    const second = signAt(30_000);
    signAt(59_999);
    for (const mac of [first, late, second]) keys.check([ALL_OF_SMALL], mac);
    now = 60_000;
    assert.throws(() => keys.check([ALL_OF_SMALL], first), { code: 'FORBIDDEN' });
    keys.check([ALL_OF_SMALL], second);
    now = 90_000;
    assert.throws(() => keys.check([ALL_OF_SMALL], second), { code: 'FORBIDDEN' });
  });
});

describe('data blobs that the log speaks of', { concurrency: true }, () => {
  test('raise an alarm until a retry succeeds in keeping their out-of-line values', async (context) => {
    const { contacts, nodes, startWorker, pathOf } = await startScribes(context, 1);
    const outOfLineValues = { dataBlobBytes: 2 ** 20, dataBlobMillis: 60_000 };
    const client = await startWorker(() => ({ outOfLineValues, liveDataBlobs: async () => NO_CATALOG }));
    await client.ready({ deadlineMillis: 60_000 });
    await client.propose(Buffer.from('x'), { outOfLineValue: SMALL });
    const alarm = () => nodes[0]!.status().alarms?.find(({ code }) => code === 'failing-compaction');
    const obstacle = pathOf('s0/blobs/0000000000000001.index');
    mkdirSync(obstacle, { recursive: true });
    await assert.rejects(takeSnapshot(contacts), /keep the out-of-line values/);
    assert.match(await until('the error', () => alarm()?.detail), /is a directory/);
    rmSync(obstacle, { recursive: true });
    await until('its end', () => alarm() === undefined || undefined);
    assert.ok(readFileSync(obstacle).length > 0);
  });
});
