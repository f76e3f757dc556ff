/** `redis import` and `redis export`: what arrives, what is refused, and what is left after a fault. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { type Finished, scriptorium } from '../../../../src/tools/cluster/command.ts';
import { PROGRAM } from '../../../../src/tools/cluster/server-process.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { withCluster } from '../../../harness/cluster.ts';
import { RedisClient } from '../../../harness/redis-client.ts';
import { budget } from '../../../harness/tier.ts';
import { NEEDS_REDIS, REDIS_SERVER, roles, sameState, withEngine } from '../servers.ts';
import { contentsOf, populate, run, startSource, writeUntilRefused } from './source.ts';

const KEYS = budget(2000, 100_000);

function assertEnded({ code, stderr }: Finished, expected: number, pattern: RegExp): void {
  assert.match(stderr, pattern);
  assert.equal(code, expected);
}

/** Starts an import, and resolves when it asks whether to cut over. */
async function following(from: string, into: string, variables: Readonly<Record<string, string>> = {}) {
  const args = [PROGRAM, 'redis', 'import', from, '--destination', into];
  const child = spawn(process.execPath, args, { env: { ...process.env, ...variables } });
  const printed = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) child[name].on('data', (text) => (printed[name] += text));
  const ended = once(child, 'close').then(([code]): Finished => ({ code, ...printed }));
  await until('the question', async () => /answer yes|scriptorium:/.test(printed.stderr) || undefined);
  assert.match(printed.stderr, /answer yes/);
  return { child, ended };
}

test('moving in and out', NEEDS_REDIS, (context) =>
  withCluster(withEngine(), async (cluster) => {
    const source = await startSource();
    context.after(() => source.stop());
    await populate(source.client, KEYS);
    const { redis } = (await roles(cluster)).follower;
    const moved = await RedisClient.connect(redis);
    const [from, into] = [`redis://${source.address}`, `redis://${redis}`];
    const scratch = (name: string): string => join(dirname(source.file), name);
    const importOf = (what: string, ...flags: readonly string[]) =>
      scriptorium('redis', 'import', what, '--destination', into, '--engine', REDIS_SERVER, ...flags);
    const assertEmpty = async () => assert.deepEqual(await run(moved, 'DBSIZE', 'FUNCTION LIST'), [0, []]);
    const assertEqual = async () => assert.deepEqual(await contentsOf(moved), await contentsOf(source.client));
    const empty = () => run(moved, 'FLUSHALL', 'FUNCTION FLUSH');
    await run(source.client, 'SAVE');

    await context.test('a file that is cut, damaged or too new leaves the cluster empty', async () => {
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

    await context.test('an address that is no URL is refused with the form that is wanted', async () => {
      assertEnded(await importOf(source.address), 2, /cannot read the RDB file.*like redis:\/\/host/);
      assertEnded(await scriptorium('redis', 'import', from, '--destination', redis), 2, /not like redis:\/\/host/);
    });

    await context.test('a file arrives whole, and only in an empty cluster', async () => {
      assertEnded(await importOf(source.file), 0, /loading/);
      assertEnded(await importOf(source.file), 3, /NOT_EMPTY.*has data/);
      await assertEqual();
    });

    await context.test('a plain server loads the RDB of a backup, and a damaged backup gives none', async () => {
      const [backup, out] = [scratch('backup'), scratch('out.rdb')];
      await scriptorium('snapshot', 'take', '--cluster', cluster.clusterFile);
      await scriptorium('snapshot', 'export', '--cluster', cluster.clusterFile, '--out', backup);
      assertEnded(await scriptorium('redis', 'export', backup, '--out', out), 0, /checking/);
      const plain = await startSource('--dir', dirname(out), '--dbfilename', 'out.rdb');
      assert.deepEqual(await contentsOf(plain.client).finally(plain.stop), await contentsOf(source.client));
      writeFileSync(backup, readFileSync(backup).subarray(0, -1));
      assertEnded(await scriptorium('redis', 'export', backup, '--out', scratch('none')), 1, /BAD_SNAPSHOT/);
      assert.ok(!existsSync(scratch('none')));
      await empty();
    });

    await context.test('a source in cluster mode is refused', async () => {
      const shard = await startSource('--cluster-enabled', 'yes', '--cluster-port', '0');
      assertEnded(await importOf(`redis://${shard.address}`).finally(shard.stop), 2, /cluster mode/);
    });

    await context.test('Ctrl-C and a broken link leave the cluster empty, and the source as it was', async () => {
      const stopped = await following(from, into);
      assertEnded(await importOf(from), 3, /an import that still runs/);
      stopped.child.kill('SIGINT');
      assertEnded(await stopped.ended, 1, /ABORTED.*empty again/);
      const cutOff = await following(from, into);
      await run(source.client, 'CLIENT KILL TYPE replica');
      assertEnded(await cutOff.ended, 4, /UNREACHABLE.*empty again/);
      await assertEmpty();
      await run(source.client, 'SET still open');
    });

    await context.test('what another client writes to the cluster prevents the cut-over, and is kept', async () => {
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
