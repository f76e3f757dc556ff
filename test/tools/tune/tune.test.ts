/** Tests what `tune` concludes from measurements. The measurements are made up, so that the right answer is known. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { median } from '../../../src/base/statistics.ts';
import { UNOBSERVED } from '../../../src/tools/bench/subjects/kv.ts';
import { LOCAL_LOG, localHardware } from '../../../src/tools/load/hardware.ts';
import { ownReading } from '../../../src/tools/load/subject.ts';
import type { Reading } from '../../../src/tools/load/utilization.ts';
import { codeOf, settingsFileOf, summaryOf } from '../../../src/tools/tune/describe.ts';
import { type Goal, keeps, parseGoal } from '../../../src/tools/tune/goal.ts';
import {
  chooseLoad,
  contendersOf,
  frontierOf,
  isFarBeyond,
  isSameLoad,
  type Point,
} from '../../../src/tools/tune/load-choice.ts';
import { pageOfTuning } from '../../../src/tools/tune/page.ts';
import { settingsTableOf } from '../../../src/tools/tune/settings-table.ts';
import { rangeOfMedian } from '../../../src/tools/tune/statistics.ts';
import { loadsFor, type Tunable, type TuneReport, Tuning, verdictOf } from '../../../src/tools/tune/tune.ts';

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
  return { queueDepth, batch, throughput, latencyMicros };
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

  test('chooses the fewest commands in flight that reach 95 % of the best throughput', () => {
    assert.equal(chooseLoad(SINGLE, null)?.point, SINGLE[2]);
    const choice = chooseLoad([...SINGLE, ...BATCHED], null);
    assert.deepEqual([choice?.point, choice?.best, choice?.isKept], [BATCHED[0], BATCHED[2], true]);
    assert.equal(chooseLoad([], null), null);
  });

  test('chooses the highest throughput that meets a latency goal, or reports that no load meets it', () => {
    const choose = (text: string) => chooseLoad([...SINGLE, ...BATCHED], parseGoal(text) as Goal);
    assert.equal(choose('p99<3ms')?.point, SINGLE[2]);
    assert.equal(choose('p50<3ms')?.point, SINGLE[2]);
    assert.equal(choose('p50<4ms')?.point, BATCHED[0]);
    assert.deepEqual([choose('p99<1ms')?.point, choose('p99<1ms')?.isKept], [SINGLE[0], false]);
    assert.equal(keeps(parseGoal('p99<1ms') as Goal, SINGLE[0]!.latencyMicros), false);
  });

  test('measures again the loads that could still be the best', () => {
    assert.deepEqual(contendersOf([...SINGLE, ...BATCHED], null), BATCHED);
    // A load that just misses the latency may keep it the next time; one with half the throughput cannot win.
    assert.deepEqual(contendersOf([...SINGLE, ...BATCHED], parseGoal('p99<1.9ms') as Goal), [SINGLE[1], SINGLE[2]]);
    assert.deepEqual(contendersOf(SINGLE, parseGoal('p99<0.1ms') as Goal), [SINGLE[0]]);
    assert.deepEqual(contendersOf([], null), []);
  });

  test('measures a load only once if it is far beyond the best load of its batch size', () => {
    const all = [...SINGLE, ...BATCHED];
    assert.deepEqual(
      [64, 256, 512].map((queueDepth) => isFarBeyond({ queueDepth, batch: 1 }, all)),
      [false, false, true],
    );
    assert.equal(isFarBeyond({ queueDepth: 4096, batch: 8 }, all), false);
  });

  test('shows only loads that no other beats in both throughput and latency', () => {
    const beaten = point(4096, 1, 90_000, 50);
    assert.deepEqual(frontierOf([beaten, ...BATCHED, ...SINGLE], 'p99'), [...SINGLE, ...BATCHED]);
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

  test('reports that the defaults are slower only if the difference is significant', () => {
    const times = (count: number, ratios: readonly number[]): number[] =>
      Array.from({ length: count }, (_, at) => ratios[at % ratios.length]!);
    assert.equal(verdictOf(times(12, [1.2, 1.1, 1.3])).kind, 'behind');
    assert.equal(verdictOf(times(12, [1.02, 0.99, 1.04])).kind, 'level');
    assert.equal(verdictOf(times(12, [0.8, 0.9])).kind, 'level');
    assert.equal(verdictOf(times(12, [0.7, 1.5, 1.1])).kind, 'unsure');
    assert.equal(verdictOf([1.2, 1.2, 1.2]).kind, 'unsure', 'three rounds are inconclusive');
    assert.equal(verdictOf([]).kind, 'unsure');
  });
});

// `tune` keeps what it has measured when its subject fails.

const FULL = new ScriptoriumError('NO_SPACE', 'the snapshot does not fit on the disk');

/** Tunes a subject that answers at once, and fails when it is asked for the batch size `failingBatch`. */
function tuneFailingAt(
  failingBatch: number | null,
  failures: unknown[],
  observed: Partial<Tunable['system']> = {},
  seconds = 20,
): Promise<TuneReport> {
  const subject: Tunable = {
    mode: 'made up',
    workload: 'append',
    isRunning: true,
    system: { ...UNOBSERVED, transport: 'none', directIo: null, writeMode: null, directory: null, ...observed },
    target({ batch }) {
      if (batch === failingBatch) throw FULL;
      return { caller: () => () => setImmediate(), acknowledged: () => {} };
    },
    use: async () => {},
    readBack: async () => null,
    close: async () => {},
  };
  return new Tuning({
    subject,
    goal: null,
    blockSize: 256,
    seconds,
    signal: new AbortController().signal,
    onProgress: () => {},
    onFailure: (error) => failures.push(error),
  }).run();
}

const failures: unknown[] = [];
const measured = await tuneFailingAt(8, failures);

test('a failure ends tuning with a report of the loads that were measured', () => {
  const { points, isComplete, abRun } = measured;
  // A window in which this process does not get to run has no result.
  const tried = loadsFor(256).filter(({ batch }) => batch === 1);
  assert.ok(points.length > 0 && points.every((point) => tried.some((load) => isSameLoad(load, point))));
  assert.deepEqual([isComplete, abRun, failures], [false, null, [FULL]]);
});

test('tuning rejects with a failure that comes before the first result', async () => {
  await assert.rejects(tuneFailingAt(1, []), FULL);
});

test('the report names a scribe that was away only in the middle of tuning', async () => {
  let asked = 0;
  async function readings(): Promise<Reading[]> {
    const { host, usage } = ownReading();
    const leader: Reading = { id: 'w1', host, roles: ['leader'], usage: { ...usage, leadingTerm: 2 } };
    return ++asked === 2 ? [leader] : [leader, { id: LOCAL_LOG, host, roles: ['scribe'], usage }];
  }
  const hardware = async () => ({ ...(await localHardware(null)), leader: { id: 'w1', host: 'here' } });
  const { absences } = await tuneFailingAt(null, [], { readings, hardware }, 1);
  assert.deepEqual(absences, [`Scribe ${LOCAL_LOG} did not answer all the time.`]);
});

test('the terminal, the page, the code and the settings file give the same advice for every verdict', () => {
  const patterns = {
    unmeasured: /were compared with others/,
    unsure: /cannot be told/,
    level: /Keep the|nothing to change/,
    behind: /Set maxBlockBytes/,
    kept: /loses it when it restarts/,
    stored: /outlasts restarts/,
    worse: /Went back[^:]*: measured again/,
    unconfirmed: /before it was confirmed/,
    unknown: /may have kept/,
  };
  const kinds = Object.keys(patterns) as (keyof typeof patterns)[];
  for (const kind of kinds) {
    const isVerdict = kind === 'unsure' || kind === 'level' || kind === 'behind';
    const verdict = { kind: isVerdict ? kind : 'behind', ratio: { median: 1.2, min: 1.1, max: 1.3 } } as const;
    const report: TuneReport = {
      ...measured,
      isComplete: true,
      spread: 0,
      noise: [],
      abRun: kind === 'unmeasured' ? null : { setting: { option: 'maxBlockBytes', value: 65_536 }, verdict },
      applied: isVerdict || kind === 'unmeasured' ? null : { kind, ratio: kind === 'worse' ? 0.8 : 1.2 },
    };
    const isAdvised = kind === 'behind' || kind === 'kept';
    const page = pageOfTuning(report);
    for (const text of [[...summaryOf(report), settingsFileOf(report)].join('\n'), page]) {
      assert.deepEqual(
        kinds.filter((one) => patterns[one].test(text)),
        [kind],
      );
      assert.equal(text.includes('[scribe]\nmax-block-bytes = 65536'), isAdvised, kind);
    }
    assert.equal(codeOf({ ...report, workload: 'journal' }).includes('maxBlockBytes'), isAdvised, kind);
    assert.equal(page.includes('Best found'), !kind.startsWith('un'), kind);
  }
});

// The table of settings must agree with the values that the rest of the report gives.

const steady = (throughput: number, micros: number): Point => ({
  queueDepth: 8,
  batch: 1,
  throughput,
  latencyMicros: { count: 1000, p50: micros, p90: micros, p99: micros, p999: micros, p9999: micros, max: micros },
});

test('the table shows settings relative to the defaults, and the best setting with its second measurement', () => {
  const [few, many] = [1, 64].map((value) => ({ option: 'maxBatchesInFlight', value }) as const);
  const { rows } = settingsTableOf({
    settings: [
      { setting: null, point: steady(1000, 100) },
      { setting: few!, point: steady(500, 200) },
      { setting: many!, point: steady(2000, 100) },
    ],
    abRun: { setting: many!, verdict: { kind: 'behind', ratio: { median: 1.1, min: 1.02, max: 1.2 } } },
  });
  assert.deepEqual(rows, [
    ['maxBatchesInFlight 1', '−50 %', '+100 %', '+100 %', 'rough'],
    ['maxBatchesInFlight 64', '+10 %', '0 %', '0 %', '+2 % to +20 %'],
  ]);
});
