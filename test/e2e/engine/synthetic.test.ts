/** A benchmark may load a cluster that runs Redis. The servers see nothing of it, and their clients are still served. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from '../../../src/node/client/client.ts';
import { runCommand } from '../../../src/tools/cluster/command.ts';
import { withCluster } from '../../harness/cluster.ts';
import { NEEDS_REDIS, portOf, roles, sameState, withEngine } from './servers.ts';

const WRITES = 20;

test('synthetic load that takes every place for a batch holds up no write for good', NEEDS_REDIS, async (context) => {
  const workerFlags = [
    '--max-batches-in-flight',
    '1',
    '--max-batch-bytes',
    '4096',
    '--election-timeout-millis',
    '3000',
  ];
  await withCluster(withEngine({ scribes: 1, workerFlags }), async (cluster) => {
    const { leader } = await roles(cluster);
    const client = await Client.connect({ workers: [leader.address], responseTimeoutMillis: 60_000 });
    context.after(() => client.close());
    const fill = (): Promise<unknown> =>
      client.proposeSyntheticBatch([Buffer.alloc(4096)], { deadlineMillis: 600_000 });
    await fill();
    let isOver = false;
    const loads = Array.from({ length: 8 }, async () => {
      while (!isOver) await fill();
    });
    const { stdout } = await runCommand('redis-cli', '-p', portOf(leader.redis), '-r', `${WRITES}`, 'incr', 'sales');
    isOver = true;
    await Promise.all(loads);
    assert.equal(stdout.trim().split('\n').at(-1), `${WRITES}`);
    await sameState(cluster);
  });
});
