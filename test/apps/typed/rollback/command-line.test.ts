/** `scriptorium rollback` and its calls, on a cluster with TLS. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { pause } from '../../../../src/base/clock.ts';
import { planRollback, rollBack, writeClusterFile } from '../../../../src/index.ts';
import { type MachineType, machineClient } from '../../../../src/machine.ts';
import { scriptorium } from '../../../../src/tools/cluster/command.ts';
import { writeTree } from '../../../harness/temporary.ts';
import { LONG, startCluster } from '../../../node/worker/releases.ts';

function release(version: number): URL {
  const source = `import { defineMachine } from 'scriptorium/machine';
    export default defineMachine({
      name: 'till', version: ${version}, state: () => ({ cents: 0 }),
      ${version === 1 ? '' : 'migrations: { 2: (old) => ({ cents: old.cents / 100 }) },'}
      commands: (command) => ({
        pay: command((state) => void (state.cents += 500)),
        ${version === 1 ? '' : 'tip: command((state) => state.cents++),'}
      }),
      queries: (query) => ({ cents: query((state) => state.cents) }),
    });`;
  return pathToFileURL(join(writeTree({ 'till.mjs': source }), 'till.mjs'));
}

test('`rollback` names its losses first, takes the old code from the scribes, and goes back once', async (context) => {
  const cluster = await startCluster(context, { hasTls: true });
  await machineClient<MachineType>(await cluster.start(0, release(1))).commands.pay!(undefined, LONG);
  const worker = await cluster.start(0, release(2));
  const { commands, queries } = machineClient<MachineType>(worker);
  const cents = () => queries.cents!(undefined, LONG);
  while ((await cents()) !== 5) await pause(20);
  await commands.pay!(undefined, LONG);
  await commands.tip!(undefined, { ...LONG, idempotencyKey: 'key' });

  const as = async (role: 'admin' | 'client') => ({
    workers: [worker.address],
    ...(await cluster.tlsOf(role, 'a')),
  });
  const where = await as('admin');
  const plan = await planRollback(1, { ...where, module: release(1) });
  await assert.rejects(rollBack(plan, await as('client')), { code: 'FORBIDDEN' });
  await assert.rejects(planRollback(3, where), { code: 'CHANGE_REFUSED', message: /go back to 1/ });

  const file = join(writeTree({}), 'cluster.json');
  await writeClusterFile(file, cluster.file);
  const run = (...flags: string[]) => scriptorium('rollback', '1', '--cluster', file, '--tls', where.tls!, ...flags);
  const refused = await run();
  assert.match(refused.stderr, /nothing has changed.*--accept-losses/);
  assert.match(refused.stdout, /replayed +1 pay\n +lost +1 tip: the old code lacks it/);
  assert.equal(await cents(), 506);

  const { done, calls } = JSON.parse((await run('--accept-losses', '--json')).stdout);
  assert.deepEqual([done, calls[0].key], [true, 'key']);
  assert.deepEqual(await rollBack(plan, where), plan);
  assert.equal(await cents(), 1000);
});
