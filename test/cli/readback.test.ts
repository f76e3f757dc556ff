/**
 * Tests the verification that `bench` uses: it reads the scribes' logs and counts the acknowledged entries
 * that a quorum holds. The tests share a real cluster, whose scribes they kill one by one.
 */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import type { Quorums } from '../../src/core/types.ts';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { readScribeLog } from '../../src/net/rpc/log-reader.ts';
import { awaitLeader } from '../../src/net/rpc/status-queries.ts';
import { Client } from '../../src/node/client/client.ts';
import { compareLogs } from '../../src/ops/operator/control/compare-logs.ts';
import { readClusterFile } from '../../src/ops/operator/files/cluster-file.ts';
import { type LocalCluster, startLocalCluster } from '../../src/tools/cluster/local-cluster.ts';
import { Acknowledgements } from '../../src/tools/load/readback.ts';
import { keyValueWorkload } from '../../src/tools/load/workload.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { operate, runHere } from './in-process.ts';

const ENTRIES = 200;

describe('reading the log back', { timeout: 120_000 }, () => {
  const folder = temporaryDirectory();
  const command = keyValueWorkload(32);
  let cluster: LocalCluster;
  /** The log index of each command, by the command's sequence number. */
  const indexes: number[] = [];

  /** Returns how many of the given entries the verification finds. */
  const found = async (
    acknowledged: readonly (readonly [index: number, sequence: number])[],
    quorums?: Quorums,
  ): Promise<number> => {
    const acknowledgements = new Acknowledgements();
    for (const [index, sequence] of acknowledged) acknowledgements.add(index, sequence, 1);
    assert.equal(acknowledgements.count, acknowledged.length);
    const file = await readClusterFile(cluster.clusterFile);
    return (await acknowledgements.readBack(quorums === undefined ? file : { ...file, quorums }, command)).found;
  };

  before(async () => {
    cluster = await startLocalCluster({
      directory: join(folder, 'data'),
      basePort: await reservePortBlock(),
      scribes: 3,
      workers: 1,
    });
    const workers = cluster.workers.map(({ address }) => address);
    await awaitLeader(workers);
    const client = await Client.connect({ workers });
    for (let sequence = 0; sequence < ENTRIES; sequence += 1)
      indexes.push((await client.propose(command(sequence))).index);
    await client.close();
  });
  after(() => cluster.stop());

  test('the verification finds every acknowledged entry', async () => {
    assert.equal(await found(indexes.map((index, sequence) => [index, sequence])), ENTRIES);
  });

  test('the verification does not find an entry that was never written', async () => {
    const last = indexes.at(-1)!;
    assert.equal(await found([[last + 1_000, ENTRIES]]), 0, 'beyond the log');
  });

  test('the verification does not find an entry that is at another index than acknowledged', async () => {
    assert.equal(
      await found([
        [indexes[5]!, 6],
        [indexes[6]!, 5],
      ]),
      0,
      'exchanged',
    );
    assert.equal(
      await found([
        [indexes[5]!, 5],
        [indexes[5]!, 6],
      ]),
      0,
      'two entries were acknowledged with one index',
    );
  });

  test('a scribe serves its log as batches without gaps', async () => {
    const { address } = cluster.scribes[0]!;
    let next = 1;
    for await (const batch of readScribeLog({ clusterId: cluster.clusterId, address })) {
      assert.equal(batch.firstIndex, next);
      next += batch.count;
    }
    assert.ok(next > indexes.at(-1)!);
  });

  test('the logs compare as sound as long as a commit quorum of scribes answers', async () => {
    const file = await readClusterFile(cluster.clusterFile);
    const whole = await compareLogs(cluster, file);
    assert.equal(whole.sound, true);
    assert.ok(whole.commitIndex >= indexes.at(-1)!);
    cluster.process('c').kill('SIGKILL');
    await cluster.process('c').exited;
    const without = await compareLogs(cluster, file);
    assert.equal(without.sound, true);
    const byAll = await compareLogs(cluster, { ...file, quorums: { commit: 3, vote: 3 } });
    assert.equal(byAll.sound, false, 'a commit quorum of 3 needs the killed scribe');
    assert.deepEqual(
      without.scribes.map(({ state }) => state),
      ['equal', 'equal', 'unreachable'],
    );
    const all = indexes.map((index, sequence) => [index, sequence] as const);
    assert.equal(await found(all), ENTRIES, 'a majority holds it all');
    assert.equal(await found(all, { commit: 3, vote: 3 }), 0, 'a majority is too few for a commit quorum of 3');
  });

  test('entries that a snapshot has replaced are counted separately', async () => {
    const taken = await operate(cluster, 'snapshot', 'take', '--compact');
    const acknowledgements = new Acknowledgements();
    for (const [sequence, index] of indexes.entries()) acknowledgements.add(index, sequence, 1);
    const file = await readClusterFile(cluster.clusterFile);
    const { found, inSnapshot } = await acknowledgements.readBack(file, command);
    assert.equal(found + inSnapshot, ENTRIES);
    assert.ok(inSnapshot > 0, taken);
    assert.match(await operate(cluster, 'verify'), /sound \(entries 1 to \d+ were dropped/);
  });

  test('the verification fails when only one scribe of three answers', async () => {
    cluster.process('b').kill('SIGKILL');
    await cluster.process('b').exited;
    assert.equal(await found(indexes.map((index, sequence) => [index, sequence])), 0);
    const { code, stdout } = await runHere('verify', '--cluster', cluster.clusterFile);
    assert.equal(code, 5);
    assert.match(stdout, /NOT sound/);
  });

  test('verify exits with 4 when no scribe answers', async () => {
    cluster.process('a').kill('SIGKILL');
    await cluster.process('a').exited;
    const nobody = await runHere('verify', '--cluster', cluster.clusterFile);
    assert.equal(nobody.code, 4, 'nothing was compared, so nothing was found wrong');
    assert.match(
      nobody.stderr,
      /^scriptorium: UNREACHABLE: no scribe answers at .*nothing was compared \(see \S+\)\n$/,
    );
  });
});
