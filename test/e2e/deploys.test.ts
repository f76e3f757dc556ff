/** Tests deploys of real bundles that must be refused, or that must outlast a restart or a restore. */
import assert from 'node:assert/strict';
import { copyFileSync } from 'node:fs';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { bundleModule } from '../../src/node/machine/bundle.ts';
import type { WorkerNode } from '../../src/node/worker/node.ts';
import { exportSnapshot } from '../../src/ops/operator/archive/export.ts';
import { upgradeMachine } from '../../src/ops/operator/control/upgrade-code.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { buy, deployed, LONG, release, SAVING, startCluster } from '../node/worker/releases.ts';

const NOTHING = new Uint8Array(0);

const refusalOf = (worker: WorkerNode): Promise<string> =>
  until('a refusal', () => worker.status().deploy?.refusal ?? undefined);

test('a deploy is refused if the new code does not restore its own snapshot correctly', async (context) => {
  const cluster = await startCluster(context);
  await buy(await cluster.start(0, release(10)));
  const worker = await cluster.start(0, release(1, SAVING.lossy));
  assert.match(
    await refusalOf(worker),
    /after restoring its own snapshot, it has a different `digest`.*nothing has changed/,
  );
  assert.equal(await buy(worker), '20');
});

for (const saving of ['none', 'lossy'] as const)
  test(`old code with ${saving === 'none' ? 'no' : 'a lossy'} snapshot is replaced only if a replay gives the same answers`, async (context) => {
    const cluster = await startCluster(context);
    await buy(await cluster.start(0, release(10, SAVING[saving])));
    const other = release(1);
    let worker = await cluster.start(0, other);
    assert.match(await refusalOf(worker), /cannot pass on its state.*upgrade-code --replay/);
    await assert.rejects(upgradeMachine(cluster.contacts, fileURLToPath(other), true), { outcome: 'not-executed' });
    assert.equal(await buy(worker), '20');

    const corrected = release(10);
    worker = await cluster.start(0, corrected);
    await worker.read(NOTHING, LONG);
    await upgradeMachine(cluster.contacts, fileURLToPath(corrected), true);
    await deployed(worker);
    assert.equal(await buy(worker), '30');
    assert.equal(await buy(await cluster.start(0, corrected)), '40');
  });

test('a replay from a snapshot is refused if the new code has no `restore`, and the worker keeps serving', async (context) => {
  const cluster = await startCluster(context);
  const first = release(10);
  const worker = await cluster.start(0, first);
  await buy(worker);
  await worker.takeSnapshot();
  const second = new URL('till-2.mjs', first);
  copyFileSync(release(10, SAVING.none), second);
  const refusal = { code: 'CHANGE_REFUSED', message: /has no `snapshot` and `restore`.*nothing has changed/ };
  await assert.rejects(upgradeMachine(cluster.contacts, fileURLToPath(second), true), refusal);
  assert.equal(await buy(worker), '20');
});

test('a worker that restarts with its old command line does not undo a code upgrade', async (context) => {
  const cluster = await startCluster(context);
  const first = release(10);
  await buy(await cluster.start(0, first));
  const second = new URL('till-2.mjs', first);
  copyFileSync(release(10, `${SAVING.sound}, release: 2`), second);
  await upgradeMachine(cluster.contacts, fileURLToPath(second));
  const restarted = await cluster.start(0, first);
  assert.equal(await buy(restarted), '20');
  const { code, deploy } = restarted.status();
  assert.deepEqual([code, deploy], [(await bundleModule(second)).hash, null]);
});

test('a backup carries its code, so workers that have only other code can restore it', async (context) => {
  const cluster = await startCluster(context);
  const old = release(10);
  const worker = await cluster.start(0, old);
  await buy(worker);
  await worker.takeSnapshot();
  const path = fileURLToPath(new URL('backup', old));
  await exportSnapshot(cluster.contacts, path);
  const restored = await startCluster(context, { backup: path });
  const next = await restored.start(0, release(1));
  await deployed(next);
  assert.equal(await buy(next), '11');
});
