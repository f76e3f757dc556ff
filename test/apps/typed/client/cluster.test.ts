/** Tests the typed client and its watchers on a real cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { machineClient } from '../../../../src/apps/typed/client/machine-client.ts';
import { Client } from '../../../../src/node/client/client.ts';
import { LONG, startCluster } from '../../../node/worker/releases.ts';
import type shop from './shop.ts';

const FIRST = new URL('./shop.js', import.meta.url);
const SECOND = new URL('./next/shop.js', import.meta.url);

test('a typed client on a cluster', async (context) => {
  const cluster = await startCluster(context);
  const workers = [await cluster.start(0, FIRST), await cluster.start(1, FIRST)];
  await using client = await Client.connect({ workers: workers.map(({ address }) => address) });
  const { commands, watch, logs } = machineClient<typeof shop>(client);
  await context.test('runs a command that emits an event', async () => {
    await commands.hold({ seat: 'A1', user: 'ann' }, LONG);
    assert.equal((await logs.log('held').status()).lastIndex, 1);
  });
  await context.test('is required, because a raw command is refused', async () => {
    await assert.rejects(client.propose(Buffer.from('add 5')), { code: 'COMMAND_FAILED', message: /machineClient/ });
  });

  const labels = watch.label();
  assert.equal((await labels.next()).value, 'first');
  const nextLabel = labels.next();
  const seen: number[] = [];
  const watched = (async () => {
    for await (const count of watch.count()) if (seen.push(count) && count === 40) return;
  })();
  await context.test('watches without going back through restarts of all workers and a deploy', async () => {
    for (const number of [0, 1]) {
      const ticks = async () => {
        for (let left = 20; left > 0; left--) await commands.tick(undefined, LONG);
      };
      [workers[number]] = await Promise.all([cluster.start(number, SECOND), ticks()]);
    }
    await watched;
    assert.deepEqual(
      seen,
      [...new Set(seen)].sort((one, other) => one - other),
    );
    assert.equal((await nextLabel).value, 'second');
  });

  await context.test('watches through an embedded worker', async () => {
    const embedded = workers.map((worker) => machineClient<typeof shop>(worker).watch.count());
    for (const watcher of embedded) assert.equal((await watcher.next()).value, 40);
    const pushed = Promise.all(embedded.map((watcher) => watcher.next()));
    await commands.tick(undefined, LONG);
    for (const { value } of await pushed) assert.equal(value, 41);
  });

  await context.test('fails a waiting watcher when the client closes', async () => {
    const closed = assert.rejects(labels.next(), { code: 'CLOSED' });
    await client.close();
    await closed;
  });
});
