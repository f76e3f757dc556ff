/** Tests `scriptorium-redis import` and `export` between plain Redis servers and a real cluster, also with faults. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import type { Reply } from '../../../../../src/apps/resp/reply-parser.ts';
import { listen } from '../../../../../src/net/listen.ts';
import { type Finished, runCommand } from '../../../../../src/tools/cluster/command.ts';
import { until } from '../../../../../src/tools/cluster/until.ts';
import { succeedHere } from '../../../../../test/cli/in-process.ts';
import { withCluster } from '../../../../../test/harness/cluster.ts';
import { RedisClient } from '../../../../../test/harness/redis-client.ts';
import {
  NEEDS_REDIS,
  REDIS_PROGRAM,
  REDIS_SERVER,
  roles,
  sameState,
  startPlainServer,
  withEngine,
} from '../servers.ts';

const KEYS = 2000;

const scriptoriumRedis = (...args: readonly string[]) => runCommand(process.execPath, REDIS_PROGRAM, ...args);

function assertEnded({ code, stderr }: Finished, expected: number, pattern: RegExp): void {
  assert.match(stderr, pattern);
  assert.equal(code, expected);
}

/** Starts an import, and resolves when it asks whether to cut over. */
async function following(from: string, into: string, variables: Readonly<Record<string, string>> = {}) {
  const args = [REDIS_PROGRAM, 'import', from, '--destination', into];
  const child = spawn(process.execPath, args, { env: { ...process.env, ...variables } });
  const printed = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) child[name].on('data', (text) => (printed[name] += text));
  const ended = once(child, 'close').then(([code]): Finished => ({ code, ...printed }));
  await until('the question', async () => /answer yes|scriptorium-redis:/.test(printed.stderr) || undefined);
  assert.match(printed.stderr, /answer yes/);
  return { child, ended };
}

// The plain Redis server to import from: its data, its writers, and what must be equal after the import.

interface Source {
  readonly address: string;
  readonly client: RedisClient;
  /** Where `SAVE` writes. */
  readonly file: string;
  stop(): Promise<void>;
}

async function startSource(...flags: readonly string[]): Promise<Source> {
  const probe = createServer();
  const port = await listen(probe, '127.0.0.1', 0);
  await new Promise((resolve) => probe.close(resolve));
  const where = ['--bind', '127.0.0.1', '--port', `${port}`];
  const { socket, stop } = await startPlainServer(...where, '--repl-diskless-sync-delay', '0', ...flags);
  const address = `127.0.0.1:${port}`;
  return { address, client: await RedisClient.connect(address), file: join(dirname(socket), 'dump.rdb'), stop };
}

/** Sends commands whose words have no spaces. Rejects if one is refused. */
async function run(client: RedisClient, ...lines: readonly string[]): Promise<Reply[]> {
  const replies = await Promise.all(lines.map((line) => client.call(...line.split(' '))));
  for (const reply of replies) if (reply instanceof Error) throw reply;
  return replies;
}

/** Writes `keys` strings to the server, and one example of each kind of data that a copy could lose. */
async function populate(client: RedisClient, keys: number): Promise<void> {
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

/** Returns the digest of all keys and values of all databases, and the details that the digest leaves out. */
async function contentsOf(client: RedisClient): Promise<unknown> {
  const questions = ['DEBUG DIGEST', 'PEXPIRETIME session', 'XINFO GROUPS events', 'XPENDING events readers'];
  const fieldExpiry = await client.call('HPEXPIRETIME', 'user', 'FIELDS', '2', 'name', 'code');
  const vector = await client.call('VEMB', 'vectors', 'one');
  return [await run(client, ...questions, 'FUNCTION LIST WITHCODE'), String(fieldExpiry), String(vector)];
}

/** The writers delete at most this many of the strings. */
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
async function writeUntilRefused(address: string, keys: number): Promise<number> {
  const client = await RedisClient.connect(address);
  for (let steps = 0; ; steps++) {
    const refusal = await run(client, ...writesOf(steps, keys)).catch((error: Error) => error);
    if (!(refusal instanceof Error)) continue;
    client.close();
    assert.match(refusal.message, /^NOREPLICAS/);
    return steps;
  }
}

test('data moves between a plain Redis server and a cluster', NEEDS_REDIS, (context) =>
  withCluster(withEngine({ scribes: 1 }), async (cluster) => {
    const source = await startSource();
    context.after(() => source.stop());
    await populate(source.client, KEYS);
    const { redis } = (await roles(cluster)).learner;
    const moved = await RedisClient.connect(redis);
    const from = `redis://${source.address}`;
    const into = `redis://${redis}`;
    const scratch = (name: string): string => join(dirname(source.file), name);
    const importOf = (what: string, ...flags: readonly string[]) =>
      scriptoriumRedis('import', what, '--destination', into, '--server', REDIS_SERVER, ...flags);
    const assertEmpty = async () => assert.deepEqual(await run(moved, 'DBSIZE', 'FUNCTION LIST'), [0, []]);
    const assertEqual = async () => assert.deepEqual(await contentsOf(moved), await contentsOf(source.client));
    const empty = () => run(moved, 'FLUSHALL', 'FUNCTION FLUSH');
    await run(source.client, 'SAVE');

    await context.test('an import of a truncated, damaged or too new file leaves the cluster empty', async () => {
      const whole = readFileSync(source.file);
      const flipped = Buffer.from(whole);
      flipped.write('A', whole.lastIndexOf('away'));
      for (const [bytes, pattern] of [
        [whole.subarray(0, whole.indexOf('away')), /CORRUPT.*cut short/],
        [flipped, /CORRUPT.*damaged/],
        [Buffer.concat([Buffer.from('REDIS0070'), whole.subarray(9)]), /UNSUPPORTED_FORMAT.*version 70/],
      ] as const) {
        writeFileSync(scratch('bad.rdb'), bytes);
        assertEnded(await importOf(scratch('bad.rdb')), 3, pattern);
        await assertEmpty();
      }
    });

    await context.test('an address that is not a URL is refused with an example of the right form', async () => {
      assertEnded(await importOf(source.address), 2, /cannot read the RDB file.*like redis:\/\/host/);
      assertEnded(await scriptoriumRedis('import', from, '--destination', redis), 2, /must look like redis:\/\/host/);
    });

    await context.test('a file is imported completely, and only into an empty cluster', async () => {
      assertEnded(await importOf(source.file), 0, /loading/);
      assertEnded(await importOf(source.file), 3, /NOT_EMPTY.*has data/);
      await assertEqual();
    });

    await context.test('`export` makes a loadable RDB file from a backup, unless the backup is damaged', async () => {
      const backup = scratch('backup');
      const out = scratch('out.rdb');
      await succeedHere('snapshot', 'take', '--cluster', cluster.clusterFile);
      await succeedHere('snapshot', 'export', '--cluster', cluster.clusterFile, '--out', backup);
      assertEnded(await scriptoriumRedis('export', backup, '--out', out), 0, /checking/);
      assertEnded(await scriptoriumRedis('export', backup, '--out', out), 3, /NOT_EMPTY/);
      const plain = await startSource('--dir', dirname(out), '--dbfilename', 'out.rdb');
      assert.deepEqual(await contentsOf(plain.client).finally(plain.stop), await contentsOf(source.client));
      const files = readdirSync(backup, { recursive: true, encoding: 'utf8' }).sort();
      const part = `${backup}/${files.findLast((name) => name.includes('/parts/'))}`;
      writeFileSync(part, readFileSync(part).subarray(0, -1));
      assertEnded(await scriptoriumRedis('export', backup, '--out', scratch('none')), 3, /CORRUPT/);
      assert.ok(!existsSync(scratch('none')));
      await empty();
    });

    await context.test('a source in cluster mode is refused', async () => {
      const shard = await startSource('--cluster-enabled', 'yes', '--cluster-port', '0');
      assertEnded(await importOf(`redis://${shard.address}`).finally(shard.stop), 2, /cluster mode/);
    });

    await context.test('Ctrl-C or a broken link leaves the cluster empty and the source writable', async () => {
      const stopped = await following(from, into);
      assertEnded(await importOf(from), 3, /an import that is still running/);
      stopped.child.kill('SIGINT');
      assertEnded(await stopped.ended, 1, /ABORTED.*empty again/);
      const cutOff = await following(from, into);
      await run(source.client, 'CLIENT KILL TYPE replica');
      assertEnded(await cutOff.ended, 4, /UNREACHABLE.*empty again/);
      await assertEmpty();
      await run(source.client, 'SET still open');
    });

    await context.test("another client's write to the cluster prevents the cut-over, and is kept", async () => {
      const { child, ended } = await following(from, into);
      await run(moved, 'SET early bird');
      child.stdin.write('yes\n');
      assertEnded(await ended, 3, /another client has written.*keeps a part/);
      assert.equal(await moved.call('GET', 'early'), 'bird');
      await run(source.client, 'SET still open');
      await empty();
    });

    await context.test('a cut-over keeps each acknowledged write, and can be undone', async () => {
      await run(source.client, 'ACL SETUSER mover on >secret ~* &* +@all');
      assertEnded(await importOf(`redis://mover:wrong@${source.address}`), 2, /refuses the login/);
      const writer = writeUntilRefused(source.address, KEYS);
      const { child, ended } = await following(`redis://mover@${source.address}`, into, {
        REDIS_SOURCE_PASSWORD: 'secret',
      });
      await run(source.client, 'SWAPDB 9 10');
      await until('the swap', async () => /db10:/.test(String(await moved.call('INFO', 'keyspace'))) || undefined);
      await run(source.client, 'FUNCTION DELETE shop', 'RENAME key:1999 renamed');
      await until('the new name', async () => (await moved.call('EXISTS', 'renamed')) === 1 || undefined);
      await source.client.call('VADD', 'vectors', 'VALUES', '2', '0', '1', 'one'); // which is not replicated
      child.stdin.write('yes\n');
      const { code, stdout, stderr } = await ended;
      assert.equal(code, 0, stderr);
      assert.equal(await moved.call('GET', 'steps'), `${await writer}`);
      await assertEqual();
      await sameState(cluster);
      assert.match(String(await source.client.call('EVAL', "return redis.call('INCR', 'late')", '0')), /NOREPLICAS/);
      await run(source.client, /CONFIG SET .*/.exec(stdout)![0], 'SET open again');
    });
    moved.close();
  }),
);
