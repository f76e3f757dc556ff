/** Runs the README's snippet for Redis clients against a cluster of `scriptorium dev`. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { compile, movePorts, PATIENT_ELECTION_MILLIS, runNode } from '../../../../test/cli/document-programs.ts';
import { startDev } from '../../../../test/cli/program.ts';
import { temporaryDirectory } from '../../../../test/harness/temporary.ts';
import { fileOn } from '../../../../test/manual/snippets.ts';
import { NEEDS_REDIS, option, REDIS_SERVER } from '../e2e/servers.ts';

const PATIENT = ['--election-timeout-millis', String(PATIENT_ELECTION_MILLIS)];

test('both Redis clients find the cluster through its Sentinel ports', NEEDS_REDIS, async () => {
  await using dev = await startDev(
    join(temporaryDirectory(), 'data'),
    ...PATIENT,
    '--engine',
    'scriptorium-redis',
    ...option('server', REDIS_SERVER),
  );
  const program = `${movePorts(fileOn('../packages/redis/README.md', 'clients.ts'), dev.basePort)}
    await ioredis.set('drink', 'tea');
    console.log(await nodeRedis.get('drink'));
    await Promise.all([ioredis.quit(), nodeRedis.close()]);`;
  const folder = await compile({ 'clients.ts': program }, { libraries: ['@types/node', 'ioredis', 'redis'] });
  assert.deepEqual(await runNode(folder, 'dist/clients.js'), ['tea', '']);
});
