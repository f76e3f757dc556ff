/** Tests what `tune` concludes from measurements. The measurements are made up, so that the right answer is known. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { median } from '../../../src/base/statistics.ts';
import { describeTuning } from '../../../src/cli/commands/measure/tune.ts';
import { UNOBSERVED } from '../../../src/tools/bench/subjects/kv.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { LOCAL_LOG, localHardware } from '../../../src/tools/load/hardware.ts';
import { ownReading } from '../../../src/tools/load/subject.ts';
import type { Reading } from '../../../src/tools/load/utilization.ts';
import { codeOf, reasonsOf } from '../../../src/tools/tune/describe.ts';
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
import { rangeOfMedian } from '../../../src/tools/tune/statistics.ts';
import { loadsTableOf, settingsTableOf } from '../../../src/tools/tune/tables.ts';
import { hasFailed, loadsFor, type Tunable, type TuneReport, Tuning, verdictOf } from '../../../src/tools/tune/tune.ts';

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

const refuse = (): never => {
  throw FULL;
};

/**
 * Tunes a subject that answers at once, and fails at its first change of settings. Every tuning gets that far, and has
 * a result by then, however slowly this process runs. `changed` replaces parts of the subject.
 */
function tuneMadeUp(
  failures: unknown[],
  observed: Partial<Tunable['system']> = {},
  changed: Partial<Tunable> = {},
): Promise<TuneReport> {
  const subject: Tunable = {
    mode: 'made up',
    workload: 'append',
    isRunning: true,
    system: { ...UNOBSERVED, transport: 'none', directIo: null, writeMode: null, directory: null, ...observed },
    defaults: { maxBatchesInFlight: 32, maxBlockBytes: 1_048_576, blocksInFlight: 4 },
    target: () => ({ caller: () => () => setImmediate(), acknowledged: () => {} }),
    use: refuse,
    readBack: async () => null,
    close: async () => {},
    ...changed,
  };
  return new Tuning({
    subject,
    goal: null,
    blockSize: 256,
    seconds: 1,
    signal: new AbortController().signal,
    onProgress: () => {},
    onFailure: (error) => failures.push(error),
  }).run();
}

const failures: unknown[] = [];
const measured = await tuneMadeUp(failures);

test('a failure ends tuning with a report of the loads that were measured', () => {
  const { points, isComplete, abRun } = measured;
  // A window in which this process does not get to run has no result.
  const tried = loadsFor(256);
  assert.ok(points.length > 0 && points.every((point) => tried.some((load) => isSameLoad(load, point))));
  assert.deepEqual([isComplete, abRun, failures], [false, null, [FULL]]);
});

test('tuning rejects with a failure that comes before the first result', async () => {
  await assert.rejects(tuneMadeUp([], {}, { target: refuse }), FULL);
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
  const { absences } = await tuneMadeUp([], { readings, hardware });
  assert.deepEqual(absences, [`Scribe ${LOCAL_LOG} did not answer all the time.`]);
});

test('the limit describes the recommended load, also if a better setting doubles its queue depth', async () => {
  // With the defaults, a second call in flight only does harm, and deeper queues are refused. Every setting is faster.
  const millisAt = (queueDepth: number): number => (queueDepth === 1 ? 2 : 10);
  let isTuned = false;
  const target: Tunable['target'] = () => {
    let callers = 0;
    const call = async (): Promise<void> => {
      await (isTuned ? setImmediate() : setTimeout(millisAt(callers)));
      if (callers > 2) refuse();
    };
    const caller = (): typeof call => {
      callers += 1;
      return call;
    };
    return { caller, acknowledged: () => {} };
  };
  const use: Tunable['use'] = async (setting) => {
    isTuned = setting !== null;
  };
  // A stall of this process can hide the gain, and the queue depth then stays at 1.
  const { limit } = await until(
    'a tuning that doubles the queue depth',
    async () => {
      isTuned = false;
      const report = await tuneMadeUp([], {}, { workload: 'typed', target, use });
      return report.choice.point.queueDepth === 2 ? report : undefined;
    },
    300_000,
  );
  const millis = Number(/([\d.]+) ms of a call/.exec(limit!.what)?.[1]);
  // A slow host can only make the calls longer.
  assert.ok(millis > millisAt(2) / 2, limit!.what);
});

/** A report of a quiet and complete run, none of whose results depends on the speed of this process. */
function reportFor(target: string, points = [...SINGLE, ...BATCHED]): TuneReport {
  const goal = parseGoal(target) as Goal;
  const choice = chooseLoad(points, goal)!;
  return { ...measured, goal, points, choice, limit: null, isComplete: true, rounds: [], noise: [], absences: [] };
}

test('a doubt comes before the verdict, which is then not green', () => {
  const quiet = reportFor('p99<3ms');
  const few = { ...SINGLE[0]!, latencyMicros: { ...SINGLE[0]!.latencyMicros, count: 80 } };
  assert.match(describeTuning(quiet), /^Verdict +✓ Target met/);
  for (const [doubt, report] of Object.entries<TuneReport>({
    'Other programs': { ...quiet, noise: [{ host: 'vm1', seconds: 9, others: 0.5, stolen: 0 }] },
    'from round to round': { ...quiet, rounds: [50, 100, 150] },
    'only 80 samples': reportFor('p99<3ms', [few]),
  }))
    for (const text of [describeTuning(report), pageOfTuning(report)])
      assert.match(text, new RegExp(`${doubt}.*! Figures in doubt`, 's'));
});

test('a command that throws makes the verdict red', async () => {
  const errors = { commands: 3, timers: 0, example: 'the command sell: TypeError' };
  assert.match(describeTuning(await tuneMadeUp([], {}, { errors })), /✗ Machine errors.*TypeError/s);
});

test('a load that the state machine mostly refuses puts the figures in doubt', async () => {
  const report = await tuneMadeUp([], {}, { refusedShare: () => 0.9 });
  assert.match(describeTuning(report), /Most calls were refused.*--calls.*! Figures in doubt/s);
});

test('no load is called the best if all miss the target', () => {
  const report = reportFor('p99<1us');
  assert.match(describeTuning(report), /✗ Target missed.*\nNearest load/);
  assert.doesNotMatch(describeTuning(report, true), /best/i);
});

test('the page has one chart, which shows the p99 unless the target names another percentile', () => {
  const chartsFor = (target: string) => pageOfTuning(reportFor(target)).match(/(?<=<figure[^>]*><h2>)[^<]*/g);
  assert.deepEqual(chartsFor('max-throughput'), ['Latency (p99) against throughput']);
  assert.deepEqual(chartsFor('p99.9<3ms'), ['Latency (p99.9) against throughput']);
});

test('the table of loads marks the choice, and the loads that miss the target', () => {
  assert.deepEqual(loadsTableOf(reportFor('p99<3ms', [BATCHED[2]!, SINGLE[0]!, SINGLE[2]!])).rows, [
    ['1', '1', '1,000', '1.00 ms', '1,000', ''],
    ['1', '64', '39,000', '2.00 ms', '1,000', '← best'],
    ['64', '32', '105,000', '24.0 ms', '1,000', 'misses the target'],
  ]);
});

test('the report says so if only a better setting needs the reported queue depth', () => {
  const report = reportFor('p99<5ms', SINGLE);
  const verdict = { kind: 'behind', ratio: { median: 1.2, min: 1.1, max: 1.3 } } as const;
  const abRun = { setting: { option: 'maxBlockBytes', value: 65_536 }, verdict } as const;
  const doubled = { ...report, abRun, choice: { ...report.choice, point: SINGLE[3]! } };
  assert.match(reasonsOf(doubled)[0]!, /^Queue depth 128: .*Without that setting, queue depth 64 is enough/);
  assert.doesNotMatch(reasonsOf({ ...report, abRun })[0]!, /is enough/);
});

test('a tuning has failed if no load meets the target, or if the state machine threw', () => {
  assert.equal(hasFailed(reportFor('p99<3ms')), false);
  assert.equal(hasFailed(reportFor('p99<1us')), true);
  assert.equal(hasFailed({ ...reportFor('p99<3ms'), thrown: '1 command threw an error' }), true);
});

test('the terminal, the page, the code and the settings file give the same advice for every verdict', () => {
  const patterns = {
    unmeasured: /were compared with others/,
    unsure: /No clear gain/,
    level: /Keep the|nothing to change/,
    behind: /Set --max-block-bytes 65536.*than the value 1048576/,
    kept: /loses it when it restarts/,
    stored: /outlasts restarts/,
    worse: /Went back.*measured again, it gave/,
    unconfirmed: /before it was confirmed/,
    withheld: /Did not apply/,
    unknown: /may have kept/,
  };
  const kinds = Object.keys(patterns) as (keyof typeof patterns)[];
  for (const kind of kinds) {
    const isVerdict = kind === 'unsure' || kind === 'level' || kind === 'behind';
    const verdict = { kind: isVerdict ? kind : 'behind', ratio: { median: 1.2, min: 1.1, max: 1.3 } } as const;
    const report: TuneReport = {
      ...reportFor('max-throughput'),
      abRun: kind === 'unmeasured' ? null : { setting: { option: 'maxBlockBytes', value: 65_536 }, verdict },
      applied: isVerdict || kind === 'unmeasured' ? null : { kind, ratio: kind === 'worse' ? 0.8 : 1.2 },
    };
    const isAdvised = kind === 'behind' || kind === 'kept';
    const page = pageOfTuning(report);
    for (const text of [describeTuning(report, true), page]) {
      assert.deepEqual(
        kinds.filter((one) => patterns[one].test(text.replaceAll(/\s+/g, ' '))),
        [kind],
      );
      assert.equal(text.includes('[scribe]\nmax-block-bytes = 65536'), isAdvised, kind);
      assert.equal(/startNode.* maxBlockBytes: 65536\n.*\n.*\[node\]/.test(text), isAdvised, kind);
    }
    assert.equal(codeOf({ ...report, workload: 'journal' }).includes('maxBlockBytes'), isAdvised, kind);
    assert.equal(page.includes('tile warning wide'), kind.startsWith('un') || kind === 'withheld', kind);
    assert.equal(hasFailed(report), kind === 'withheld', kind);
  }
});

test('the table has one row for each flag, and calls a value the best only if paired rounds confirm it', () => {
  const many = { option: 'maxBatchesInFlight', value: 64 } as const;
  const report: TuneReport = {
    ...reportFor('p99<3ms'),
    settings: [
      { setting: null, point: point(8, 1, 1000, 1) },
      { setting: { option: 'maxBatchBytes', value: 16_384 }, point: point(8, 1, 1200, 1) },
      { setting: { ...many, value: 1 }, point: point(8, 1, 500, 2) },
      { setting: many, point: point(8, 1, 2000, 1) },
      { setting: { option: 'blocksInFlight', value: 1 }, point: point(8, 1, 3000, 9) },
    ],
    abRun: { setting: many, verdict: { kind: 'behind', ratio: { median: 1.1, min: 1.02, max: 1.2 } } },
  };
  assert.deepEqual(settingsTableOf(report).rows, [
    ['--max-batch-bytes', 'adaptive', 'adaptive', '16384 may gain, unconfirmed'],
    ['--max-batches-in-flight', '32', '64', '64 gave +10 % (+2 % to +20 %)'],
    ['--blocks-in-flight', '4', '4', 'no gain seen'],
  ]);
  assert.equal(settingsTableOf({ ...report, applied: { kind: 'worse', ratio: 0.8 } }).rows[1]![2], '32');
});
