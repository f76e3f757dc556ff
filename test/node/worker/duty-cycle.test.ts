/** Tests `DutyCycle`, which spreads background work over time by pausing between items, on a manual clock. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DutyCycle } from '../../../src/node/worker/snapshots/duty-cycle.ts';
import { ManualClock } from '../../harness/manual-clock.ts';

/** Processes 200 items that take 5 ms each. Returns the total time, including the pauses. */
async function useItems(isUrgent: boolean, isServing: (millis: number) => boolean): Promise<number> {
  const clock = new ManualClock();
  const began = clock.now();
  const setTimer = (millis: number, callback: () => void): (() => void) => {
    clock.advance(millis);
    callback();
    return () => {};
  };
  let calls = 0;
  const served = (): number => (isServing(clock.now() - began) ? ++calls : calls);
  const duty = new DutyCycle({ now: () => clock.now(), setTimer }, { isUrgent: () => isUrgent, served });
  const items = async function* (): AsyncGenerator<number, void> {
    for (let item = 0; item < 200; item += 1) yield item;
  };
  let next = 0;
  for await (const item of duty.spread(items())) {
    assert.equal(item, next++);
    clock.advance(5);
  }
  assert.equal(next, 200);
  return clock.now() - began;
}

test('background work takes a fifth of the time while the worker serves calls', async () => {
  assert.equal(await useItems(false, () => true), 5000);
});

test('a step of known duration earns a rest, less the time for which it has waited', async () => {
  const rests: number[] = [];
  const setTimer = (millis: number, callback: () => void): (() => void) => {
    rests.push(millis);
    callback();
    return () => {};
  };
  const duty = new DutyCycle({ now: () => 0, setTimer }, { isUrgent: () => false, served: () => 0 });
  for (const waitedMillis of [0, 5, 8, 100]) await duty.restAfter(2, waitedMillis);
  assert.deepEqual(rests, [8, 3]);
});

test('urgent background work does not pause', async () => {
  assert.equal(await useItems(true, () => true), 1000);
});

test('background work stops pausing when the worker has been idle for half a second', async () => {
  assert.equal(await useItems(false, () => false), 500 + 180 * 5);
});

test('background work pauses again when an idle worker begins to serve calls', async () => {
  assert.equal(await useItems(false, (millis) => millis > 1000), 1000 + 80 * 25);
});
