/**
 * `npm run e2e -- redis-import`: moves a Redis with 100,000 keys in while four clients write. Fails unless the contents are
 * equal, every acknowledged write is there, and the clients could write to the cluster within a second of their last write.
 */
import assert from 'node:assert/strict';
import { scriptorium } from '../../../../src/tools/cluster/command.ts';
import { withCluster } from '../../../harness/cluster.ts';
import { RedisClient } from '../../../harness/redis-client.ts';
import { roles, sameState, withEngine } from '../servers.ts';
import { contentsOf, DELETED_KEYS, populate, run, startSource, writeUntilRefused } from './source.ts';

const KEYS = 100_000;
const WRITERS = 4;
const MAX_PAUSE_MILLIS = 1000;

await withCluster(withEngine(), async (cluster) => {
  const source = await startSource();
  try {
    await populate(source.client, KEYS + DELETED_KEYS);
    const { redis } = (await roles(cluster)).follower;
    const moved = await RedisClient.connect(redis);
    const writers = Array.from({ length: WRITERS }, async () => {
      const { steps, lastAt } = await writeUntilRefused(source.address, KEYS);
      await run(moved, 'SET probe 1', 'DEL probe');
      return { steps, gapMillis: Math.ceil(performance.now() - lastAt) };
    });
    const began = performance.now();
    const urls = [`redis://${source.address}`, '--destination', `redis://${redis}`];
    const { code, stdout, stderr } = await scriptorium('redis', 'import', ...urls, '--cut-over');
    const seconds = (performance.now() - began) / 1000;
    console.log(stderr + stdout);
    assert.equal(code, 0);
    const written = await Promise.all(writers);
    const steps = written.reduce((sum, writer) => sum + writer.steps, 0);
    const gapMillis = Math.max(...written.map((writer) => writer.gapMillis));
    assert.equal(await moved.call('GET', 'steps'), `${steps}`);
    assert.deepEqual(await contentsOf(moved), await contentsOf(source.client));
    await sameState(cluster);
    console.log(`equal after ${seconds.toFixed(1)} s with ${steps} steps of writes; longest gap ${gapMillis} ms`);
    assert.ok(gapMillis < MAX_PAUSE_MILLIS);
    moved.close();
  } finally {
    await source.stop();
  }
});
