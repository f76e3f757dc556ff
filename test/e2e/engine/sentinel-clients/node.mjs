/** node node.mjs LIBRARY PORT…: see clients.ts. */
import { setTimeout as pause } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { createSentinel } from 'redis';

const [library, ...ports] = process.argv.slice(2);
const sentinels = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const name = 'mymaster';
const ignore = () => {};

const client =
  library === 'ioredis'
    ? new Redis({ sentinels, name, failoverDetector: true, sentinelCommandTimeout: 1000 }).on('error', ignore)
    : await createSentinel({ sentinelRootNodes: sentinels, name }).on('error', ignore).connect();
for (;;) {
  await client.incr(library).then(() => console.log('written'), ignore);
  await pause(100);
}
