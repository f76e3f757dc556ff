/** Follows a typed machine's snapshots in chunks from the command line, through a real S3 server, to restores. */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { machineClient } from '../../../src/machine.ts';
import { Client } from '../../../src/node/client/client.ts';
import { FOLDERS, parseChunkKey } from '../../../src/ops/archive/format/names.ts';
import { archiveStats } from '../../../src/ops/archive/service/status.ts';
import { openStore } from '../../../src/ops/archive/store/open.ts';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { succeedHere } from '../../cli/in-process.ts';
import { BUCKET, noS3Server, startS3Server, useEndpoint } from '../../harness/s3-server.ts';
import type shelf from './shelf-machine.ts';
import { hashOf, textOf } from './shelf-machine.ts';

const machine = join(import.meta.dirname, 'shelf-machine.js');
const ARCHIVE = `s3://${BUCKET}/shelf`;
const LONG = { deadlineMillis: 120_000 };
const MEBIBYTE = 1024 * 1024;
/** How many texts each round writes: 10 MiB at first, and then enough for one new chunk. */
const ROUNDS = [2560, 400, 20, 1];

/** Returns the hash of the state after the rounds from 0 to `last`. */
const hashAfter = (last: number): string =>
  hashOf(
    Array.from({ length: ROUNDS[0]! }, (_, number) =>
      textOf(
        number,
        ROUNDS.findLastIndex((count, round) => round <= last && number < count),
      ),
    ),
  );

const connect = ({ workers }: Cluster): Promise<Client> =>
  Client.connect({ workers: workers.map(({ address }) => address) });

/** Returns the chunks in the archive, each with the index of the snapshot that has uploaded it. */
async function archivedChunks(clusterId: string) {
  const store = openStore(ARCHIVE);
  const chunks: { index: number; digest: string; bytes: number }[] = [];
  try {
    for await (const { key, bytes } of store.list(`${clusterId}/${FOLDERS.parts}`)) {
      const chunk = parseChunkKey(key.slice(clusterId.length + 1));
      if (chunk !== null) chunks.push({ ...chunk, bytes });
    }
  } finally {
    store.close();
  }
  return chunks;
}

/** Runs all rounds, with snapshots after the rounds 0 and 2, and resolves when the archive has everything. */
async function writeHistory(cluster: Cluster) {
  await using client = await connect(cluster);
  const leader = () => cluster.workerStatus(cluster.workers[0]!.id);
  const archived = (field: 'index' | 'snapshotIndex', index: number) =>
    until(
      `the archive's ${field} to reach ${index}`,
      async () => (archiveStats(await leader())?.progress?.[field] ?? 0) >= index || undefined,
      LONG.deadlineMillis,
    );
  const write = async (round: number): Promise<number> => {
    await machineClient<typeof shelf>(client).commands.write({ count: ROUNDS[round]!, round }, LONG);
    return (await leader())!.commitIndex;
  };
  const takeSnapshot = async () => {
    const stdout = await succeedHere('snapshot', 'take', '--json', '--cluster', cluster.clusterFile);
    const taken = JSON.parse(stdout) as { index: number; bytes: number; writtenBytes: number };
    await archived('snapshotIndex', taken.index);
    return taken;
  };
  await archived('index', 1);
  await write(0);
  const first = await takeSnapshot();
  const between = await write(1);
  await write(2);
  const second = await takeSnapshot();
  await archived('index', await write(3));
  return { first, between, second, clusterId: (await leader())!.clusterId };
}

async function restoredHash(...flags: readonly string[]): Promise<string> {
  const cluster = await Cluster.start({ scribes: 1, workers: 1, machine, restore: ['--from', ARCHIVE, ...flags] });
  return await cluster.endAfter(async () => {
    await using client = await connect(cluster);
    return await machineClient<typeof shelf>(client).queries.hash(undefined, LONG);
  });
}

test('two snapshots in chunks, with an archive in S3', { skip: noS3Server('minio') }, async (context) => {
  await using server = await startS3Server('minio');
  useEndpoint(server.endpoint);
  const cluster = await Cluster.start({ scribes: 1, workers: 1, machine, workerFlags: ['--archive', ARCHIVE] });
  const { first, between, second, clusterId } = await cluster.endAfter(() => writeHistory(cluster));

  await context.test('`snapshot take` shows that the second snapshot has written only the changes', () => {
    assert.ok(first.writtenBytes > 10 * MEBIBYTE && second.bytes > 10 * MEBIBYTE, JSON.stringify([first, second]));
    assert.ok(second.writtenBytes > MEBIBYTE && second.writtenBytes < 3 * MEBIBYTE, JSON.stringify(second));
  });

  await context.test('the archive gets only the new chunk of the second snapshot', async () => {
    const chunks = await archivedChunks(clusterId);
    assert.deepEqual(
      chunks.map(({ index }) => index),
      [first.index, first.index, first.index, second.index],
    );
    assert.equal(new Set(chunks.map(({ digest }) => digest)).size, chunks.length);
  });

  await context.test('a restore to an entry between the snapshots has the state of that entry', async () => {
    assert.equal(await restoredHash('--until', String(between)), hashAfter(1));
  });

  await context.test('a restore to the end has the last state', async () => {
    assert.equal(await restoredHash(), hashAfter(3));
  });
});
