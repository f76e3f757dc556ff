/** Tests changes of settings on real workers: deploys, replays, restores, rollbacks and the operator's commands. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { planRollback, rollBack, type WorkerNode } from '../../../../src/index.ts';
import { type MachineType, machineClient } from '../../../../src/machine.ts';
import { exportSnapshot } from '../../../../src/ops/operator/archive/export.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { runHere, succeedHere } from '../../../cli/in-process.ts';
import { temporaryDirectory, writeTree } from '../../../harness/temporary.ts';
import { LONG, startCluster } from '../../../node/worker/releases.ts';
import type shop from './shop.ts';

const SHOP = new URL('./shop.js', import.meta.url);
/** Orders are paced, so that they leave the processors to the deploy. */
const ORDER_PAUSE_MILLIS = 25;
const clientOf = (worker: WorkerNode) => machineClient<typeof shop>(worker);
const buy = (worker: WorkerNode) => clientOf(worker).commands.buy(undefined, LONG);
const view = (worker: WorkerNode) => clientOf(worker).queries.view(undefined, LONG);

/** Resolves when the worker has caught up with the log, and runs the settings that it was started with. */
async function deployed(worker: WorkerNode): Promise<void> {
  await view(worker);
  const isDeployed = () => worker.status().code === worker.status().startedCode || undefined;
  await until('the deploy', isDeployed, LONG.deadlineMillis);
}

test('a rolling restart with another price', async (context) => {
  const cluster = await startCluster(context);
  const start = (number: number, priceCents: number) => cluster.start(number, SHOP, { priceCents });
  let first = await start(0, 5);
  let second = await start(1, 5);
  await buy(first);

  await context.test('keeps the old price while a worker with the old settings runs', async () => {
    first = await start(0, 7);
    assert.equal(await buy(first), 10);
    const { machineSettings, deploy, startedCode } = first.status();
    assert.deepEqual([machineSettings, deploy?.wanted], [{ priceCents: 5 }, startedCode]);
  });

  await context.test('changes the price on all workers at one entry, while orders come in', async () => {
    second = await start(1, 7);
    const prices: number[] = [];
    let total = 10;
    while (prices.filter((price) => price === 7).length < 4) {
      const next = await buy(prices.length % 2 === 0 ? first : second);
      prices.push(next - total);
      total = next;
      if (ORDER_PAUSE_MILLIS > 0) await pause(ORDER_PAUSE_MILLIS);
    }
    assert.match(prices.join(''), /^5*7777$/);
    for (const worker of [first, second]) assert.deepEqual(await view(worker), { totalCents: total, priceCents: 7 });
  });

  await context.test('is not undone by a worker that comes back with the old settings', async () => {
    const { totalCents } = await view(first);
    second = await start(1, 5);
    assert.equal(await buy(second), totalCents + 7);
    assert.deepEqual(second.status().machineSettings, { priceCents: 7 });
  });
});

test('a replay of the log and a snapshot check use the settings of their time', async (context) => {
  const cluster = await startCluster(context);
  const old = await cluster.start(0, SHOP, { priceCents: 5, openingCents: 100 });
  await buy(old);
  await old.kill(); // A stop would leave a snapshot.
  const next = await cluster.start(0, SHOP, { priceCents: 7, openingCents: 900 });
  await deployed(next);
  assert.equal(await buy(next), 112);
  assert.equal((await next.takeSnapshot({ compact: true })).code?.hash, next.status().startedCode);
});

test('workers with other settings can take over a restored backup', async (context) => {
  const cluster = await startCluster(context);
  const worker = await cluster.start(0, SHOP, { priceCents: 5 });
  await buy(worker);
  await worker.takeSnapshot();
  const backup = join(temporaryDirectory(), 'backup');
  await exportSnapshot(cluster.contacts, backup);
  const restored = await startCluster(context, { backup });
  // The worker can take over the snapshot only from the code that wrote it, whose hash covers the old price.
  const next = await restored.start(0, SHOP, { priceCents: 7 });
  await deployed(next);
  assert.equal(await buy(next), 12);
});

test('the command line', async (context) => {
  const cluster = await startCluster(context);
  let worker = await cluster.start(0, SHOP, { priceCents: 5 });
  await buy(worker);
  await clientOf(worker).commands.share(undefined, LONG);
  const home = writeTree({ 'cluster.json': JSON.stringify(cluster.file), 'seven.json': '{ "priceCents": 7 }' });
  const place = ['--cluster', join(home, 'cluster.json')];
  const machine = ['--machine', fileURLToPath(SHOP), ...place];
  const upgradeCode = ['upgrade-code', ...machine];

  await context.test('`replay` finds the first answer that other settings change', async () => {
    const baseline = ['--baseline', fileURLToPath(SHOP), '--baseline-settings', '{"priceCents":5}'];
    const { code, stdout } = await runHere('replay', ...machine, '--machine-settings', '{"priceCents":7}', ...baseline);
    assert.equal(code, 5);
    assert.match(stdout, /the first different answer/);
  });

  await context.test('`upgrade-code` refuses settings that the schema refuses', async () => {
    assert.match(
      (await runHere(...upgradeCode, '--machine-settings', '{"priceCents":"7"}')).stderr,
      /refuses its settings: priceCents/,
    );
    assert.equal((await view(worker)).priceCents, 5);
  });

  await context.test('`upgrade-code --dry-run` refuses settings under which a recent call throws', async () => {
    const { code, stdout } = await runHere(...upgradeCode, '--dry-run', '--machine-settings', '{"priceCents":0}');
    assert.equal(code, 5);
    assert.match(stdout, /refused: .*share: .*Division by zero/);
  });

  await context.test('`upgrade-code` changes the settings without a restart', async () => {
    await succeedHere(...upgradeCode, '--machine-settings', join(home, 'seven.json'));
    assert.equal(await buy(worker), 12);
  });

  const { stdout } = await runHere('status', ...place);
  await context.test('`status` shows the settings that are in force', () => {
    assert.match(stdout, /^the code \w{6} has the settings \{"priceCents":7\}$/m);
  });

  await context.test('a restart with the settings from before does not undo the code upgrade', async () => {
    worker = await cluster.start(0, SHOP, { priceCents: 5 });
    assert.equal(await buy(worker), 19);
    assert.equal(worker.status().deploy, null);
  });

  await context.test('`upgrade-code` without settings keeps those that are in force', async () => {
    await succeedHere(...upgradeCode);
    assert.equal(await buy(worker), 26);
  });
});

const tillOf = (version: number): string => `import { defineMachine } from 'scriptorium/machine';
  const settings = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };
  export default defineMachine({
    name: 'till', version: ${version}, settings, state: () => ({ cents: 0 }),
    migrations: ${version === 1 ? '{}' : '{ 2: (old) => old }'},
    commands: (command) => ({ buy: command((state, _, { settings }) => (state.cents += settings.priceCents)) }),
    queries: (query) => ({ view: query((state) => state.cents) }),
  });`;

test('a rollback restores the old settings, and lists the calls whose results differ', async (context) => {
  const cluster = await startCluster(context);
  const module = pathToFileURL(join(writeTree({ 'till.mjs': tillOf(1) }), 'till.mjs'));
  await buy(await cluster.start(0, module, { priceCents: 5 }));
  writeFileSync(module, tillOf(2));
  const worker = await cluster.start(0, module, { priceCents: 7 });
  await deployed(worker);
  assert.equal(await buy(worker), 12);
  const where = { workers: [worker.address] };
  const plan = await planRollback(1, where);
  assert.deepEqual(
    plan.groups.map(({ name, fate }) => [name, fate]),
    [['buy', 'differs']],
  );
  await rollBack(plan, where);
  assert.deepEqual(worker.status().machineSettings, { priceCents: 5 });
  assert.equal(await machineClient<MachineType>(worker).commands.buy!(undefined, LONG), 15);
});
