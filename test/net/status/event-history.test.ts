/** Tests the history of events and activity that a server keeps for its status, on a manual clock. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Durations } from '../../../src/base/durations.ts';
import { scribeKey } from '../../../src/core/messages.ts';
import { History } from '../../../src/net/status/event-history.ts';
import { ManualClock } from '../../harness/manual-clock.ts';

const peer = (scribeId: string) => ({ role: 'scribe', scribeId, storageUuid: scribeId }) as const;

test('a flapping link neither evicts leader events from the history nor grows it without bound', () => {
  const clock = new ManualClock();
  const history = new History(clock);
  history.led('w1', 3, 'elected');
  for (let at = 0; at < 1000; at += 1) {
    history.linkUp(scribeKey('a'), peer('a'));
    history.linkDown(scribeKey('a'));
    clock.advance(10);
  }
  history.led('w1', 3);
  const { events, runsMillis } = history.status();
  assert.deepEqual(events[0], { kind: 'leader', who: 'w1', term: 3, detail: 'elected', ageMillis: 10_000 });
  assert.equal(runsMillis, 10_000);
  assert.equal(events.length, 1 + 16 + 16);
});

test('the history reports the activity of each interval of the last four minutes', () => {
  const clock = new ManualClock();
  const history = new History(clock);
  const durations = new Durations();
  let total = 100;
  history.sample(() => total, durations);
  total += 7;
  durations.record(12);
  clock.advance(2000);
  total += 5;
  clock.advance(2500);
  const { activity } = history.status();
  assert.deepEqual(activity, {
    intervalMillis: 2000,
    ageMillis: 500,
    amounts: [7, 5],
    p50Micros: [12, 0],
    p99Micros: [12, 0],
    maxMicros: [12, 0],
  });
  clock.advance(600_000);
  assert.equal(history.status().activity.amounts.length, 120);
  history.stop();
  assert.deepEqual(clock.pending, []);
});
