/** Tests how servers poll each other for their status, with scripted workers and a manual clock. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pause } from '../../../src/base/clock.ts';
import { askQuorum, Peers, StatusWatch } from '../../../src/net/rpc/peers.ts';
import { ANYBODY } from '../../../src/net/rpc/status-queries.ts';
import type { ScribeStatus } from '../../../src/net/status/status.ts';
import { ScriptedWorker } from '../../node/client/scripted-worker.ts';

const termsOf = async (asked: ReturnType<Peers['workers']>): Promise<number[]> =>
  (await asked).map(({ status }) => status.term);

/** A clock whose timers fire when the test calls `fire`. Only the short delays between new links fire unprompted. */
function manualClock() {
  const timers = new Set<{ readonly millis: number; callback(): void }>();
  return {
    setTimer(millis: number, callback: () => void) {
      const timer = { millis, callback };
      if (millis < 100) queueMicrotask(callback);
      else timers.add(timer);
      return () => void timers.delete(timer);
    },
    fire(upToMillis: number) {
      for (const timer of [...timers]) if (timer.millis <= upToMillis && timers.delete(timer)) timer.callback();
    },
  };
}

test('polls of a server share one link, which closes when it is idle', async () => {
  await using worker = await ScriptedWorker.welcoming();
  const clock = manualClock();
  const peers = new Peers(ANYBODY, undefined, clock);
  for (const term of [1, 2]) {
    const asked = peers.workers([worker.address, worker.address]);
    await worker.answerStatus({ term });
    assert.deepEqual(await termsOf(asked), [term]);
  }
  assert.equal(worker.greetings, 1);
  clock.fire(Number.POSITIVE_INFINITY);
  await worker.parting();
});

test('a link that opens after the pool has closed is closed at once', async () => {
  await using worker = await ScriptedWorker.start();
  const peers = new Peers(ANYBODY, undefined, manualClock());
  const asked = peers.workers([worker.address]);
  const welcome = await worker.greeting();
  peers.close();
  welcome();
  assert.deepEqual(await asked, []);
  await worker.parting();
});

test('a silent server delays only the first poll', async (context) => {
  await using quick = await ScriptedWorker.welcoming();
  await using silent = await ScriptedWorker.start();
  const clock = manualClock();
  const peers = new Peers(ANYBODY, undefined, clock);
  context.after(() => peers.close());
  const first = peers.workers([silent.address]);
  await silent.greeting();
  clock.fire(1000);
  assert.deepEqual(await first, []);
  const second = peers.workers([silent.address, quick.address]);
  await quick.answerStatus({ term: 7 });
  assert.deepEqual(await termsOf(second), [7]);
});

test('a poll does not return the earlier status of a server that has stopped answering', async (context) => {
  await using worker = await ScriptedWorker.welcoming();
  const clock = manualClock();
  const peers = new Peers(ANYBODY, undefined, clock);
  context.after(() => peers.close());
  const first = peers.workers([worker.address]);
  await worker.answerStatus({ term: 1 });
  await first;
  const second = peers.workers([worker.address]);
  await worker.request();
  clock.fire(1000);
  assert.deepEqual(await second, []);
});

test('a poll uses a separate link from a pending call', async (context) => {
  await using worker = await ScriptedWorker.welcoming();
  const peers = new Peers(ANYBODY, undefined, manualClock());
  const call = peers.at([worker.address])[0]!.call({ kind: 'holdDataBlobs' });
  await worker.request();
  const asked = peers.workers([worker.address]);
  await worker.answerStatus({ term: 1 });
  await asked;
  peers.close();
  await context.test('the pending call has an unknown outcome when the pool closes', () =>
    assert.rejects(call, { code: 'CONNECTION_LOST', outcome: 'unknown' }),
  );
  assert.equal(worker.greetings, 2);
  await context.test('the closed pool refuses new calls', () => {
    assert.throws(() => peers.at([worker.address]), { code: 'CLOSED' });
  });
});

test('one poll follows several membership changes from a removed scribe to a current member', async () => {
  const watch = new StatusWatch(['scribe:1'], async (address) => {
    const index = Number(address.at(-1));
    const configuration = { index, scribes: [{ address: `scribe:${Math.min(index + 1, 3)}` }] };
    const status = { scribeId: `s${index}`, commitIndex: index, configuration } as unknown as ScribeStatus;
    return { address, status, refusal: null };
  });
  await watch.poll();
  assert.equal(watch.answers[0]?.address, 'scribe:3');
});

test('askQuorum waits for a slow scribe only if the others do not make a quorum', async () => {
  const scribes = ['one', 'two', 'slow'].map((address) => ({ address }));
  await askQuorum(scribes, 2, async ({ address }) => address === 'slow' && new Promise(() => {}));
  const { answers } = await askQuorum(scribes, 2, ({ address }) =>
    address === 'slow' ? pause(100) : Promise.reject(new Error('down')),
  );
  assert.equal(answers.length, 1);
});
