/** Tests `scriptorium rollback` and the functions behind it, on a real cluster with TLS. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { describeMachine } from '../../../../src/apps/typed/client/outcomes.ts';
import { RUNTIME_VERSION } from '../../../../src/apps/typed/format/runtimes.ts';
import { markOf } from '../../../../src/apps/typed/format/seal.ts';
import { MACHINE_RUNTIME } from '../../../../src/apps/typed/runtime/bundle.ts';
import { pause } from '../../../../src/base/clock.ts';
import { planRollback, rollBack } from '../../../../src/index.ts';
import { type MachineType, machineClient } from '../../../../src/machine.ts';
import { connectTo } from '../../../../src/net/rpc/status-queries.ts';
import { openSecurity } from '../../../../src/net/security.ts';
import { CodeLibrary } from '../../../../src/node/machine/programs/library.ts';
import { writeClusterFile } from '../../../../src/ops/operator/files/cluster-file.ts';
import { encodeRequest } from '../../../../src/wire/client-protocol.ts';
import { runHere } from '../../../cli/in-process.ts';
import { writeTree } from '../../../harness/temporary.ts';
import { LONG, startCluster } from '../../../node/worker/releases.ts';

const sourceOf = (version: number): string => `import { defineMachine } from 'scriptorium/machine';
    export default defineMachine({
      name: 'till', version: ${version}, state: () => ({ cents: 0 }),
      ${version === 1 ? '' : 'migrations: { 2: (old) => ({ cents: old.cents / 100 }) },'}
      commands: (command) => ({
        pay: command((state) => void (state.cents += 500)),
        ${version === 1 ? '' : 'tip: command((state) => state.cents++),'}
      }),
      queries: (query) => ({ cents: query((state) => state.cents) }),
    });`;

test('a rollback to code that only the scribes still have', async (context) => {
  const cluster = await startCluster(context, { hasTls: true });
  const module = pathToFileURL(join(writeTree({ 'till.mjs': sourceOf(1) }), 'till.mjs'));
  const first = await cluster.start(0, module);
  await machineClient<MachineType>(first).commands.pay!(undefined, LONG);
  const as = async (role: 'admin' | 'client') => ({ workers: [first.address], ...(await cluster.tlsOf(role, 'a')) });
  const where = await as('admin');

  // Order the code upgrade directly, because a whole deploy starts twice as many threads.
  writeFileSync(module, sourceOf(2));
  const { own: code } = await CodeLibrary.open({ module });
  const { security, release } = await openSecurity(where.tls);
  context.after(release);
  const link = await connectTo(first.address, { ...cluster.contacts, security });
  await link.request((request) => encodeRequest({ kind: 'codeUpgrade', request, step: 'order', code }));
  link.close();
  await first.kill();
  const worker = await cluster.start(0, module);
  const { commands, queries } = machineClient<MachineType>(worker);
  const cents = () => queries.cents!(undefined, LONG);
  await commands.pay!(undefined, LONG);
  await commands.tip!(undefined, { ...LONG, idempotencyKey: 'key' });

  const plan = { from: 2, to: 1, groups: [], calls: [] };
  await context.test('is forbidden to a client', async () => {
    await assert.rejects(rollBack(plan, await as('client')), { code: 'FORBIDDEN' });
  });
  await context.test('is refused for a version that is not kept', async () => {
    await assert.rejects(planRollback(3, where), { code: 'CHANGE_REFUSED', message: /go back to 1/ });
  });

  const file = join(writeTree({}), 'cluster.json');
  await writeClusterFile(file, cluster.file);
  const run = (...flags: string[]) => runHere('rollback', '1', '--cluster', file, '--tls', where.tls!, ...flags);
  await context.test('lists its losses and changes nothing without --accept-losses', async () => {
    const refused = await run();
    assert.match(refused.stderr, /nothing has changed.*--accept-losses/);
    assert.match(refused.stdout, /replayed +1 pay\n +lost +1 tip: the old code lacks it/);
    assert.equal(await cents(), 506);
  });

  await context.test('takes effect once with --accept-losses, even if it is repeated', async () => {
    const { done, calls, groups } = JSON.parse((await run('--accept-losses', '--json')).stdout);
    assert.deepEqual([done, calls[0].key], [true, 'key']);
    assert.deepEqual((await rollBack(plan, where)).groups, groups);
    assert.equal(await cents(), 1000);
  });
});

test('a migration that came with a newer runtime is rolled back, and the old bundle goes on with that runtime', async (context) => {
  const cluster = await startCluster(context);
  const module = pathToFileURL(join(writeTree({ 'till.mjs': sourceOf(1) }), 'till.mjs'));
  const oldRelease = context.mock.method(MACHINE_RUNTIME, 'seal', (text: string) => text + markOf(5));
  let worker = await cluster.start(0, module);
  oldRelease.mock.restore();
  const oldCode = worker.status().startedCode;
  const pay = (options = {}) => machineClient<MachineType>(worker).commands.pay!(undefined, { ...LONG, ...options });
  const seen = async () => {
    const { version, runtime } = await describeMachine(worker, LONG);
    return { version, runtime, cents: await machineClient<MachineType>(worker).queries.cents!(undefined, LONG) };
  };
  await pay({ idempotencyKey: 'old' });
  assert.deepEqual(await seen(), { version: 1, runtime: 5, cents: 500 });

  writeFileSync(module, sourceOf(2));
  worker = await cluster.start(0, module);
  while ((await describeMachine(worker, LONG)).version === 1) await pause(20);
  await pay({ idempotencyKey: 'new', idempotencyScope: 'acme' });
  assert.deepEqual(await seen(), { version: 2, runtime: RUNTIME_VERSION, cents: 505 });

  const where = { workers: [worker.address] };
  await rollBack(await planRollback(1, where), where);
  assert.equal(worker.status().code, oldCode);
  await pay({ idempotencyKey: 'old' });
  await pay({ idempotencyKey: 'new', idempotencyScope: 'acme' });
  await pay({ idempotencyKey: 'new', idempotencyScope: 'other' });
  const expected = { version: 1, runtime: RUNTIME_VERSION, cents: 1500 };
  assert.deepEqual(await seen(), expected);

  // The first restart replays the rollback. The second starts from a snapshot that the old bundle has written.
  worker = await cluster.start(0, module);
  assert.deepEqual(await seen(), expected);
  await worker.takeSnapshot();
  worker = await cluster.start(0, module);
  assert.deepEqual([await seen(), worker.status().code], [expected, oldCode]);
});
