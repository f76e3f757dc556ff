/** Tests how a leader measures the time that each scribe takes to acknowledge an entry. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ScribeDelays } from '../../../src/node/worker/health/metrics.ts';

test('the median delays distinguish a slow scribe from a fast one', () => {
  const delays = new ScribeDelays();
  for (let index = 1; index <= 1000; index += 1) {
    delays.sent(index, index);
    delays.heard('scribe:fast', index, index + 0.01);
    if (index % 50 === 0) delays.heard('scribe:slow', index - 40, index);
  }
  delays.sample();
  assert.deepEqual(delays.mediansOf('scribe:fast'), [10]);
  const [slow = 0] = delays.mediansOf('scribe:slow');
  assert.ok(slow > 37_000 && slow < 43_000, `${slow} µs`);
});

test('a send time from before a change of leader is not used for the same index afterwards', () => {
  const delays = new ScribeDelays();
  delays.sent(5, 0);
  delays.forget();
  delays.heard('scribe:a', 5, 10_000);
  delays.sent(6, 10_000);
  delays.heard('scribe:a', 6, 10_002);
  delays.sample();
  const [median = 0] = delays.mediansOf('scribe:a');
  assert.ok(median < 2100, `${median} µs`);
});

test('the delays of a scribe that no longer answers are forgotten', () => {
  const delays = new ScribeDelays();
  delays.sent(1, 0);
  delays.heard('scribe:a', 1, 1);
  for (let at = 0; at < 121; at += 1) delays.sample();
  assert.deepEqual(delays.mediansOf('scribe:a'), []);
});

test('an untimed entry, such as a state hash, is not measured from the send time of the entry before it', () => {
  const delays = new ScribeDelays();
  delays.sent(1, 0);
  delays.heard('scribe:a', 1, 0.01);
  delays.sample();
  delays.heard('scribe:a', 2, 1000);
  delays.heard('scribe:forgotten', 2, 1000);
  delays.sample();
  delays.sent(3, 2000);
  delays.heard('scribe:a', 4, 2000.0101);
  delays.sample();
  assert.deepEqual(delays.mediansOf('scribe:a'), [10, 0, 10]);
  assert.deepEqual(delays.mediansOf('scribe:forgotten'), []);
});
