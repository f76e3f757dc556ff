/** A plain Redis to move in from: its data, its writers, and what must be equal afterwards. */
import assert from 'node:assert/strict';
import { createServer } from 'node:net';
import { dirname, join } from 'node:path';
import type { Reply } from '../../../../src/apps/resp/reply-parser.ts';
import { listen } from '../../../../src/net/listen.ts';
import { RedisClient } from '../../../harness/redis-client.ts';
import { startPlainServer } from '../servers.ts';

export interface Source {
  readonly address: string;
  readonly client: RedisClient;
  /** Where `SAVE` writes. */
  readonly file: string;
  stop(): Promise<void>;
}

export async function startSource(...flags: readonly string[]): Promise<Source> {
  const probe = createServer();
  const port = await listen(probe, '127.0.0.1', 0);
  await new Promise((resolve) => probe.close(resolve));
  const where = ['--bind', '127.0.0.1', '--port', `${port}`];
  const { socket, stop } = await startPlainServer(...where, '--repl-diskless-sync-delay', '0', ...flags);
  const address = `127.0.0.1:${port}`;
  return { address, client: await RedisClient.connect(address), file: join(dirname(socket), 'dump.rdb'), stop };
}

/** Sends commands whose words have no spaces. Rejects if one is refused. */
export async function run(client: RedisClient, ...lines: readonly string[]): Promise<Reply[]> {
  const replies = await Promise.all(lines.map((line) => client.call(...line.split(' '))));
  for (const reply of replies) if (reply instanceof Error) throw reply;
  return replies;
}

/** Gives the server so many strings, and something of each kind that a copy could lose. */
export async function populate(client: RedisClient, keys: number): Promise<void> {
  const library = "#!lua name=shop\nredis.register_function('one', function() return 1 end)";
  const script = `for i = 1, ${keys} do redis.call('RPUSH', 'long', i) end
    redis.call('SET', '\\255\\0\\254', '\\253') redis.call('SETRANGE', 'large', 3000000, 'x')`;
  assert.equal(await client.call('FUNCTION', 'LOAD', library), 'shop');
  assert.equal(await client.call('EVAL', script, '0'), null);
  await run(client, `DEBUG POPULATE ${keys} key 100`, 'SELECT 9', 'SET far away', 'SELECT 0');
  await run(client, 'SET session open EX 9000', 'HSET user name ada code 1', 'ZADD ranks 1.5 a', 'SADD tags a b');
  await run(client, 'XADD events 1-1 a 1', 'XADD events 2-1 b 2', 'XGROUP CREATE events readers 0');
  await run(client, 'XREADGROUP GROUP readers ada COUNT 1 STREAMS events >');
  await client.call('HEXPIRE', 'user', '9000', 'FIELDS', '1', 'code'); // Redis 7.0 does not have it
  await client.call('VADD', 'vectors', 'VALUES', '2', '1', '0', 'one'); // only Redis 8 has it
}

/** The digest has all keys and values of all databases. The other questions ask for what it leaves out. */
export async function contentsOf(client: RedisClient): Promise<unknown> {
  const questions = ['DEBUG DIGEST', 'PEXPIRETIME session', 'XINFO GROUPS events', 'XPENDING events readers'];
  const fieldExpiry = await client.call('HPEXPIRETIME', 'user', 'FIELDS', '2', 'name', 'code');
  const vector = await client.call('VEMB', 'vectors', 'one');
  return [await run(client, ...questions, 'FUNCTION LIST WITHCODE'), String(fieldExpiry), String(vector)];
}

/** The writers delete up to so many of the strings. */
const DELETED_KEYS = 1000;

/** Writes of many kinds, the last of which counts the steps. */
const writesOf = (step: number, keys: number): string[] => [
  `APPEND key:${(step * 7919) % keys} .`,
  `DEL key:${(step * 104_729) % DELETED_KEYS}`,
  `MSET pair:${step % 50} ${step} other:${step % 70} ${step}`,
  `SUNIONSTORE tags:${step % 30} tags`,
  `COPY pair:${step % 50} copy:${step % 20} DB 3 REPLACE`,
  `MOVE pair:${step % 50} 4`,
  `ZUNIONSTORE union:${step % 40} 1 ranks WEIGHTS ${step}`,
  `LPUSH long ${step}`,
  `XGROUP CREATECONSUMER events readers reader${step % 10}`,
  `EXPIRE session ${9000 + step}`,
  'INCR steps',
];

/** Writes until the server refuses. Resolves with the count of acknowledged steps. */
export async function writeUntilRefused(address: string, keys: number): Promise<number> {
  const client = await RedisClient.connect(address);
  for (let steps = 0; ; steps++) {
    const refusal = await run(client, ...writesOf(steps, keys)).catch((error: Error) => error);
    if (!(refusal instanceof Error)) continue;
    client.close();
    assert.match(refusal.message, /^NOREPLICAS/);
    return steps;
  }
}
