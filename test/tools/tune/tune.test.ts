/** Tests what `tune` concludes from measurements. The measurements are made up, so that the right answer is known. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { median } from '../../../src/base/statistics.ts';
import { describePage } from '../../../src/cli/report-text.ts';
import { pageOf } from '../../../src/ops/web/report-page.ts';
import { UNOBSERVED } from '../../../src/tools/bench/subjects/kv.ts';
import { LOCAL_LOG, localHardware } from '../../../src/tools/load/hardware.ts';
import { rangeOfMedian } from '../../../src/tools/load/median-range.ts';
import { ownReading } from '../../../src/tools/load/subject.ts';
import type { Reading } from '../../../src/tools/load/utilization.ts';
import { type Goal, parseGoal } from '../../../src/tools/tune/goal.ts';
import { chooseLoad, contendersOf, isFarBeyond, type Point } from '../../../src/tools/tune/load-choice.ts';
import { tunePage } from '../../../src/tools/tune/page.ts';
import {
  loadsFor,
  type Tunable,
  type TuneOptions,
  type TuneReport,
  Tuning,
  verdictOf,
} from '../../../src/tools/tune/tune.ts';
import { inVirtualTime } from '../../harness/virtual-time.ts';

/** Returns a measured load whose median is half of `millis`, and whose other percentiles equal `millis`. */
function point(queueDepth: number, batch: number, throughput: number, millis: number): Point {
  const micros = millis * 1000;
  const latencyMicros = {
    count: 1000,
    p50: micros / 2,
    p90: micros,
    p99: micros,
    p999: micros,
    p9999: micros,
    max: micros,
  };
  return { queueDepth, batch, throughput, latencyMicros, calmestMicros: latencyMicros };
}

const SINGLE = [point(1, 1, 1000, 1), point(8, 1, 7000, 1.2), point(64, 1, 39_000, 2), point(128, 1, 40_000, 4)];
const BATCHED = [point(8, 64, 100_000, 6), point(16, 64, 104_000, 12), point(32, 64, 105_000, 24)];

describe('tune', () => {
  test('parses a goal', () => {
    assert.equal(parseGoal('max-throughput'), null);
    assert.deepEqual(parseGoal('p99<2ms'), { percentile: 'p99', belowMicros: 2000, text: 'p99<2ms' });
    assert.deepEqual(parseGoal('p99.9 < 1.5 s'), { percentile: 'p999', belowMicros: 1_500_000, text: 'p99.9 < 1.5 s' });
    for (const text of ['', 'p98<2ms', 'p99<0ms', 'p99<2', 'p99>2ms', 'toString<1ms', 'fast'])
      assert.equal(parseGoal(text), undefined, text);
  });

  test('chooses the simplest of the loads that cannot be told apart', () => {
    assert.equal(chooseLoad(SINGLE, null), SINGLE[2]);
    assert.equal(chooseLoad([...SINGLE, ...BATCHED], null), BATCHED[0]);
    const single = point(4096, 1, 96_000, 50);
    assert.equal(chooseLoad([...BATCHED, single], null), single);
    assert.equal(chooseLoad([], null), undefined);
  });

  test('chooses the fastest load that meets a goal with a margin, or else the load with the lowest latency', () => {
    const choose = (text: string) => chooseLoad([...SINGLE, ...BATCHED], parseGoal(text) as Goal);
    assert.equal(choose('p99<3ms'), SINGLE[2]);
    assert.equal(choose('p99<2.1ms'), SINGLE[1]);
    assert.equal(choose('p50<5ms'), BATCHED[0]);
    assert.equal(choose('p99<1ms'), SINGLE[0]);
  });

  test('measures again the loads that could still be the best', () => {
    assert.deepEqual(contendersOf([...SINGLE, ...BATCHED], null), BATCHED);
    // A load that just misses the margin may keep it the next time; one with half the throughput cannot win.
    assert.deepEqual(contendersOf([...SINGLE, ...BATCHED], parseGoal('p99<2.1ms') as Goal), [SINGLE[1], SINGLE[2]]);
    assert.deepEqual(contendersOf(SINGLE, parseGoal('p99<0.1ms') as Goal), [SINGLE[0]]);
    assert.deepEqual(contendersOf([], null), []);
  });

  test('measures a load again if only some of its windows missed the target', () => {
    const stalled = { ...point(8, 64, 100_000, 50), calmestMicros: SINGLE[0]!.latencyMicros };
    assert.ok(contendersOf([...SINGLE, stalled], parseGoal('p99<3ms') as Goal).includes(stalled));
  });

  test('measures a load only once if it is far beyond the best load of its batch size', () => {
    const all = [...SINGLE, ...BATCHED];
    assert.deepEqual(
      [64, 256, 512].map((queueDepth) => isFarBeyond({ queueDepth, batch: 1 }, all)),
      [false, false, true],
    );
    assert.equal(isFarBeyond({ queueDepth: 4096, batch: 8 }, all), false);
  });

  test('tries only loads that fit into the memory of a worker', () => {
    const small = loadsFor(256);
    for (const queueDepth of [1, 2, 4096]) assert.ok(small.some((load) => load.queueDepth === queueDepth));
    for (const blockSize of [16, 256, 65_536, 524_288])
      for (const { queueDepth, batch } of loadsFor(blockSize))
        assert.ok(queueDepth === 1 || queueDepth * batch * blockSize <= 16 * 1024 * 1024);
  });

  test('computes a median and its confidence interval', () => {
    assert.equal(median([3, 1, 2]), 2);
    assert.equal(median([4, 1, 2, 3]), 2);
    assert.deepEqual(rangeOfMedian([1, 2, 3, 4, 5]).max, Number.POSITIVE_INFINITY);
    assert.deepEqual(rangeOfMedian([1, 2, 3, 4, 5, 6]), { median: 3, min: 1, max: 6 });
    // 20 tosses of a coin show 5 heads or fewer, or as few tails, in 4.1 % of all cases.
    // Textbooks therefore give the 6th and 15th values as the interval.
    const twenty = Array.from({ length: 20 }, (_, at) => at + 1);
    assert.deepEqual(rangeOfMedian(twenty), { median: 10, min: 6, max: 15 });
  });
});

const FULL = new ScriptoriumError('NO_SPACE', 'the snapshot does not fit on the disk');
const refuse = (): never => {
  throw FULL;
};

/** Returns a function that makes a call. The calls are answered in their order, one in each millisecond. */
function oneAtATime(): () => Promise<void> {
  let last = Promise.resolve();
  return () => {
    last = last.then(() => setTimeout(1));
    return last;
  };
}

/** Tunes a made-up subject in virtual time. `changed` replaces parts of the subject. */
function tuneMadeUp(changed: Partial<Tunable> = {}, options: Partial<TuneOptions> = {}): Promise<TuneReport> {
  const call = oneAtATime();
  const subject: Tunable = {
    mode: 'made up',
    workload: 'typed',
    system: { ...UNOBSERVED, transport: 'none', directIo: null, writeMode: null, directory: null },
    target: () => ({ caller: () => call, acknowledged: () => {} }),
    readBack: async () => null,
    close: async () => {},
    ...changed,
  };
  const signal = new AbortController().signal;
  const all: TuneOptions = {
    subject,
    goal: null,
    blockSize: 256,
    seconds: 1,
    signal,
    onProgress() {},
    onFailure() {},
    ...options,
  };
  return inVirtualTime(() => new Tuning(all).run());
}

const measured = await tuneMadeUp();

test('the reported figures come from fresh rounds at a fixed rate, which take over a third of the time', () => {
  const { choice, points, rounds, confirmedSeconds } = measured;
  assert.deepEqual([choice.isKept, rounds.length], [true, 4]);
  assert.ok(choice.rate! > 0 && confirmedSeconds > 1 / 3, `${choice.rate}/s for ${confirmedSeconds} s`);
  assert.ok(points.every(({ latencyMicros }) => latencyMicros !== choice.point.latencyMicros));
});

test('a load that was fast only while it was being chosen is not confirmed', async () => {
  // The settings are tried right after the choice.
  let isSlow = false;
  const reopen = async (): Promise<void> => {
    isSlow = true;
  };
  const call = oneAtATime();
  const target: Tunable['target'] = () => ({
    caller: () => () => (isSlow ? setTimeout(60) : call()),
    acknowledged() {},
  });
  const report = await tuneMadeUp({ target, reopen }, { goal: parseGoal('p50<50ms') as Goal });
  assert.equal(verdictOf({ ...report, noise: [] }), 'missed');
  assert.equal(report.rounds.length, 1, 'a rate that does not hold is given up after its first round');
});

test('a failure ends tuning with a report of the loads that were measured', async () => {
  const failures: unknown[] = [];
  const { points, isComplete, choice } = await tuneMadeUp(
    { reopen: refuse },
    { onFailure: (error) => failures.push(error) },
  );
  assert.ok(points.length > 0);
  assert.deepEqual([isComplete, choice.isKept, choice.rate, failures], [false, false, null, [FULL]]);
});

test('tuning rejects with a failure that comes before the first result', async () => {
  await assert.rejects(tuneMadeUp({ target: refuse }), FULL);
});

test('the report names a scribe that was away only in the middle of tuning', async () => {
  let asked = 0;
  async function readings(): Promise<Reading[]> {
    asked += 1;
    const { host, usage: own } = ownReading();
    const usage = { ...own, nowMillis: 1000 * asked };
    const leader: Reading = { id: 'w1', host, roles: ['leader'], usage: { ...usage, leadingTerm: 2 } };
    return asked === 2 ? [leader] : [leader, { id: LOCAL_LOG, host, roles: ['scribe'], usage }];
  }
  const hardware = async () => ({ ...(await localHardware(null)), leader: { id: 'w1', host: 'here' } });
  const system = {
    ...UNOBSERVED,
    transport: 'none',
    directIo: null,
    writeMode: null,
    directory: null,
    readings,
    hardware,
  };
  assert.deepEqual((await tuneMadeUp({ system })).absences, [`Scribe ${LOCAL_LOG} did not answer all the time.`]);
});

/** A report of a quiet and complete run, none of whose results depends on the speed of this process. */
const QUIET: TuneReport = {
  ...measured,
  workload: 'journal',
  goal: parseGoal('p99<10ms') as Goal,
  points: [...SINGLE, ...BATCHED],
  choice: { point: BATCHED[0]!, rate: 100_000, blocksInFlight: null, isKept: true },
  limit: null,
  noise: [],
};
const textsOf = (report: TuneReport): string[] =>
  [describePage(tunePage(report), false), pageOf(tunePage(report))].map((text) => text.replaceAll(/\s+/g, ' '));

for (const [name, change, expected] of [
  ['a quiet run', {}, /✓ Confirmed.*batch 64, queue depth 8.*100,000 writes\/s.*new CallWindow\(8\).*appendBatch/],
  ['a busy host', { noise: [{ host: 'vm1', seconds: 9, others: 0.5, stolen: 0 }] }, /Other programs.*\? Cannot tell/],
  ['an unsteady speed', { throughputRange: [90_000, 150_000] }, /from 90,000 to 150,000 writes\/s.*✓ Confirmed/],
  ['a missed target', { choice: { ...QUIET.choice, isKept: false } }, /✗ Target missed.*Nearest load/],
  ['a command that threw', { thrown: 'sell: TypeError' }, /✗ Machine errors.*TypeError/],
  ['refused calls', { refusedShare: 0.9 }, /Most calls were refused.*--calls/],
  [
    'settings that gain nothing',
    { settings: [{ blocksInFlight: 16, ratio: { median: 1, min: 0.9, max: 1.1 } }] },
    /The defaults are as good/,
  ],
  [
    'a better setting',
    {
      settings: [{ blocksInFlight: 16, ratio: { median: 1.5, min: 1.3, max: 1.6 } }],
      choice: { ...QUIET.choice, blocksInFlight: 16 },
    },
    /gave 1\.50 ×.*DurableLog\.open\(\{ directory, create: true, blocksInFlight: 16 \}\)/,
  ],
] satisfies [string, Partial<TuneReport>, RegExp][])
  test(`the terminal and the page both tell of ${name}`, () => {
    for (const text of textsOf({ ...QUIET, ...change })) assert.match(text, expected);
  });
