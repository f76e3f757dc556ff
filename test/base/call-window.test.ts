/** Tests `CallWindow` with calls that end only when the test says so. */
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { test } from 'node:test';
import { nextTurn } from '../../src/base/clock.ts';
import { CallWindow } from '../../src/journal.ts';

function heldCalls() {
  const begun: { readonly item: number; resolve(result: number): void; reject(error: unknown): void }[] = [];
  const call = (item: number) => new Promise<number>((resolve, reject) => begun.push({ item, resolve, reject }));
  return { begun, call, items: () => begun.map(({ item }) => item) };
}

test('calls wait for room, begin in their order, and get their own results', async () => {
  const { begun, call, items } = heldCalls();
  const window = new CallWindow(2);
  const results = Promise.allSettled([1, 2, 3, 4].map((item) => window.run(() => call(item))));
  assert.deepEqual([items(), window.waiting], [[1, 2], 2]);
  begun[1]!.reject('refused');
  await nextTurn();
  assert.deepEqual([items(), window.waiting], [[1, 2, 3], 1]);
  for (const at of [0, 2, 3]) {
    begun[at]!.resolve(10 * at);
    await nextTurn();
  }
  assert.deepEqual(
    (await results).map((it) => (it.status === 'fulfilled' ? it.value : it.reason)),
    [0, 'refused', 20, 30],
  );
});

test('a producer reads one item ahead, stops at a failure, and waits for its other calls', async () => {
  const { begun, call, items } = heldCalls();
  let taken = 0;
  function* endless() {
    for (;;) yield ++taken;
  }
  let outcome: unknown = 'pending';
  const done = new CallWindow(2).forEach(endless(), call).catch((error: unknown) => {
    outcome = error;
  });
  await nextTurn();
  assert.deepEqual([items(), taken], [[1, 2], 3]);
  begun[0]!.reject('full');
  await nextTurn();
  assert.deepEqual([items(), outcome], [[1, 2], 'pending']);
  begun[1]!.resolve(0);
  await done;
  assert.equal(outcome, 'full');
});

test('a call never overtakes a call that has waited, in whichever microtask it comes', async () => {
  for (let microtasks = 0; microtasks < 8; microtasks += 1) {
    const { begun, call, items } = heldCalls();
    const window = new CallWindow(2);
    for (const item of [1, 2, 3]) void window.run(() => call(item));
    for (const { resolve } of begun) resolve(0);
    for (let waited = 0; waited < microtasks; waited += 1) await Promise.resolve();
    void window.run(() => call(4));
    await nextTurn();
    assert.deepEqual(items(), [1, 2, 3, 4]);
  }
});

test('a call that has waited runs in the asynchronous context of its own caller', async () => {
  const request = new AsyncLocalStorage<number>();
  const window = new CallWindow(1);
  const seen = [1, 2, 3].map((id) => request.run(id, () => window.run(async () => request.getStore())));
  assert.deepEqual(await Promise.all(seen), [1, 2, 3]);
});

test('a producer reports a failure while its source has no item to give', async () => {
  async function* silent() {
    yield 1;
    await new Promise(() => {});
  }
  await assert.rejects(
    new CallWindow(2).forEach(silent(), () => Promise.reject(new Error('full'))),
    /full/,
  );
});

test('a window needs room for at least one call', () => {
  assert.throws(() => new CallWindow(0), { code: 'BAD_OPTION' });
});
