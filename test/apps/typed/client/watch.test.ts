/** Watched queries, without a cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_WAITING_READS } from '../../../../src/apps/typed/client/watches.ts';
import { localShop } from './local-shop.ts';

const idle = (): Promise<void> => new Promise(setImmediate);

test('watchers share one request for each client and one evaluation, and hear only of changes', async () => {
  const { commands, connect, counts } = localShop();
  const watchers = Array.from({ length: 10 }, connect).flatMap(({ watch }) =>
    Array.from({ length: 100 }, () => watch.holder('A1')),
  );
  await Promise.all(watchers.map((watcher) => watcher.next()));
  const next = Promise.all(watchers.map((watcher) => watcher.next()));
  await idle();
  assert.equal(counts.openReads, 10);
  counts.evaluations = 0;
  await commands.tick();
  await idle();
  await commands.hold({ seat: 'A1', user: 'ann' });
  assert.ok((await next).every(({ value }) => value === 'ann'));
  assert.equal(counts.evaluations, 2);
});

test('a slow watcher costs nothing, and goes on with the last answer', async () => {
  const { commands, watch, counts } = localShop();
  const watcher = watch.count();
  assert.equal((await watcher.next()).value, 0);
  for (let count = 0; count < 100; count++) await commands.tick();
  assert.deepEqual([counts.openReads, counts.evaluations], [0, 1]);
  assert.equal((await watcher.next()).value, 100);
});

test('a new watcher does not take an answer that was under way before it began', async () => {
  const { commands, watch, network } = localShop();
  const delayed: (() => void)[] = [];
  network.deliver = () => new Promise((resolve) => void delayed.push(resolve));
  const early = watch.count().next();
  await idle();
  network.deliver = () => {};
  await commands.tick();
  const late = watch.count().next();
  await idle();
  for (const deliver of delayed) deliver();
  assert.deepEqual([(await early).value, (await late).value], [0, 1]);
});

test('a signal or `return` ends a watcher that waits, frees all, and leaves the others', async () => {
  const { commands, watch, counts } = localShop();
  const stop = new AbortController();
  const watchers = [watch.count(undefined, { signal: stop.signal }), watch.count(), watch.count()] as const;
  await Promise.all(watchers.map((watcher) => watcher.next()));
  const [aborted, returned, kept] = watchers.map((watcher) => watcher.next());
  await idle();
  stop.abort();
  await watchers[1].return();
  assert.deepEqual([(await aborted)?.done, (await returned)?.done], [true, true]);
  await commands.tick();
  assert.equal((await kept)?.value, 1);

  void watchers[2].next();
  await idle();
  await watchers[2].return();
  await idle();
  counts.evaluations = 0;
  await commands.tick();
  assert.deepEqual([counts.openReads, counts.evaluations], [0, 0]);
});

test('watchers of more inputs than may wait alone share one request, and are told all the same', async () => {
  const { commands, watch, counts } = localShop();
  const seats = Array.from({ length: MAX_WAITING_READS + 200 }, (_, at) => `seat ${at}`);
  const watchers = seats.map((seat) => watch.holder(seat));
  await Promise.all(watchers.map((watcher) => watcher.next()));
  const next = Promise.all(watchers.map(async (watcher) => (await watcher.next()).value));
  await idle();
  assert.equal(counts.openReads, MAX_WAITING_READS + 1);
  await Promise.all(seats.map((seat) => commands.hold({ seat, user: seat })));
  assert.deepEqual(await next, seats);
});
