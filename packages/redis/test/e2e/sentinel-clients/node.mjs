/** node node.mjs LIBRARY PORT…: see clients.test.ts. */
import { setTimeout as pause } from 'node:timers/promises';

const [library, ...ports] = process.argv.slice(2);
const sentinels = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const name = 'mymaster';
const report = (error) => console.error(error.message);

// Loading a library takes most of this program's time, so the other library is not loaded.
const CONNECT = {
  async ioredis() {
    const { Redis } = await import('ioredis');
    const redis = new Redis({ sentinels, name, failoverDetector: true, sentinelCommandTimeout: 1000 });
    // With `failoverDetector`, ioredis closes for good if a new leader is announced while it asks the Sentinels for one.
    return redis.on('error', report).on('end', () => redis.connect().catch(report));
  },
  async 'node-redis'() {
    const { createSentinel } = await import('redis');
    return await createSentinel({ sentinelRootNodes: sentinels, name }).on('error', report).connect();
  },
};

const client = await CONNECT[library]();
for (;;) {
  await client.incr(library).then(() => console.log('written'), report);
  await pause(100);
}
