/** Tests the engine's state hashes: checks are computed on one plain Redis server and verified on another. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { test } from 'node:test';
import { silentLogger } from '../../../../src/base/log.ts';
import { decodeCheck, encodeCheck, type Step, takeStep, verify, without } from '../../src/digests/state-hashes.ts';
import { Control } from '../../src/process/control.ts';
import { WORKER_USER } from '../../src/process/login.ts';
import { connectWhenUp, startServer } from '../../src/process/server.ts';
import { EMPTY_STATE } from '../../src/replication/feed.ts';
import { checkedRdb } from '../../src/replication/snapshot-format.ts';
import { NEEDS_REDIS, REDIS_SERVER, startPlainServer } from './servers.ts';

const LATER = 4_000_000_000_000;
const USER = ['--user', WORKER_USER, 'on', '>secret', '~*', '+@all'];
const OTHER_ENCODINGS = ['hash-max-listpack-entries', 'zset-max-listpack-entries', 'set-max-intset-entries'];

/** Lua. Commands that a server does not know are left out. */
const CONTENTS = String.raw`
  for name, size in pairs({ small = 3, large = 600 }) do
    for i = 1, size do
      r('RPUSH', name .. '-list', i) r('SADD', name .. '-set', i) r('HSET', name .. '-hash', i, i)
      r('ZADD', name .. '-zset', i / 10, i) r('XADD', name .. '-stream', i, 'n', i)
      r('ARSET', name .. '-array', 2 * i, i) r('VADD', name .. '-vectors', 'VALUES', 2, 1, i, i)
    end
    r('XGROUP', 'CREATE', name .. '-stream', 'a', 0) r('XGROUP', 'CREATE', name .. '-stream', 'b', 0)
    r('XCLAIM', name .. '-stream', 'a', 'ann', 0, 1, 'FORCE')
    for i = 1, size do r('XCLAIM', name .. '-stream', 'b', i == 1 and 'ann' or 'bob', 0, i, 'FORCE') end
    r('HPEXPIREAT', name .. '-hash', ${LATER}, 'FIELDS', 1, 2)
  end
  r('SETRANGE', 'long', 300000, 'end') r('SET', 'passing', 1, 'PXAT', ${LATER}) r('SET', '\255\0"\200', 1)
  r('SELECT', 9) r('SET', 'far', 1)`;

const IN_COLLECTIONS = [
  "r('LSET', '@-list', 1, 'x')",
  "r('SREM', '@-set', 2) r('SADD', '@-set', 0)",
  "r('SADD', '@-set', 0)",
  "r('HSET', '@-hash', 3, 'x')",
  "r('HSET', '@-hash', 'x', 1)",
  "r('HPERSIST', '@-hash', 'FIELDS', 1, 2)",
  `r('HPEXPIREAT', '@-hash', ${LATER + 1}, 'FIELDS', 1, 2)`,
  "r('ZINCRBY', '@-zset', 1e-15, 2)",
  "r('XDEL', '@-stream', 2)",
  "r('XGROUP', 'SETID', '@-stream', 'b', 1)",
  "r('XGROUP', 'DESTROY', '@-stream', 'b')",
  "r('XGROUP', 'CREATECONSUMER', '@-stream', 'b', 'cy')",
  "r('XACK', '@-stream', 'b', redis.call('XLEN', '@-stream'))",
  "r('XCLAIM', '@-stream', 'b', 'ann', 0, 2)",
  "r('ARSET', '@-array', 2 * (r('ARCOUNT', '@-array') or 0), 'x')",
  "r('VADD', '@-vectors', 'VALUES', 2, 5, -1, 3)",
  "r('VSETATTR', '@-vectors', 3, '{}')",
];
const CHANGES = [
  ...['small', 'large'].flatMap((name) => IN_COLLECTIONS.map((change) => change.replaceAll('@', name))),
  "r('SETRANGE', 'long', 100000, 'x')",
  "r('PERSIST', 'passing')",
  "r('PEXPIRE', 'long', 5000)",
  "r('DEL', 'long')",
  "r('DEL', 'long') r('LPUSH', 'long', 1)",
  "r('RENAME', 'long', 'short')",
  "r('SET', 'extra', 1)",
  String.raw`r('SET', '\255\0"\200', 2)`,
  "r('SELECT', 9) r('SET', 'far', 2)",
  "r('SELECT', 5) r('SET', 'extra', 1)",
];

/** Resolves with whether the server knows all commands in `script`. */
async function run(control: Control, script: string): Promise<boolean> {
  const r = `local known = 1
    local function r(name, ...)
      local reply = redis.pcall(name, ...)
      if type(reply) ~= 'table' or not reply.err then return reply end
      assert(reply.err:find('Unknown'), reply.err)
      known = 0
    end`;
  return (await control.call('EVAL', `${r} ${script} return known`, '0')) === 1;
}

async function walk(control: Control): Promise<Step[]> {
  const steps = [await takeStep(control, new Uint8Array(0))];
  while (steps.at(-1)!.next.length > 0) steps.push(await takeStep(control, steps.at(-1)!.next));
  return steps;
}

async function differenceOn(control: Control, steps: readonly Step[]): Promise<string | null> {
  for (const { check } of steps) {
    const found = await verify(control, decodeCheck(encodeCheck(check)));
    if (found !== null) return found;
  }
  return null;
}

test('a check has the bytes that docs/log-format.md describes', () => {
  assert.equal(
    encodeCheck({ horizon: 0x0102_0304_0506, payload: Buffer.from('{}') }).toString('hex'),
    '0605040302017b7d',
  );
});

test('the checks of one Redis server verify the contents of another', NEEDS_REDIS, async (context) => {
  const start = async (...flags: readonly string[]): Promise<Control> => {
    const server = await startPlainServer(...USER, ...flags);
    const control = new Control({ socket: server.socket, secret: 'secret' });
    context.after(() => server.stop().finally(() => control.close()));
    return control;
  };
  const leader = await start();
  const other = await start(...OTHER_ENCODINGS.flatMap((name) => [`--${name}`, '0']));
  const fill = (control: Control, more = ''): Promise<boolean> => run(control, `r('FLUSHALL') ${CONTENTS} ${more}`);
  await fill(leader);

  await context.test('equal contents pass, whatever their encoding', async () => {
    await fill(other);
    assert.equal(await differenceOn(other, await walk(leader)), null);
  });

  await context.test('every kind of change to the contents is detected', async () => {
    for (const change of CHANGES) {
      await fill(other);
      if (await run(other, change)) assert.notEqual(await differenceOn(other, await walk(leader)), null, change);
    }
  });

  await context.test('keys can be left out of a check', async () => {
    await fill(other, "r('SELECT', 0) r('PERSIST', 'passing')");
    const steps = await walk(leader);
    const but = (key: string): Step[] => steps.map((step) => ({ ...step, check: without(step.check, new Set([key])) }));
    assert.equal(await differenceOn(other, but('passing')), null);
    assert.match(`${await differenceOn(other, but('long'))}`, /passing/);
  });

  await context.test('a check that is verified after its horizon reports no difference', async () => {
    await fill(other, "r('FLUSHALL')");
    const [{ check }] = (await walk(leader)) as [Step];
    assert.equal(await verify(other, { ...check, horizon: Date.now() - 1 }), null);
  });

  await context.test('a huge key is read in many short steps', async () => {
    for (const add of ["'SADD', 'k', i", "'HSET', 'k', i, i", "'RPUSH', 'k', i", "'XADD', 'k', i, 'n', i"]) {
      await run(leader, `r('FLUSHALL') for i = 1, 30000 do r(${add}) end`);
      const steps = await walk(leader);
      assert.ok(steps.length >= 10, `${steps.length} steps for ${add}`);
    }
  });
});

test(
  'an RDB file that the server cannot load is refused as a snapshot, and leaves no file behind',
  NEEDS_REDIS,
  async (context) => {
    const server = await startServer(REDIS_SERVER, undefined, silentLogger);
    context.after(() => server.stop());
    const control = await connectWhenUp(server);
    context.after(() => control.close());
    const passed = async (rdb: Buffer): Promise<Buffer> => {
      const blocks = (async function* () {
        yield* [rdb.subarray(0, 5), rdb.subarray(5)];
      })();
      const seen: Uint8Array[] = [];
      for await (const block of checkedRdb(blocks, server.directory, control)) seen.push(block);
      return Buffer.concat(seen);
    };
    assert.deepEqual(await passed(EMPTY_STATE), EMPTY_STATE);
    await assert.rejects(passed(EMPTY_STATE.subarray(0, 9)), { code: 'SNAPSHOT_REFUSED', message: /Unexpected EOF/ });
    assert.deepEqual(readdirSync(server.directory).sort(), ['redis.conf', 'redis.sock']);
  },
);
