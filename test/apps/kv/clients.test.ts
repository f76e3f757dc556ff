/** Unmodified clients in their usual ways: what their READMEs show has to work. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type TestContext, test } from 'node:test';
import { createClient, WatchError } from '@redis/client';
import { Redis } from 'ioredis';
import { type RespServer, startRespServer } from '../../../src/apps/kv/server/resp-server.ts';
import createKeyValueStore from '../../../src/apps/kv/store/machine.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { madeUpWorker } from '../../harness/made-up-status.ts';
import { OrderedLog } from './ordered-log.ts';

async function serve(t: TestContext): Promise<RespServer> {
  const log = new OrderedLog(createKeyValueStore());
  const describe = () => madeUpWorker({});
  const clock = { now: () => log.clockMillis, aheadMillis: 0 };
  const server = await startRespServer({ port: 0, service: log, describe, log: silentLogger, clock });
  t.after(() => server.close());
  return server;
}

test('ioredis connects, pipelines, runs transactions, scans and reads binary values', async (t) => {
  const server = await serve(t);
  const redis = new Redis(server.port, { connectionName: 'test' });
  const another = redis.duplicate();
  t.after(() => {
    another.disconnect();
    redis.disconnect();
  });
  await once(redis, 'ready');

  assert.equal(await redis.set('mykey', 'value', 'EX', 10), 'OK');
  assert.equal(await redis.get('mykey'), 'value');
  assert.equal(await redis.ttl('mykey'), 10);
  assert.equal(await redis.client('GETNAME'), 'test');
  await redis.del('mykey');
  assert.equal(await redis.get('mykey'), null);

  const binary = Buffer.from([0, 13, 10, 255, 128]);
  await redis.set(binary, binary);
  assert.deepEqual(await redis.getBuffer(binary), binary);

  const piped = await redis.pipeline().set('foo', 'bar').get('foo').incr('foo').del('foo').exec();
  assert.deepEqual(
    piped?.map(([error, result]) => error?.message ?? result),
    ['OK', 'bar', 'ERR value is not an integer or out of range', 1],
  );

  const results = await redis.multi().set('n', '1').incr('n').get('n').exec();
  assert.deepEqual(results, [
    [null, 'OK'],
    [null, 2],
    [null, '2'],
  ]);
  await redis.watch('n');
  await another.set('n', '9');
  assert.equal(await redis.multi().set('n', '3').exec(), null);

  await redis.flushall();
  const expected = Array.from({ length: 500 }, (_, number) => `key:${number}`);
  await Promise.all(expected.map((key) => redis.set(key, 'v')));
  const found: string[] = [];
  for await (const keys of redis.scanStream({ match: 'key:*', count: 50 })) found.push(...(keys as string[]));
  assert.deepEqual(found.sort(), expected.sort());
  assert.equal(await redis.dbsize(), 500);
  assert.deepEqual(await redis.mget('key:1', 'absent'), ['v', null]);
  assert.match(await redis.info('replication'), /role:master/);
});

test('node-redis connects as it comes, in version 3 of the protocol, and to a database of its own', async (t) => {
  const { address } = await serve(t);
  const open = (path: string) =>
    createClient({ url: `redis://default:any@${address}${path}`, name: 'test', socket: { reconnectStrategy: false } })
      .on('error', () => {})
      .connect();
  const [client, other] = [await open(''), await open('/1')];
  t.after(() => {
    client.destroy();
    other.destroy();
  });
  assert.equal(await client.set('k', 'v'), 'OK');
  assert.equal(await other.get('k'), null);
  assert.deepEqual(await client.mGet(['k', 'none']), ['v', null]);
  assert.equal((await client.configGet('databases')).databases, '16');
  assert.equal((await client.hello(3)).proto, 3);
  assert.deepEqual(await client.multi().incr('n').ping().get('none').exec(), [1, 'PONG', null]);
  await client.watch('absent');
  const rival = client.duplicate().on('error', () => {});
  await rival.connect();
  t.after(() => rival.destroy());
  await rival.set('absent', '1');
  await rival.del('absent');
  await assert.rejects(client.multi().set('k', 'w').exec(), WatchError);
  assert.equal(await client.get('k'), 'v');
});
