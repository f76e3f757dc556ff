/** node node.mjs LIBRARY PORT…: see clients.test.ts. */
import { setTimeout as pause } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { createSentinel } from 'redis';

const [library, ...ports] = process.argv.slice(2);
const sentinels = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const name = 'mymaster';
const report = (error) => console.error(error.message);

const client =
  library === 'ioredis'
    ? new Redis({ sentinels, name, failoverDetector: true, sentinelCommandTimeout: 1000 }).on('error', report)
    : await createSentinel({ sentinelRootNodes: sentinels, name }).on('error', report).connect();
// With `failoverDetector`, ioredis closes for good if a new leader is announced while it asks the Sentinels for one.
if (library === 'ioredis') client.on('end', () => client.connect().catch(report));
for (;;) {
  await client.incr(library).then(() => console.log('written'), report);
  await pause(100);
}
