/**
 * Tests that a scribe's addon serves reads of data blobs exactly as its event loop would, and leaves every refusal and
 * all damage to the event loop. native/test/read_server_test.cc tests the limits on memory and the sharing of reads.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import type { NativeReadStats } from '../../../src/base/addon/values.ts';
import type { DataBlobRange } from '../../../src/core/types.ts';
import { NAMED_LOGS } from '../../../src/logs.ts';
import { openDataBlobStore } from '../../../src/net/rpc/data-blobs.ts';
import { ask } from '../../../src/net/rpc/peers.ts';
import { connectTo } from '../../../src/net/rpc/status-queries.ts';
import { LOOPBACK_ONLY, openSecurity } from '../../../src/net/security.ts';
import { openSharedPort } from '../../../src/net/shared-port.ts';
import type { CertifiedRole } from '../../../src/net/tls/certified-name.ts';
import { NativeReads } from '../../../src/node/scribe/blobs/native-reads.ts';
import { MAX_DEPTH_BYTES, MIN_DEPTH_BYTES, ReadDepth } from '../../../src/node/scribe/blobs/read-depth.ts';
import type { ScribeNode } from '../../../src/node/scribe/node.ts';
import { blobFileName } from '../../../src/storage/blobs/blob-files.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { BLOB_BLOCK_BYTES, MAX_PIECE_BLOCKS } from '../../../src/wire/blob.ts';
import { READ_TOKEN } from '../../../src/wire/read-token.ts';
import { createRig, startRig } from '../../harness/cluster.ts';
import { certified, newAuthority } from '../../net/tls/certified.ts';

const CONTENT = randomBytes(1100 * BLOB_BLOCK_BYTES);
const LARGEST = { dataBlob: 1, offset: 300 * BLOB_BLOCK_BYTES, length: MAX_PIECE_BLOCKS * BLOB_BLOCK_BYTES };
const SMALL = { dataBlob: 1, offset: BLOB_BLOCK_BYTES - 1, length: 2 };

const statsOf = (scribe: ScribeNode): NativeReadStats => scribe.status().dataBlobs.nativeReads!;
const counted = (scribe: ScribeNode, field: keyof NativeReadStats, count: number) =>
  until(`${count} ${field}`, () => statsOf(scribe)[field] === count || undefined);

/** Starts one scribe that holds CONTENT as data blob 1. */
async function startScribe(context: TestContext, { hasTls = false, sharesPort = false, isNative = true } = {}) {
  const rig = await createRig(context);
  const { clusterId } = rig.file;
  const authority = hasTls ? await newAuthority() : null;
  const securityOf = async (role: CertifiedRole, id: string) => {
    if (authority === null) return LOOPBACK_ONLY;
    const { security, release } = await openSecurity(await certified(authority, { clusterId, role, id }));
    context.after(release);
    return security;
  };
  await rig.format();
  const shared = sharesPort ? await openSharedPort({ host: '127.0.0.1', port: await rig.portOf('s0') }) : null;
  context.after(() => shared?.close());
  const scribe = await rig.startScribe(0, {
    transport: isNative ? 'auto' : 'ws',
    ...(authority && { tls: await certified(authority, { clusterId, role: 'scribe', id: 's0' }) }),
    ...(shared && { share: shared.scribe }),
  });
  const members = { scribes: [scribe.address], quorum: 1 };
  const store = openDataBlobStore({ clusterId, security: await securityOf('worker', 'w') }, () => members);
  context.after(() => store.close());
  await store.write(1, [CONTENT]);
  const connect = async (role: CertifiedRole, id: string, readsDataBlobs = true) => {
    const access = { clusterId, security: await securityOf(role, id), readsDataBlobs };
    const connection = await connectTo(scribe.address, access, { responseTimeoutMillis: 60_000 });
    context.after(() => connection.close());
    return connection;
  };
  const callFor = async (...ranges: DataBlobRange[]) => {
    const { scribes } = READ_TOKEN.decode(
      await until('a key', async () => (await store.readTokenFor(ranges)) ?? undefined),
    );
    return { kind: 'readRanges', ranges, mac: scribes[0]!.mac } as const;
  };
  return { rig, scribe, connect, callFor };
}

describe('reads that the addon serves', () => {
  for (const [how, options] of Object.entries({
    'without TLS': {},
    'with TLS': { hasTls: true },
    'on a shared port': { sharesPort: true },
    'with TLS on a shared port': { hasTls: true, sharesPort: true },
  }))
    test(`have the same replies as those of the event loop, between other answers, ${how}`, async (context) => {
      const { scribe, connect, callFor } = await startScribe(context, options);
      const native = await connect('client', 'app');
      const plain = await connect('client', 'app', false);
      for (const call of [await callFor(LARGEST), await callFor(SMALL, { ...SMALL, offset: CONTENT.length - 2 })]) {
        const expected = await ask(plain, call, 'blobPiece');
        const read = async (): Promise<void> => {
          const { piece } = await ask(native, call, 'blobPiece');
          assert.equal(Buffer.compare(piece, expected.piece), 0);
        };
        const askStatus = () => ask(native, { kind: 'status' }, 'statusReply');
        await Promise.all([read(), askStatus(), read().then(askStatus), read(), read()]);
      }
      await counted(scribe, 'replies', 8);
      assert.equal(statsOf(scribe).passedRequests, 0);
    });

  test('are answered while the event loop is blocked', async (context) => {
    const { scribe, connect, callFor } = await startScribe(context);
    const call = await callFor(SMALL);
    const connection = await connect('client', 'app');
    await new Promise(setImmediate); // The first frame of a tick is sent at once.
    const answer = connection.call(call);
    const sleeper = new Int32Array(new SharedArrayBuffer(4));
    for (let left = 12_000; left > 0 && statsOf(scribe).replies === 0; left--) Atomics.wait(sleeper, 0, 0, 5);
    assert.equal(statsOf(scribe).replies, 1);
    assert.equal((await answer).kind, 'blobPiece');
  });

  test('need the same certificate and read token as any other read', async (context) => {
    const { scribe, connect, callFor } = await startScribe(context, { hasTls: true });
    const withToken = await callFor(SMALL);
    const withoutToken = { kind: 'readBlob', id: 1, block: 0, blocks: 1 } as const;
    const client = await connect('client', 'app');
    for (const call of [
      withoutToken,
      { ...withToken, mac: new Uint8Array(32) },
      { ...withToken, ranges: [{ ...SMALL, length: 3 }] },
      { ...withToken, ranges: [SMALL, SMALL] },
    ])
      await assert.rejects(client.call(call), { code: 'FORBIDDEN' });
    await assert.rejects((await connect('scribe', 's0')).call(withToken), { code: 'FORBIDDEN' });
    // The event loop answers a scribe, whose right depends on its membership at the time of each request.
    await (await connect('scribe', 's0')).call(withoutToken);
    assert.equal(statsOf(scribe).diskReads, 0);
    await client.call(withToken);
    await (await connect('worker', 'w')).call(withoutToken);
    await counted(scribe, 'replies', 2);
  });

  test('leave a damaged block to the event loop, which reports it', async (context) => {
    const { rig, scribe, connect, callFor } = await startScribe(context);
    const path = join(rig.pathOf('s0'), 'blobs', blobFileName(1));
    const bytes = readFileSync(path);
    bytes[BLOB_BLOCK_BYTES]! ^= 1;
    writeFileSync(path, bytes, { flag: 'r+' }); // The scrubber must never find the file truncated.
    const connection = await connect('client', 'app');
    await assert.rejects(connection.call(await callFor(SMALL)), { code: 'CORRUPT' });
    assert.equal(scribe.status().dataBlobs.damaged, 1);
    await connection.call(await callFor(LARGEST));
    await counted(scribe, 'replies', 1);
    assert.equal(statsOf(scribe).passedRequests, 1);
  });

  test('cover out-of-line values in the segments of the journal, from before and after a restart', async (context) => {
    const rig = await startRig(context);
    const worker = await rig.startWorker('w', { machine: NAMED_LOGS, electionTimeoutMillis: 2000 });
    const log = new NamedLogs(worker, { deadlineMillis: 120_000 }).log('a');
    const records = Array.from({ length: 6 }, (_, at) => CONTENT.subarray(at, at + 300_000));
    for (const record of records.slice(0, 3)) await log.append(record);
    await rig.scribes[0]!.stop();
    const scribe = await rig.startScribe(0);
    for (const record of records.slice(3)) await log.append(record);
    await until('a whole read by the addon', async () => {
      const before = statsOf(scribe).replyBytes;
      let count = 0;
      for await (const { bytes } of log.read()) assert.ok(records[count++]!.equals(bytes));
      assert.equal(count, records.length);
      // The addon counts a reply just after it has sent the reply, so this may take another attempt.
      return statsOf(scribe).replyBytes - before >= 6 * 300_000 || undefined;
    });
  });

  test('are served by the event loop on a scribe without native links', async (context) => {
    const { scribe, connect, callFor } = await startScribe(context, { hasTls: true, isNative: false });
    assert.equal((await (await connect('client', 'app')).call(await callFor(SMALL))).kind, 'blobPiece');
    assert.equal(statsOf(scribe), undefined);
  });
});

test('reads get a shallow queue on the disk beside small writes, and a deep one otherwise', () => {
  let now = 0;
  let loggedBytes = 0;
  let depthBytes = 0;
  const depth = new ReadDepth({ now: () => now }, (bytes) => (depthBytes = bytes));
  depth.observe(loggedBytes);
  for (const [bytesPerSecond, expected] of [
    [0, MAX_DEPTH_BYTES],
    [1000, MIN_DEPTH_BYTES],
    [50e6, 1e6],
    [500e6, MAX_DEPTH_BYTES],
    [1000, MIN_DEPTH_BYTES],
    [0, MAX_DEPTH_BYTES],
  ] as const) {
    now += 1000;
    loggedBytes += bytesPerSecond;
    depth.observe(loggedBytes);
    assert.equal(depthBytes, expected, `${bytesPerSecond} bytes a second`);
  }
});

// This test runs alone, because it replaces the count of all read servers. The native test makes a server abort links.
test('a scribe raises an alarm when its read server has aborted links', async (context) => {
  const { scribe } = await startScribe(context);
  const alarm = () => scribe.status().alarms?.find(({ code }) => code === 'stalled-readers');
  assert.equal(alarm(), undefined);
  const stats = { ...statsOf(scribe), abortedLinks: 3 };
  context.mock.getter(NativeReads.prototype, 'stats', () => stats);
  assert.match((await until('the alarm', alarm)).message, /3 since its start/);
});
