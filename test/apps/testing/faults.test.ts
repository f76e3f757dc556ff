/** Tests the failovers, restarts and deploys that `testCluster` offers to a user's tests. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Client } from '../../../src/node/client/client.ts';
import { testCluster } from '../../../src/testing.ts';
import { writeTree } from '../../harness/temporary.ts';
import metronome from './machines/metronome.ts';
import first from './machines/shop-1.ts';
import second from './machines/shop-2.ts';
import broken from './machines/shop-2-broken.ts';

test('a test cluster under faults', async (context) => {
  const cluster = await testCluster(first);
  context.after(cluster.close);
  const { commands, queries } = cluster.client;
  const observer = await Client.connect({ workers: cluster.workers });
  context.after(() => observer.close());
  const leader = async (): Promise<string | undefined> => {
    await observer.read(Uint8Array.of(202));
    return (await observer.status()).leader?.address;
  };

  await context.test('keeps its state through failovers and a restart', async () => {
    for (const seat of ['A1', 'A2', 'A3']) {
      const before = await leader();
      await Promise.all([commands.hold({ seat, millis: 1000 }), cluster.killLeader()]);
      assert.notEqual(await leader(), before);
      await cluster.clock.advance(100);
    }
    await cluster.restart();
    assert.deepEqual(await queries.held(), ['A1', 'A2', 'A3']);
  });

  await context.test('refuses a deploy whose migration throws', async () => {
    await assert.rejects(cluster.deploy(broken), { code: 'CHANGE_REFUSED', message: /no way from here/ });
    assert.equal(await queries.version(), 1);
  });
  await context.test('refuses a deploy of a different machine', async () => {
    await assert.rejects(cluster.deploy(metronome), { code: 'CHANGE_REFUSED', message: /runs "metronome"/ });
  });
  await context.test('keeps its state and timers through a deploy and a restart', async () => {
    const next = await cluster.deploy(second);
    assert.equal(await next.queries.version(), 2);
    await cluster.restart();
    await cluster.clock.advance(800);
    assert.deepEqual(await next.queries.held(), ['A3', 'Z9']);
  });
});

test('a timer fires without an advance of the clock if `realTime` is set', async (context) => {
  const cluster = await testCluster(first, { realTime: true });
  context.after(cluster.close);
  await cluster.client.commands.hold({ seat: 'A1', millis: 50 });
  for await (const held of cluster.client.watch.held()) if (held.length === 0) break;
});

test('testCluster rejects if the state machine throws while it starts', async () => {
  const directory = writeTree({ 'bad.ts': "export default () => { throw new Error('no state'); };" });
  const starting = testCluster(pathToFileURL(join(directory, 'bad.ts')));
  await assert.rejects(starting, { code: 'STATE_MACHINE_FAILED', message: /no state/ });
});

test('a deploy is undone if its code loads on only one of the workers', async (context) => {
  const machine = 'export default () => ({ apply: (command) => command, read: (query) => query });';
  const directory = writeTree({ 'old.ts': machine });
  const once = `import { mkdirSync } from 'node:fs'; mkdirSync(${JSON.stringify(join(directory, 'loaded'))});`;
  writeTree({ 'new.ts': once + machine }, directory);
  const cluster = await testCluster(pathToFileURL(join(directory, 'old.ts')));
  context.after(cluster.close);
  await assert.rejects(cluster.deploy(pathToFileURL(join(directory, 'new.ts'))), { message: /EEXIST/ });
  await cluster.killLeader();
});
