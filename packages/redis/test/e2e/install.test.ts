/** Installs this package and `scriptorium` from their tarballs into an empty project, and kills the leader of a cluster there. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Cluster, SMALL_SEGMENTS } from '../../../../src/tools/cluster/cluster.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { outputOf, packageToTry } from '../../../../test/e2e/packed.ts';
import { RedisClient } from '../../../../test/harness/redis-client.ts';
import { temporaryDirectory } from '../../../../test/harness/temporary.ts';
import { NEEDS_REDIS, roles, withEngine } from './servers.ts';

test('the installed package loses no write when its leader is killed', NEEDS_REDIS, async () => {
  const scratch = temporaryDirectory();
  const project = join(scratch, 'project');
  const own = outputOf(
    'npm',
    'pack',
    '--silent',
    '--ignore-scripts',
    '--workspace=packages/redis',
    `--pack-destination=${scratch}`,
  );
  const flags = ['--prefix', project, '--silent', '--no-audit', '--prefer-offline'];
  execFileSync('npm', ['install', ...flags, packageToTry(scratch), join(scratch, own)], {
    cwd: scratch,
    stdio: 'inherit',
  });
  const main = join(project, 'node_modules', 'scriptorium');
  const code = readdirSync(main, { recursive: true, encoding: 'utf8' }).filter((name) => /\.[jt]s$/.test(name));
  assert.deepEqual(
    code.filter((name) => /\bredis\/|sentinel/.test(name)),
    [],
    'the main package has no Redis engine',
  );
  assert.match(outputOf(join(project, 'node_modules', '.bin', 'scriptorium-redis'), '--help'), /import.*export/s);

  // A worker looks for the engine in its working directory first, which must not be this checkout.
  process.chdir(project);
  const options = { program: join(main, 'dist/src/cli/main.js'), settings: SMALL_SEGMENTS };
  await Cluster.with(withEngine(options), async (cluster) => {
    const { leader, learner } = await roles(cluster);
    const before = await RedisClient.connect(leader.redis);
    for (let count = 1; count <= 100; count++) assert.equal(await before.call('INCR', 'sold'), count);
    await cluster.process(leader.id).killHard();
    before.close();
    const sold = await until('an answer of the new leader', async () => {
      const after = await RedisClient.connect(learner.redis);
      const reply = await after.call('GET', 'sold').catch((error: Error) => error);
      after.close();
      return reply instanceof Error ? undefined : reply;
    });
    assert.equal(sold, '100');
  });
});
