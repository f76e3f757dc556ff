/** Tests how far a leader slows writes for a scribe that is behind. The whole system is tested in sim/system. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CatchUpPace } from '../../../src/node/worker/proposals/catch-up-throttle.ts';

const MEGABYTE = 1e6;
const WRITERS = 96 * MEGABYTE;
const UNLIMITED = Number.POSITIVE_INFINITY;

/**
 * Returns the limit after each second. The writers go as fast as the limit allows, up to `WRITERS` bytes per second.
 * The scribe never catches up, and says that it has received `receives(second)` bytes in each second.
 */
function limitsOver(seconds: number, receives: (second: number) => number, heldBytes = 1e12): number[] {
  const pace = new CatchUpPace();
  const limits: number[] = [];
  let committedBytes = 0;
  let receivedBytes = 0;
  for (let second = 0; second < seconds; second++) {
    committedBytes += Math.min(WRITERS, limits.at(-1) ?? UNLIMITED);
    receivedBytes += receives(second);
    limits.push(pace.next({ millis: 1000 * second, committedBytes, receivedBytes, heldBytes }));
  }
  return limits;
}

const isNeverSlowed = (limits: readonly number[]): boolean => limits.every((limit) => limit === UNLIMITED);

test('writes are not slowed for a scribe that closes the gap by itself', () => {
  assert.ok(isNeverSlowed(limitsOver(60, () => 1.5 * WRITERS)));
});

test('after five seconds in which the gap has not closed, writes are limited to a third of the rate of the scribe', () => {
  const limits = limitsOver(60, () => WRITERS);
  assert.ok(isNeverSlowed(limits.slice(0, 5)));
  assert.deepEqual(new Set(limits.slice(5)), new Set([WRITERS / 3]));
});

test('writes are slowed for a fast scribe that has received all data twice, and is still behind', () => {
  const limits = limitsOver(25, () => 1.5 * WRITERS, 15 * WRITERS);
  assert.ok(isNeverSlowed(limits.slice(0, 21)));
  assert.equal(limits.at(-1), WRITERS / 2);
});

for (const [name, bytes] of [
  ['receives nothing', 0],
  ['only trickles', WRITERS / 20],
  ['counts backwards', -WRITERS],
] as const)
  test(`writes are not slowed for a scribe that ${name}`, () => {
    assert.ok(isNeverSlowed(limitsOver(60, () => bytes)));
  });

test('the limit ends two seconds after the scribe has stalled', () => {
  const limits = limitsOver(60, (second) => (second < 20 ? WRITERS : 0));
  assert.notEqual(limits[19], UNLIMITED);
  assert.ok(isNeverSlowed(limits.slice(21)));
});

test('a scribe that gets ever slower cannot push writes below 1/32 of their rate', () => {
  const lowest = Math.min(...limitsOver(300, (second) => WRITERS * 0.95 ** second));
  assert.ok(lowest >= WRITERS / 32 && lowest < WRITERS / 16, `${lowest} bytes per second`);
});

test('a scribe that claims progress forever slows writes only for a limited time', () => {
  const limits = limitsOver(600, () => WRITERS / 2, 10 * WRITERS);
  assert.notEqual(limits[10], UNLIMITED);
  assert.ok(isNeverSlowed(limits.slice(100)));
});
