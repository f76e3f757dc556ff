/** Tests that a cluster with the Redis engine can be archived and restored. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { archiveStats } from '../../../../src/ops/archive/service/status.ts';
import { committedCommands } from '../../../../src/ops/operator/control/committed-commands.ts';
import { Cluster } from '../../../../src/tools/cluster/cluster.ts';
import { runCommand } from '../../../../src/tools/cluster/command.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { succeedHere } from '../../../../test/cli/in-process.ts';
import { takeSnapshotOf } from '../../../../test/e2e/operations.ts';
import { archiveOf, restoring, SMALL } from '../../../../test/e2e/restoring.ts';
import { withCluster } from '../../../../test/harness/cluster.ts';
import { RedisClient } from '../../../../test/harness/redis-client.ts';
import { temporaryDirectory } from '../../../../test/harness/temporary.ts';
import { listingOf } from '../../../../test/ops/archive/listing.ts';
import { KIND } from '../../src/replication/entries.ts';
import { NEEDS_REDIS, portOf, roles, withEngine } from './servers.ts';

test('a Redis engine is archived when the archive is set after its workers have started', NEEDS_REDIS, async () => {
  const path = temporaryDirectory();
  await withCluster(withEngine({ scribes: 1 }), async (cluster) => {
    const { leader } = await roles(cluster);
    const write = () => runCommand('redis-cli', '-p', portOf(leader.redis), '-r', '20', 'incr', 'sales');
    await write();
    await succeedHere('archive', 'set', path, '--cluster', cluster.clusterFile);
    await takeSnapshotOf(cluster);
    await write();
    const { commitIndex } = (await cluster.workerStatus(leader.id))!;
    await until('all is archived', async () => {
      const { index, snapshotIndex } = archiveStats(await cluster.workerStatus(leader.id))?.progress ?? {};
      return ((index ?? 0) >= commitIndex && snapshotIndex) || undefined;
    });
    const { spans } = JSON.parse(await succeedHere('archive', 'verify', path, '--json'));
    assert.deepEqual([spans.length, spans[0].first.index, spans[0].last.index >= commitIndex], [1, 1, true]);
  });
});

test(
  'a restore of the Redis engine keeps all or nothing of a transaction that spans entries',
  NEEDS_REDIS,
  async () => {
    const options = withEngine(SMALL);
    const large = 'x'.repeat(1536 * 1024);
    let index = 0;
    const url = await archiveOf(options, async (cluster, archive) => {
      const redis = await RedisClient.connect(cluster.workers[0]!.redis);
      await redis.call('SET', 'first', '1');
      await takeSnapshotOf(cluster);
      await until('the snapshot in the archive', async () => (await listingOf(archive)).snapshots[0]);
      for (const words of [
        ['SET', 'second', '2'],
        ['MULTI'],
        ['SET', 'small', '3'],
        ['SET', 'large', large],
        ['EXEC'],
        ['FLUSHALL'],
      ])
        await redis.call(...(words as [string]));
      redis.close();
      for await (const entry of committedCommands({
        clusterId: cluster.clusterId,
        scribes: [cluster.scribes[0]!.address],
      }))
        if (entry.command[0] === KIND.unfinished) ({ index } = entry);
    });
    for (const [last, keys] of [
      [index, 2],
      [index + 1, 4],
    ] as const)
      await Cluster.with(restoring(options, url, last), async (cluster) => {
        const redis = await RedisClient.connect(cluster.workers[0]!.redis);
        assert.equal(await redis.call('SET', 'new', '4'), 'OK');
        assert.equal(await redis.call('DBSIZE'), keys + 1);
        redis.close();
      });
  },
);
