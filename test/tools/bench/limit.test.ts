/** What is blamed for the result of a run, on made-up figures. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Stages, stagesBetween } from '../../../src/node/worker/health/stages.ts';
import { limitOf } from '../../../src/tools/bench/findings.ts';
import { limitOfStep } from '../../../src/tools/bench/limit.ts';
import { madeUpRun, madeUpStep, stagesWith } from './made-up-run.ts';

function limitWith(loadAverage: number, othersShare: number): string {
  const run = madeUpRun({ outstanding: 1, millis: [1, 1, 1], callsPerSecond: 10, stages: stagesWith('fsync') });
  const steps = run.steps.map((step) => ({
    ...step,
    environment: { ...step.environment, loadAverage },
    samples: step.samples.map((second) => ({ ...second, othersShare })),
  }));
  return limitOf({ ...run, steps })?.what ?? '';
}

test('other programs are the limit only if they ran during the measurement, not if they had ended before', () => {
  assert.equal(limitWith(100, 0.5), 'other programs, which used 50 % of the processors');
  assert.match(limitWith(100, 0), /^the disk/);
  assert.match(limitWith(0, 0.5), /^the disk/);
});

/** A call takes 6 ms, of which the stage `slow` takes 5. */
function limitOnCluster(slow: string, networkMicros: number, busyShare: number): string | undefined {
  const step = madeUpStep({ outstanding: 1, millis: [6], callsPerSecond: 10, stages: stagesWith(slow) });
  const allows = { networkMicros, latencyMicros: null, diskBytesPerSecond: null };
  const place = { loadHost: 'vm1', leader: 'w1', loadRoundTripMicros: 0, roundTripsBy: 'handshakes' } as const;
  return limitOfStep({ ...step, cluster: { ...place, hosts: [], allows, busyShare } })?.kind;
}

test('the network is the limit of a running cluster only if its round trips account for the wait', () => {
  assert.equal(limitOnCluster('quorum', 4000, 1), 'network');
  assert.equal(limitOnCluster('fsync', 4000, 0), 'disk');
  assert.equal(limitOnCluster('quorum', 200, 1), 'processors');
  assert.equal(limitOnCluster('quorum', 200, 0), 'servers');
});

test('the stages between two statuses are those of the batches between them', () => {
  const stages = new Stages();
  for (const micros of [3, 9000, 9000, 9000, 9000]) stages.record('fsync', micros);
  const before = stages.histograms();
  for (const micros of [12, 3, 3]) stages.record('fsync', micros);
  const after = JSON.parse(JSON.stringify(stages.histograms()));
  assert.deepEqual(stagesBetween(before, after).fsync, { count: 3, p50Micros: 3, p99Micros: 12, maxMicros: 12 });
});
