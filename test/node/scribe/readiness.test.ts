/** Tests the readiness of a scribe, which is ready only while it counts towards the quorum. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ScribeReadiness } from '../../../src/node/scribe/readiness.ts';

const SOUND = { state: 'ok', noSpace: false, isSettled: true } as const;
const led = (agreed: number, commit: number) => ({ agreed, commit, lastMessageAt: 1000, leaderTimeoutMillis: 300 });

test('a scribe is ready only if it has recently received a message from a leader', () => {
  const readiness = new ScribeReadiness();
  assert.equal(readiness.whyNot(SOUND, null, 1000), 'this scribe hears from no leader');
  assert.equal(readiness.whyNot(SOUND, led(5, 5), 9000), 'this scribe hears from no leader');
  assert.equal(readiness.whyNot(SOUND, led(5, 5), 1400), null);
});

test('a scribe that is still joining is not ready', () => {
  const readiness = new ScribeReadiness();
  assert.equal(readiness.whyNot({ ...SOUND, state: 'joining' }, led(5, 5), 1000), 'this scribe is joining');
});

test('a scribe that is behind is ready only while it keeps up with the previous sample of the commit index', () => {
  const readiness = new ScribeReadiness();
  assert.match(readiness.whyNot(SOUND, led(5, 105), 1000) ?? '', /at index 5, .* at index 105/);
  readiness.sample(led(5, 105));
  readiness.sample(led(190, 200));
  assert.equal(readiness.whyNot(SOUND, led(190, 210), 1000), null);
  readiness.sample(led(190, 210));
  assert.match(readiness.whyNot(SOUND, led(190, 210), 1000) ?? '', /behind/);
});

test('a scribe whose link broke is not ready until it has caught up again', () => {
  const readiness = new ScribeReadiness();
  readiness.sample(led(5, 5));
  readiness.forget();
  assert.match(readiness.whyNot(SOUND, led(5, 105), 1000) ?? '', /behind/);
});

test('a new voter is not ready while the former voters still count', () => {
  const readiness = new ScribeReadiness();
  assert.match(readiness.whyNot({ ...SOUND, isSettled: false }, led(5, 5), 1000) ?? '', /former voters still count/);
});
