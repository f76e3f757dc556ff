/** Tests the benchmark plans on made-up systems: the search for the highest rate, and the sustained load. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { curves } from '../../../src/tools/bench/plans/curves.ts';
import { highestRate } from '../../../src/tools/bench/plans/highest-rate.ts';
import { sustain } from '../../../src/tools/bench/plans/sustain.ts';
import { runPlan } from '../../../src/tools/bench/run.ts';
import { UNOBSERVED } from '../../../src/tools/bench/subjects/kv.ts';
import { dropIn } from '../../../src/tools/load/series.ts';
import { ownReading } from '../../../src/tools/load/subject.ts';
import { DISK, describeRun, HARDWARE, madeUpRun, madeUpStep } from './made-up-run.ts';

const [fast, slow] = [1, 100].map((millis) =>
  madeUpStep({ queueDepth: 1, callsPerSecond: 1, millis: [millis, millis, millis] }),
);

/** The outcome of a trial: true if fast, false if overloaded, or its p99 in milliseconds with a fast median. */
type Outcome = boolean | number;

function search(outcomeOf: (rate: number, trial: number, length: number) => Outcome, kept = fast!) {
  let trial = 0;
  return highestRate({
    p99Micros: 50_000,
    hardware: HARDWARE,
    closed: { ...slow!, result: { ...slow!.result, throughput: 16_000 } },
    lowestRate: 20,
    async measure(rate, length) {
      const outcome = outcomeOf(rate, trial++, length);
      if (outcome === false) return slow!;
      const latencyMicros = { ...kept.result.latencyMicros, ...(outcome !== true && { p99: 1000 * outcome }) };
      return { ...kept, load: { ...kept.load, rate: 1 }, result: { ...kept.result, latencyMicros } };
    },
  });
}

test('the search finds a rate just below the capacity, whether it starts above or below', async () => {
  for (const capacity of [90, 1100, 37_000, 2_400_000]) {
    const { value, range, limit } = await search((rate) => rate <= capacity);
    assert.ok(value <= capacity && value > 0.85 * capacity, `${value} of ${capacity}`);
    assert.ok(range![0] <= value && value < range![1] && range![1] < 1.3 * range![0], `${range} of ${capacity}`);
    assert.equal(limit?.kind, 'disk-latency');
  }
});

test('a stall of three trials at any time either barely lowers the result or widens its range', async () => {
  for (let stalled = 0; stalled < 30; stalled += 1) {
    const { value, range } = await search((rate, trial) => rate <= 16_000 && Math.abs(trial - stalled) > 1);
    assert.ok(
      value > 13_000 || (value > 8000 && range![1] > 1.2 * range![0]),
      `${value} after a stall in trial ${stalled}`,
    );
  }
});

test('after a stall that has failed five long trials, the search climbs again', async () => {
  let long = 0;
  const { value } = await search((rate, _, length) => (length < 1 || ++long > 5) && rate <= 16_000);
  assert.ok(value > 0.7 * 16_000, `${value}`);
});

test('a rate that holds only in short trials widens the range but is not the result', async () => {
  const { value, range } = await search((rate, _, length) => rate <= (length > 1 ? 20_000 : 40_000));
  assert.ok(value <= 20_000 && range![1] > 30_000, `${value} in ${range}`);
});

test("a lucky and an unlucky search have each other's result in their range when pauses decide the p99", async () => {
  const withTail = (millis: number) => search((rate) => rate <= 10_000 || (rate <= 16_000 && millis));
  const both = [await withTail(45), await withTail(55)];
  assert.ok(both[0]!.value > 1.4 * both[1]!.value);
  for (const { range } of both)
    for (const { value } of both) assert.ok(range![0] <= value && value <= range![1], `${value} in ${range}`);
});

test('the search finds no rate if the p99 always misses the goal, however fast the median is', async () => {
  const { value, range } = await search(() => 200);
  assert.ok(value === 0 && range![1] < 100, `${value} in ${range}`);
});

test('a p99 that is near the goal at any rate, as over a long link, does not widen the range', async () => {
  const { range } = await search((rate) => rate <= 16_000 && 45);
  assert.ok(range![1] < 1.3 * range![0], `${range}`);
});

test('a rate from trials of a second has no range, so that no comparison trusts it', async () => {
  const brief = madeUpStep({ queueDepth: 1, callsPerSecond: 1, millis: [1] });
  assert.equal((await search((rate) => rate <= 16_000, brief)).range, null);
});

test('the search reports zero and the limit if every trial is overloaded', async () => {
  const { value, limit } = await search(() => false);
  assert.deepEqual([value, limit?.kind], [0, 'disk-latency']);
});

test('dropIn finds a lasting drop, but not a dip, a final stall, a rise or a drift', () => {
  const levels = (...parts: (readonly [seconds: number, level: number])[]): number[] =>
    parts.flatMap(([length, level]) => Array.from({ length }, (_, at) => level * (1 + (at % 5) / 20)));
  assert.equal(dropIn(levels([200, 100], [400, 40])), 200);
  assert.equal(dropIn(levels([8, 100], [592, 40])), 8);
  assert.equal(dropIn(levels([300, 100], [200, 10], [100, 100])), null);
  assert.equal(dropIn(levels([595, 100], [5, 0])), null);
  assert.equal(dropIn(levels([300, 40], [300, 100])), null);
  assert.equal(dropIn(levels([300, 100], [300, 85])), null);
  assert.equal(dropIn([]), null);
});

test('a sustained load blames disk bandwidth only after a drop, and points to the part after it', async () => {
  async function inTheEnd(callsPerSecond: number) {
    const run = await madeUpRun();
    const scribes = HARDWARE.scribes.map((it) => ({ ...it, disk: { ...DISK, bytesPerSecond: 4096 * callsPerSecond } }));
    await sustain({ ...fast!.load, seconds: 8, warmupSeconds: 0 })({
      run,
      system: { ...UNOBSERVED, hardware: async () => ({ ...HARDWARE, scribes }) },
      workload: 'append',
      signal: new AbortController().signal,
      begin() {},
      async measure() {
        const calls = run.steps.length < 4 ? 1000 : callsPerSecond;
        run.steps.push(madeUpStep({ queueDepth: 64, callsPerSecond: calls, millis: [0.5] }));
        return run.steps.at(-1)!;
      },
    });
    const { limit, time } = run.answers[2]!;
    return { kind: limit?.kind, part: run.steps.findIndex((it) => it.time === time) };
  }
  assert.notEqual((await inTheEnd(1000)).kind, 'disk-bandwidth');
  assert.deepEqual(await inTheEnd(300), { kind: 'disk-bandwidth', part: 4 });
});

test('a search waits a limited time while the state is rebuilt for a snapshot', async () => {
  async function readingsBeforeLoad(rebuilding: number): Promise<number> {
    let asked = 0;
    let askedAtLoad = -1;
    const reading = ownReading();
    const readings = async () => [{ ...reading, usage: { ...reading.usage, isRebuilding: ++asked <= rebuilding } }];
    const unanswered = { ...fast!, result: { ...fast!.result, acknowledged: 0 } };
    await curves({ p99Micros: 1, seconds: 2.4, calls: [{ batch: 1, blockSize: 16 }] })({
      run: await madeUpRun(),
      system: { ...UNOBSERVED, readings },
      workload: 'append',
      signal: new AbortController().signal,
      begin() {},
      async measure() {
        askedAtLoad = asked;
        return unanswered;
      },
    });
    return askedAtLoad;
  }
  assert.deepEqual(await Promise.all([0, 1, Infinity].map(readingsBeforeLoad)), [1, 2, 3]);
});

test('a run ends with the first load that has only failures, and reports them', async () => {
  const refuse = () => Promise.reject(new ScriptoriumError('NO_SPACE', 'the disk is full'));
  const target = () => ({ caller: () => refuse, acknowledged() {} });
  const subject = { mode: 'full', system: UNOBSERVED, target, readBack: refuse, async close() {} };
  const plan = sustain({ queueDepth: 1, batch: 1, blockSize: 16, rate: null, seconds: 3, warmupSeconds: 0 });
  const silent = { note() {}, progress() {}, signal: new AbortController().signal };
  const run = await runPlan(subject, plan, {
    ...silent,
    workload: 'append',
    compressibility: 100,
    others: [],
  });
  assert.deepEqual([run.steps.length, run.isComplete], [1, false]);
  assert.match(describeRun(run), /Calls failed.*NO_SPACE/);
});
