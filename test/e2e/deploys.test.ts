/** Tests rolling deploys on real workers: deploys under load, and deploys that must be refused. */
import assert from 'node:assert/strict';
import { copyFileSync } from 'node:fs';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Client } from '../../src/node/client/client.ts';
import { bundleModule } from '../../src/node/machine/bundle.ts';
import type { WorkerNode } from '../../src/node/worker/node.ts';
import { exportSnapshot } from '../../src/ops/operator/archive/export.ts';
import { upgradeMachine } from '../../src/ops/operator/control/upgrade-code.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { budget, Throttle } from '../harness/tier.ts';
import { buy, deployed, LONG, release, SAVING, startCluster, text } from '../node/worker/releases.ts';

const DEPLOYS = budget(2, 30);
const CALLERS = 8;
const NOTHING = new Uint8Array(0);

const refusalOf = (worker: WorkerNode): Promise<string> =>
  until('a refusal', () => worker.status().deploy?.refusal ?? undefined);

test('rolling deploys under load fail no call, and a replay of the log gives the same state', async (context) => {
  const cluster = await startCluster(context, { scribes: 3 });
  const prices = [1, 1000];
  const releases = prices.map((price) => release(price));
  const workers = [await cluster.start(0, releases[0]!), await cluster.start(1, releases[0]!)];
  await using client = await Client.connect({ workers: workers.map(({ address }) => address) });
  const answers: { index: number; owed: number }[] = [];
  let isOver = false;
  const throttle = new Throttle();
  const callers = Promise.all(
    Array.from({ length: CALLERS }, async () => {
      while (!isOver) {
        const { index, result } = await client.propose(NOTHING, LONG);
        answers.push({ index, owed: Number(text(result)) });
        await throttle.next();
      }
    }),
  );
  callers.catch(() => {}); // awaited below
  const moreAnswers = (from = answers.length) =>
    throttle.fullDuring(until('answers', () => answers.length > from + CALLERS || undefined));
  try {
    for (let deploy = 1; deploy <= DEPLOYS; deploy++) {
      for (const number of [0, 1]) {
        await moreAnswers();
        workers[number] = await cluster.start(number, releases[deploy % 2]!);
        await workers[number].read(NOTHING, LONG);
      }
      await throttle.fullDuring(Promise.all(workers.map(deployed)));
    }
    await moreAnswers();
  } finally {
    isOver = true;
    await callers;
  }

  answers.sort((one, other) => one.index - other.index);
  const paid = answers.map(({ owed }, position) => owed - (answers[position - 1]?.owed ?? 0));
  const periods = paid.filter((price, position) => price !== paid[position - 1]);
  const expected = Array.from({ length: DEPLOYS + 1 }, (_, deploy) => prices[deploy % 2]);
  assert.deepEqual(periods, expected, 'each answer follows from the one before, and each deploy happened at one entry');
  for (const worker of workers) await worker.stop();
  const rebuilt = await cluster.start(2, release(7));
  assert.equal(Number(text(await rebuilt.read(NOTHING, LONG))), answers.at(-1)?.owed);
  context.diagnostic(`${answers.length} calls during ${DEPLOYS} deploys`);
});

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
