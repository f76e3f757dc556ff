/** Polls for the status of other servers. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pause } from '../../../src/base/clock.ts';
import { askQuorum, Peers, StatusWatch } from '../../../src/net/rpc/peers.ts';
import { ANYBODY } from '../../../src/net/rpc/status-queries.ts';
import type { ScribeStatus } from '../../../src/net/status/status.ts';
import { ScriptedWorker } from '../../node/client/scripted-worker.ts';

const termsOf = async (asked: ReturnType<Peers['workers']>): Promise<number[]> =>
  (await asked).map(({ status }) => status.term);

/** Its timers fire when the test says so; only the short ones between new links fire by themselves. */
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

test('a server is asked over one link, however often it is named, until nobody has asked for long', async () => {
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

test('a link that opens after the end is closed', async () => {
  await using worker = await ScriptedWorker.start();
  const peers = new Peers(ANYBODY, undefined, manualClock());
  const asked = peers.workers([worker.address]);
  const welcome = await worker.greeting();
  peers.close();
  welcome();
  assert.deepEqual(await asked, []);
  await worker.parting();
});

test('a silent server is waited for once, and then delays nobody', async (context) => {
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

test('what a server said before it fell silent is not told again', async (context) => {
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

test('a poll has another link than a call, whose outcome is unknown if the pool closes', async () => {
  await using worker = await ScriptedWorker.welcoming();
  const peers = new Peers(ANYBODY, undefined, manualClock());
  const call = peers.at([worker.address])[0]!.call({ kind: 'holdDataBlobs' });
  await worker.request();
  const asked = peers.workers([worker.address]);
  await worker.answerStatus({ term: 1 });
  await asked;
  peers.close();
  await assert.rejects(call, { code: 'CONNECTION_LOST', outcome: 'unknown' });
  assert.equal(worker.greetings, 2);
  assert.throws(() => peers.at([worker.address]), { code: 'CLOSED' });
});

test('one poll follows scribes that have left, through several changes of members, to the present one', async () => {
  const watch = new StatusWatch(['scribe:1'], async (address) => {
    const index = Number(address.at(-1));
    const configuration = { index, scribes: [{ address: `scribe:${Math.min(index + 1, 3)}` }] };
    const status = { scribeId: `s${index}`, commitIndex: index, configuration } as unknown as ScribeStatus;
    return { address, status, refusal: null };
  });
  await watch.poll();
  assert.equal(watch.answers[0]?.address, 'scribe:3');
});

test('a straggler gets the usual time if the others have failed', async () => {
  const scribes = ['one', 'two', 'slow'].map((address) => ({ address }));
  await askQuorum(scribes, 2, async ({ address }) => address === 'slow' && new Promise(() => {}));
  const { answers } = await askQuorum(scribes, 2, ({ address }) =>
    address === 'slow' ? pause(100) : Promise.reject(new Error('down')),
  );
  assert.equal(answers.length, 1);
});
