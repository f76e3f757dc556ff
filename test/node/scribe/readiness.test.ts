/** A scribe is ready only while it counts for the quorum. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ScribeReadiness } from '../../../src/node/scribe/readiness.ts';

const SOUND = { state: 'ok', noSpace: false } as const;
const led = (agreed: number, commit: number) => ({ agreed, commit, heardAt: 1000, leaderTimeoutMillis: 300 });

test('a scribe is not ready without a leader that speaks to it', () => {
  const readiness = new ScribeReadiness();
  assert.equal(readiness.whyNot(SOUND, null, 1000), 'this scribe hears from no leader');
  assert.equal(readiness.whyNot(SOUND, led(5, 5), 9000), 'this scribe hears from no leader');
  assert.equal(readiness.whyNot(SOUND, led(5, 5), 1400), null);
  assert.equal(readiness.whyNot({ ...SOUND, state: 'joining' }, led(5, 5), 1000), 'this scribe is joining');
});

test('a scribe is ready once it has caught up, may trail under load, and is not ready when it is stuck', () => {
  const readiness = new ScribeReadiness();
  assert.match(readiness.whyNot(SOUND, led(5, 105), 1000) ?? '', /5 of 105/);
  readiness.sample(led(5, 105));
  readiness.sample(led(190, 200));
  assert.equal(readiness.whyNot(SOUND, led(190, 210), 1000), null);
  readiness.sample(led(190, 210));
  assert.match(readiness.whyNot(SOUND, led(190, 210), 1000) ?? '', /behind/);
});

test('a scribe whose link broke must catch up again', () => {
  const readiness = new ScribeReadiness();
  readiness.sample(led(5, 5));
  readiness.forget();
  assert.match(readiness.whyNot(SOUND, led(5, 105), 1000) ?? '', /behind/);
});
