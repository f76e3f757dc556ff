/** Tests the warnings in the report of a run and its explanations of slow seconds, on made-up runs. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Stages, stagesBetween } from '../../../src/node/worker/health/stages.ts';
import { aloneTable } from '../../../src/tools/bench/host-tables.ts';
import { outliersOf } from '../../../src/tools/bench/outliers.ts';
import type { BenchReport } from '../../../src/tools/bench/report.ts';
import { absencesOf, noticesOf, warningsOf } from '../../../src/tools/bench/summary.ts';
import type { SystemSample } from '../../../src/tools/bench/system-samples.ts';
import { DISK, HARDWARE, madeUpRun, madeUpStep, syncsOf } from './made-up-run.ts';

const run = await madeUpRun({ queueDepth: 1, millis: [1, 1, 1], callsPerSecond: 40 });
const warnings = (change: Partial<typeof run>): string => warningsOf({ ...run, ...change }).join();

test('a run warns of each noisy host', () => {
  const quiet = { host: 'vm1', seconds: 9, others: 0.1, stolen: 0.01 };
  const noise = [quiet, { ...quiet, host: 'vm2', others: 0.5 }, { ...quiet, host: 'vm3', stolen: 0.12 }];
  assert.match(warnings({ noise }), /^Other programs used 50 % .* of vm2 .*The hypervisor .* 12 % .* of vm3/);
});

test('scribes that share a drive are shown as one drive', () => {
  const scribes = HARDWARE.scribes.map((it) => (it.id === 'b' ? { ...it, host: 'vm1' } : it));
  const disks = aloneTable({ ...HARDWARE, scribes }).rows.flatMap(([name, p50]) => (p50 === '' ? [] : name));
  assert.deepEqual(disks, ['shared disk of a, b on vm1', 'c on vm3', 'a quorum of 2']);
});

test('a run warns of a slow disk that the quorum hides', () => {
  const scribes = HARDWARE.scribes.map((it) => (it.id === 'b' ? { ...it, disk: { ...DISK, p50Micros: 9000 } } : it));
  assert.match(warnings({ hardware: { ...HARDWARE, scribes } }), /^The disk of b on vm2 takes 9/);
});

test('a run says that it met fresh segments, unless a quorum of the scribes had others', () => {
  const withFresh = (...ids: string[]): string => {
    const scribes = HARDWARE.scribes.map((it) => ({ ...it, hasFreshSegments: ids.includes(it.id) }));
    return noticesOf({ ...run, hardware: { ...HARDWARE, scribes } }).join();
  };
  assert.match(withFresh('a', 'c'), /^The cluster was new, so the load began on fresh segment files/);
  assert.equal(withFresh('a'), '');
});

test('a run warns when its highest rate is too uncertain to be repeatable', () => {
  const rate = { ...run.answers[0]!, name: 'Highest rate', value: 100 };
  assert.match(
    warnings({ p99Micros: 50_000, answers: [{ ...rate, range: [89, 119] }] }),
    /another run may give anything from 89 writes\/s to 119 writes\/s/,
  );
  assert.match(warnings({ p99Micros: 50_000, answers: [{ ...rate, range: null }] }), /loads were too short/);
  assert.equal(warnings({ p99Micros: 50_000, answers: [{ ...rate, range: [94, 112] }] }), '');
});

test('a run warns of a p99 with too few samples', async () => {
  assert.match(warnings(await madeUpRun({ queueDepth: 1, millis: [1, 1, 1], callsPerSecond: 10 })), /only 30 samples/);
});

test('a run warns of a given rate that it did not reach', () => {
  const steps = run.steps.map((step) => ({ ...step, load: { ...step.load, rate: 100 } }));
  assert.match(warnings({ steps }), /^At 100\/s, only 40 a second were reached/);
});

test('a run warns of a leader or scribe that was away during one of its loads', () => {
  const step = run.steps[0]!;
  const without = (id: string): string =>
    warningsOf({
      ...run,
      steps: [step, { ...step, utilization: step.utilization.filter((it) => it.id !== id) }],
    }).join();
  assert.match(without('w1'), /^w1 on vm1 was not seen to lead/);
  assert.match(without('b'), /^Scribe b did not answer/);
});

test('the steps of an earlier layer have no leader, which is no absence', async () => {
  const run = await madeUpRun({ queueDepth: 1, callsPerSecond: 100, millis: [1] });
  const step = run.steps[0]!;
  const ofJournal = { ...step, load: { ...step.load, mode: 'DurableLog' }, utilization: [] };
  assert.deepEqual(absencesOf({ ...run, steps: [ofJournal, step] }), []);
});

test('stagesBetween covers only the batches between two statuses', () => {
  const stages = new Stages();
  for (const micros of [3, 9000, 9000, 9000, 9000]) stages.record('fsync', micros);
  const before = stages.histograms();
  for (const micros of [12, 3, 3]) stages.record('fsync', micros);
  const after = JSON.parse(JSON.stringify(stages.histograms()));
  assert.deepEqual(stagesBetween(before, after).fsync, { count: 3, p50Micros: 3, p99Micros: 12, maxMicros: 12 });
});

// The report explains unusually slow seconds, and names only causes that were observed at that time.

/** The calls of 00:42 and 00:43 take 200 ms, all others 2. */
const millis = Array.from({ length: 60 }, (_, second) => (second === 42 || second === 43 ? 200 : 2));
const stalled = madeUpStep({ queueDepth: 64, callsPerSecond: 10, millis });

const seeing = (seen: Partial<SystemSample>, from = 42, to = 43): BenchReport => ({
  ...stalled,
  samples: stalled.samples.map((typical, at) => (at >= from && at < to ? { ...typical, ...seen } : typical)),
});

for (const [step, seen] of [
  [
    { ...stalled, utilization: [{ ...stalled.utilization[2]!, stages: syncsOf(190_000) }] },
    'the longest write to a disk in this load took 190.0 ms',
  ],
  [seeing({ blockedMicros: 150_000 }), 'the process of the load stood still for 150.0 ms'],
  [seeing({ othersShare: 0.6 }), 'other programs used 60 % of the processors'],
  [seeing({ cpuSeconds: 0.1 }), 'the load and the servers used less than half of their usual CPU time'],
  [{ ...stalled, events: [{ seconds: 42.5, text: 'w2 leads instead of w1' }] }, 'w2 leads instead of w1'],
] as const)
  test(`two adjacent slow seconds are one outlier, explained by "${seen}"`, () => {
    assert.deepEqual(
      outliersOf(step).map(({ from, to, seen: said }) => [from, to, said]),
      [[42, 44, seen]],
    );
  });

test('an event at another time does not explain an outlier', () => {
  const step = { ...seeing({ blockedMicros: 190_000 }, 10, 11), events: [{ seconds: 10, text: 'a snapshot' }] };
  assert.equal(outliersOf(step)[0]?.seen, 'nothing that explains it');
});
