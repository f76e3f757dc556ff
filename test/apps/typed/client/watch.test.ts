/** Tests watched queries, with `localShop` in place of a cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_WAITING_READS } from '../../../../src/apps/typed/client/watches.ts';
import { localShop } from './local-shop.ts';

const idle = (): Promise<void> => new Promise(setImmediate);

test('watchers of a query share one request per client and one evaluation per change', async () => {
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

test('a slow watcher causes no work, and resumes with the latest answer', async () => {
  const { commands, watch, counts } = localShop();
  const watcher = watch.count();
  assert.equal((await watcher.next()).value, 0);
  for (let count = 0; count < 100; count++) await commands.tick();
  assert.deepEqual([counts.openReads, counts.evaluations], [0, 1]);
  assert.equal((await watcher.next()).value, 100);
});

test('a new watcher does not get an answer that was in flight before it started', async () => {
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

test('ending a watcher', async (context) => {
  const { commands, watch, counts } = localShop();
  const stop = new AbortController();
  const watchers = [watch.count(undefined, { signal: stop.signal }), watch.count(), watch.count()] as const;
  await Promise.all(watchers.map((watcher) => watcher.next()));
  const [aborted, returned, kept] = watchers.map((watcher) => watcher.next());
  await idle();
  await context.test('a signal or `return` ends a waiting watcher without affecting the others', async () => {
    stop.abort();
    await watchers[1].return();
    assert.deepEqual([(await aborted)?.done, (await returned)?.done], [true, true]);
    await commands.tick();
    assert.equal((await kept)?.value, 1);
  });

  await context.test('the request ends with the last watcher', async () => {
    void watchers[2].next();
    await idle();
    await watchers[2].return();
    await idle();
    counts.evaluations = 0;
    await commands.tick();
    assert.deepEqual([counts.openReads, counts.evaluations], [0, 0]);
  });
});

test('watchers beyond the limit of waiting reads share one request, and still get changes', async () => {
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
