/** Workers whose state machines come to different states, as real processes. */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { Client } from '../../src/node/client/client.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { withCluster } from '../harness/cluster.ts';

const machine = join(import.meta.dirname, '../node/machine/machines/keeper.js');

test('M14: `status` and the log of the leader say that states differ, after which entry and on which workers', () =>
  withCluster({ scribes: 1, workers: 2, machine }, async (cluster) => {
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
    const { index } = await client.propose(Buffer.from('drift'));
    const leader = await cluster.leader();
    const [follower] = cluster.workers.filter(({ id }) => id !== leader.id);
    const logged = new RegExp(`"worker":"${follower?.id}".*"index":(\\d+).*workers have different states`);
    const found = await until('the leader to notice', async () => {
      await client.propose(Buffer.from('text'));
      return logged.exec(cluster.process(leader.id).output)?.[1];
    });
    assert.ok(Number(found) > index);
    const { code, stderr } = await scriptorium('status', '--cluster', cluster.clusterFile);
    assert.equal(code, 5, stderr);
    assert.match(stderr, /after entry \d+, workers have different states: one on w\d, one on w\d/);
  }));
