/** Tests how the timeline detects outages from the answers that clients get, on made-up calls. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CallOutcome } from '../../../src/tools/stress/store-access.ts';
import { RateWatch, Timeline } from '../../../src/tools/stress/timeline.ts';

test('the longest time without a successful write counts for one phase, despite reads', () => {
  const timeline = new Timeline();
  const start = performance.now();
  const answered = (isWrite: boolean, millis: number): void =>
    timeline.observe({
      isWrite,
      startMillis: start,
      endMillis: start + millis,
      outcome: { kind: 'answered', result: null },
    });
  answered(true, 1000);
  const closePhase = timeline.openPhase();
  answered(false, 2000);
  answered(true, 4000);
  answered(true, 4010);
  const { longestGapMillis, latencyMicros } = closePhase();
  assert.deepEqual([Math.round(longestGapMillis), latencyMicros.count], [3000, 3]);
  const closeNext = timeline.openPhase();
  answered(true, 4020);
  assert.equal(Math.round(closeNext().longestGapMillis), 10);
});

test('the rate is not back while calls trickle, nor before the burst that ends a silence', () => {
  const watch = new RateWatch(80);
  for (const [eighth, count] of [0, 1, 2, 3, 4, 4, 4, 4, 4, 90, 100, 110, 120].entries())
    watch.sample(eighth / 8, count);
  assert.equal(watch.backSeconds, 1);
});

test('the timeline records each gap between successful writes, including a gap that never ends', () => {
  const timeline = new Timeline();
  const startMillis = performance.now() - 1000 * timeline.seconds;
  const done = { kind: 'answered', result: null } as const;
  const lost = { kind: 'unknown', why: 'CONNECTION_LOST' } as const;
  for (const millis of [0, 1000, 3000, 3010, 5000, 6000, 9000])
    timeline.observe({
      isWrite: true,
      startMillis,
      endMillis: startMillis + millis,
      outcome: millis === 1000 || millis > 5000 ? lost : done,
    });
  assert.deepEqual(
    timeline.gaps.map(({ from, to }) => `${Math.round(from)}-${Math.round(to)}`),
    ['0-3', '3-5', '5-9'],
  );
});

test('the writes of one shard hide neither the outage nor the halt of another', () => {
  const timeline = new Timeline();
  const startMillis = performance.now();
  const write = (shard: number, millis: number, outcome: CallOutcome = { kind: 'answered', result: null }): void =>
    timeline.observe({ isWrite: true, startMillis, endMillis: startMillis + millis, outcome }, shard);
  for (const shard of [1, 2, 3]) write(shard, 0);
  const closePhase = timeline.openPhase();
  write(3, 1, { kind: 'not-executed', why: 'HALTED' });
  for (let millis = 100; millis <= 1000; millis += 100) write(1, millis);
  write(1, 2000);
  write(2, 2000);
  const { longestGapMillis } = closePhase();
  assert.equal(Math.round(longestGapMillis), 2000);
  assert.deepEqual(
    timeline.gaps.map(({ from, to }) => Math.round(to - from)),
    [2],
  );
  assert.deepEqual([...timeline.haltedShards], [3]);
});
