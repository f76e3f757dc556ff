/** Snapshots over a real link to a scribe: what a worker stores there, another one reads back. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { selectTransport } from '../../src/links/transport/select.ts';
import { createCluster, formatScribe } from '../../src/operator/files/cluster-file.ts';
import { Connection } from '../../src/rpc/connection.ts';
import { describeSnapshot, readSnapshot, SnapshotUpload } from '../../src/rpc/snapshots.ts';
import { askStatus } from '../../src/rpc/status-queries.ts';
import { ScribeNode } from '../../src/scribe/node.ts';
import { freePorts } from '../../src/tools/cluster/ports.ts';
import { scratchDirectory } from '../../src/tools/cluster/scratch.ts';
import { SNAPSHOT_BLOCK_BYTES, type Snapshot } from '../../src/wire/snapshot.ts';
import { SEGMENT_BYTES } from '../storage/temporary.ts';
import { SNAPSHOT } from '../wire/samples.ts';

const HOST = '127.0.0.1';
/** More blocks than are on their way at once. */
const BLOCKS = Array.from({ length: 20 }, (_, number) => Buffer.alloc(SNAPSHOT_BLOCK_BYTES - number, number));
const WRITTEN: Snapshot = {
  ...SNAPSHOT,
  blocks: BLOCKS.length,
  bytes: Buffer.concat(BLOCKS).length,
  digest: createHash('sha256').update(Buffer.concat(BLOCKS)).digest('hex'),
};

async function startScribe(context: TestContext) {
  const scratch = scratchDirectory();
  const [port] = (await freePorts(1)) as [number];
  const address = `${HOST}:${port}`;
  const cluster = createCluster([{ scribeId: 'a', address }]);
  const directory = join(scratch.path, 'a');
  await formatScribe(cluster, 'a', directory, { allowBuffered: true, segmentBytes: SEGMENT_BYTES });
  const scribe = await ScribeNode.start({ directory, host: HOST, port, allowBuffered: true });
  const identity = { role: 'client', id: 'test', key: 'ab'.repeat(16), address: null } as const;
  const transport = await selectTransport('ws');
  const { clusterId } = cluster;
  const connection = await Connection.open({ transport, address, clusterId, identity }, new AbortController().signal);
  context.after(async () => {
    connection.close();
    await scribe.stop();
    scratch.remove();
  });
  return { connection, statusNow: () => askStatus(address, { clusterId }) };
}

async function store(connection: Connection, snapshot: Snapshot): Promise<void> {
  const upload = new SnapshotUpload(connection);
  for (const block of BLOCKS) await upload.block(block);
  await upload.complete(snapshot);
}

async function readAll(connection: Connection, snapshot: Snapshot): Promise<Buffer> {
  const blocks: Uint8Array[] = [];
  for await (const block of readSnapshot(connection, snapshot)) blocks.push(block);
  return Buffer.concat(blocks);
}

test('a snapshot is stored on a scribe and read back, and the status shows it', async (context) => {
  const { connection, statusNow } = await startScribe(context);
  assert.equal(await describeSnapshot(connection), null);
  await store(connection, WRITTEN);
  const described = await describeSnapshot(connection);
  assert.deepEqual(described, WRITTEN);
  assert.ok((await readAll(connection, WRITTEN)).equals(Buffer.concat(BLOCKS)));
  const status = await statusNow();
  assert.ok('snapshot' in status);
  assert.deepEqual(status.snapshot, { ...WRITTEN.id, machine: WRITTEN.machine, bytes: WRITTEN.bytes });
});

test('what a scribe refuses, and what is not as described, ends with the reason', async (context) => {
  const { connection } = await startScribe(context);
  await store(connection, WRITTEN);
  await assert.rejects(store(connection, WRITTEN), { code: 'SNAPSHOT_REFUSED', outcome: 'not-executed' });
  const digest = 'ab'.repeat(32);
  await assert.rejects(store(connection, { ...WRITTEN, digest }), { code: /SNAPSHOT/ });
  await assert.rejects(readAll(connection, { ...WRITTEN, digest }), { code: 'BAD_SNAPSHOT' });
  await assert.rejects(readAll(connection, { ...WRITTEN, id: { index: 45, term: 7 } }), { code: 'RANGE_GONE' });
  const replaced = new SnapshotUpload(connection);
  await replaced.block(BLOCKS[0]!);
  await new SnapshotUpload(connection).block(BLOCKS[0]!);
  await assert.rejects(replaced.complete(WRITTEN), { code: 'SNAPSHOT_REFUSED' });
});
