import assert from 'node:assert/strict';
import { Redis } from 'ioredis';
import { createSentinel } from 'redis';

/** Clients of Sentinels connect directly to the leader, so they must find the next leader themselves. */
export default async function start({ sentinels }) {
  const ioredis = new Redis({ sentinels, name: 'scriptorium' }).on('error', () => {});
  const nodeRedis = await createSentinel({ sentinelRootNodes: sentinels, name: 'scriptorium' })
    .on('error', () => {})
    .connect();
  return {
    async step(number) {
      await ioredis.set('sentinel', number);
      assert.equal(await nodeRedis.get('sentinel'), `${number}`);
    },
  };
}
