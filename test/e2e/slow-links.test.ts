/** Workers that reach the scribes over a link that is slow, or long, but sound: nobody is taken for dead on it. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeCommand } from '../../src/apps/kv/format.ts';
import { Client } from '../../src/node/client/client.ts';
import { withCluster } from '../harness/cluster.ts';

const MEBIBYTE = 1024 * 1024;

test('N19 P07: the heartbeats of a leader are not missed behind its large appends', () =>
  withCluster({ workers: 2, relayed: true, speed: { bytesPerSecond: MEBIBYTE } }, async (cluster) => {
    const leader = await cluster.leader();
    await using client = await Client.connect({ workers: [leader.address] });
    const value = Buffer.alloc(MEBIBYTE - 1024);
    const write = (key: number): Promise<unknown> =>
      client.propose(encodeCommand([Buffer.from('SET'), Buffer.from(`${key}`), value]), { deadlineMillis: 120_000 });
    const { term } = (await cluster.workerStatus(leader.id))!;
    await Promise.all([0, 1, 2, 3, 4, 5].map(write));
    const after = (await cluster.workerStatus(leader.id))!;
    assert.deepEqual([after.role, after.term], ['leader', term]);

    // Workers that begin anew read all of it from the scribes, over the same links.
    for (const { id } of cluster.workers) await cluster.process(id).killHard();
    for (const { id } of cluster.workers) await cluster.startWorker(id);
    await write(0);
  }));
