/** Tests how open and closed load loops measure a fake target that stalls or never answers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { runLoad } from '../../../src/tools/load/load.ts';
import type { Recorded } from '../../../src/tools/load/recorder.ts';
import { inVirtualTime } from '../../harness/virtual-time.ts';

const STALL_MILLIS = 400;
const LONGER_THAN_THE_LOAD_MILLIS = 1300;

const runVirtually: typeof runLoad = (target, options) => inVirtualTime(() => runLoad(target, options));

/** Loads a target that answers at once, but the tenth call only after a while. */
async function loadStallingTarget(rate: number | null, stallMillis = STALL_MILLIS): Promise<Recorded> {
  const answer = (first: number): Promise<void> => (first === 10 ? delay(stallMillis) : delay(1));
  const target = { caller: () => answer, acknowledged: () => undefined };
  return await runVirtually(target, { queueDepth: 1, rate, batch: 1, seconds: 1, warmupSeconds: 0 });
}

test('an open loop counts the calls that a stall delays, a closed loop only the one that stalls', async () => {
  const open = await loadStallingTarget(250);
  assert.ok(open.latencyMicros.p90 > 100_000, `p90 is ${open.latencyMicros.p90} µs: a tenth of the calls waited`);
  assert.ok(open.serviceMicros.p90 < 100_000, `p90 is ${open.serviceMicros.p90} µs once the calls were made`);
  const closed = await loadStallingTarget(null);
  assert.ok(closed.latencyMicros.p90 < 100_000, `p90 is ${closed.latencyMicros.p90} µs`);
  assert.ok(closed.longestGapMicros > 300_000, 'the stall shows as a gap');
});

// This test keeps the real timers, because only they can fire slightly early.
test('every second is reported, the last one too', async () => {
  const target = { caller: () => () => delay(1), acknowledged: () => undefined };
  const { perSecond } = await runLoad(target, { queueDepth: 1, rate: null, batch: 1, seconds: 1, warmupSeconds: 0 });
  assert.equal(perSecond.length, 1);
});

test('an unanswered call counts as failed, with its whole waiting time as latency', async () => {
  const answer = (first: number): Promise<void> => (first === 3 ? new Promise(() => {}) : delay(1));
  const target = { caller: () => answer, acknowledged: () => undefined };
  const options = { queueDepth: 2, rate: null, batch: 1, seconds: 1, warmupSeconds: 0, timeoutSeconds: 0.1 };
  const { errors, latencyMicros, openAtEnd } = await runVirtually(target, options);
  assert.deepEqual(errors, { DEADLINE_EXCEEDED: 1 });
  assert.ok(openAtEnd >= 1);
  assert.ok(latencyMicros.max > 1_000_000, `${latencyMicros.max} µs`);
});

test('an open loop counts the calls that were due when a target stalled for the rest of the time', async () => {
  const { latencyMicros, openAtEnd } = await loadStallingTarget(250, LONGER_THAN_THE_LOAD_MILLIS);
  assert.ok(openAtEnd > 100, `${openAtEnd} calls were open`);
  assert.ok(latencyMicros.p50 > 100_000, `p50 is ${latencyMicros.p50} µs`);
});

test('a call that fails after the load was stopped does not count as a failure', async () => {
  let fail = (_: Error): void => {};
  const open = new Promise((_, reject) => {
    fail = reject;
  });
  const options = { queueDepth: 1, rate: null, batch: 1, seconds: 1, warmupSeconds: 0, signal: AbortSignal.abort() };
  const { errors } = await runLoad({ caller: () => () => open, acknowledged() {} }, options);
  fail(new ScriptoriumError('CLOSED', 'the client was closed'));
  await assert.rejects(open);
  assert.deepEqual(errors, {});
});

test('a load without a time limit runs until it is aborted, and keeps its results', async () => {
  const stop = new AbortController();
  const target = {
    caller: () => () => new Promise((resolve) => setImmediate(resolve)),
    acknowledged: (_: unknown, first: number) => {
      if (first === 50) stop.abort();
    },
  };
  const options = { queueDepth: 1, rate: null, batch: 1, seconds: Infinity, warmupSeconds: 0, signal: stop.signal };
  assert.ok((await runLoad(target, options)).acknowledged >= 50);
});
