/** What the report of a run finds. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Stages, stagesBetween } from '../../../src/node/worker/health/stages.ts';
import { findingsOf, limitOf } from '../../../src/tools/bench/findings.ts';
import { limitOfStep } from '../../../src/tools/bench/limit.ts';
import { outliersOf } from '../../../src/tools/bench/outliers.ts';
import type { BenchReport } from '../../../src/tools/bench/report.ts';
import type { SystemSample } from '../../../src/tools/bench/system-samples.ts';
import { madeUpRun, madeUpStep, stagesWith } from './made-up-run.ts';

// What is blamed for the result of a run, on made-up figures.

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

// The report says what happened in a second that stands out, and names only what was seen.

/** The calls of 00:42 and 00:43 take 200 ms, all others 2. */
const millis = Array.from({ length: 60 }, (_, second) => (second === 42 || second === 43 ? 200 : 2));
const stalled = madeUpStep({ outstanding: 64, callsPerSecond: 10, millis });

const seeing = (seen: Partial<SystemSample>, from = 42, to = 43): BenchReport => ({
  ...stalled,
  samples: stalled.samples.map((typical, at) => (at >= from && at < to ? { ...typical, ...seen } : typical)),
});

for (const [step, seen] of [
  [seeing({ longestFsyncMicros: 190_000 }, 42, 60), 'the disk of a scribe took 190.0 ms for a write'],
  [seeing({ blockedMicros: 150_000 }), 'the process of the load stood still for 150.0 ms'],
  [seeing({ othersShare: 0.6 }), 'other programs used 60 % of the processors'],
  [seeing({ cpuSeconds: 0.1 }), 'the load and the servers used less than half of their usual CPU time'],
  [{ ...stalled, events: [{ seconds: 42.5, text: 'w2 leads instead of w1' }] }, 'w2 leads instead of w1'],
] as const)
  test(`two slow seconds are one moment, in which ${seen}`, () => {
    assert.deepEqual(
      outliersOf(step).map(({ from, to, seen: said }) => [from, to, said]),
      [[42, 44, seen]],
    );
  });

test('what happened at another time explains nothing', () => {
  const step = { ...seeing({ longestFsyncMicros: 190_000 }, 10, 60), events: [{ seconds: 10, text: 'a snapshot' }] };
  assert.equal(outliersOf(step)[0]?.seen, 'nothing that explains it');
});

test('the findings name the worst moment by its time, or say that there is none', () => {
  const even = madeUpRun({ outstanding: 64, callsPerSecond: 10, millis: [2, 3, 2] });
  assert.ok(findingsOf(even).includes('No second stands out from the others.'));
  assert.match(
    findingsOf({ ...even, steps: [stalled] }).join('\n'),
    /^At 00:42 of 64 at once, a call took 200\.\d ms/m,
  );
});
