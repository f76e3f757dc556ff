/** What a recorder makes of acknowledgements at known times. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { build, decodeFromCompressedBase64, encodeIntoCompressedBase64 } from 'hdr-histogram-js';
import { countsOf, LatencyHistogram } from '../../../src/tools/load/latencies.ts';
import { type Recorded, Recorder } from '../../../src/tools/load/recorder.ts';

const near = (actual: number, expected: number): void =>
  assert.ok(Math.abs(actual - expected) <= expected * 0.001, `${actual} is not within 0.1 % of ${expected}`);

const finished = (recorder: Recorder, endMillis: number): Recorded => {
  recorder.end(endMillis);
  return recorder.finish();
};

describe('the recorder', () => {
  test('percentiles are exact to three digits', () => {
    const recorder = new Recorder(0);
    for (let millis = 1; millis <= 1000; millis += 1) recorder.acknowledge(1, 0, 0, millis);
    const { latencyMicros } = finished(recorder, 1000);
    near(latencyMicros.p50, 500_000);
    near(latencyMicros.p90, 900_000);
    near(latencyMicros.p99, 990_000);
    near(latencyMicros.p999, 999_000);
    near(latencyMicros.max, 1_000_000);
  });

  test('counts entries, not calls, and by the second they came in', () => {
    const recorder = new Recorder(100);
    recorder.acknowledge(100, 100, 100, 600);
    recorder.acknowledge(50, 600, 600, 1099);
    recorder.acknowledge(7, 1099, 1099, 3100);
    const { acknowledged, throughput, perSecond } = finished(recorder, 4100);
    assert.equal(acknowledged, 157);
    assert.equal(throughput, 157 / 4);
    assert.deepEqual(
      perSecond.map((second) => second.acknowledged),
      [150, 0, 0, 7],
    );
  });

  test('the longest gap counts from the start and to the end', () => {
    const gap = (times: readonly number[], end: number): number => {
      const recorder = new Recorder(0);
      for (const time of times) recorder.acknowledge(1, time, time, time);
      return finished(recorder, end).longestGapMicros;
    };
    assert.equal(gap([30, 40], 45), 30_000);
    assert.equal(gap([10, 50, 60], 61), 40_000);
    assert.equal(gap([10], 90), 80_000);
    assert.equal(gap([], 70), 70_000);
  });

  test('a call that is open when the time is over counts with all it waited, and is no throughput', () => {
    const recorder = new Recorder(0);
    recorder.acknowledge(1, 0, 0, 500);
    recorder.end(1000);
    recorder.acknowledge(1, 900, 900, 7900);
    recorder.wait(950, 950, 9950);
    const { acknowledged, throughput, openAtEnd, latencyMicros } = recorder.finish();
    assert.deepEqual([acknowledged, throughput, openAtEnd], [1, 1, 2]);
    near(latencyMicros.p50, 7_000_000);
    near(latencyMicros.max, 9_000_000);
  });

  test('a call that was made late counts from when it was due, and its service time from when it was made', () => {
    const recorder = new Recorder(0);
    recorder.acknowledge(1, 100, 600, 700);
    const { latencyMicros, serviceMicros } = finished(recorder, 1000);
    near(latencyMicros.max, 600_000);
    near(serviceMicros.max, 100_000);
  });

  test('failures are counted by code', () => {
    const recorder = new Recorder(0);
    for (const code of ['NO_LEADER', 'NO_LEADER', 'CONNECTION_LOST']) recorder.fail(code);
    assert.equal(recorder.failed, 3);
    assert.deepEqual(finished(recorder, 1).errors, { NO_LEADER: 2, CONNECTION_LOST: 1 });
    assert.equal(finished(recorder, 1).latencyMicros.max, 0);
  });
});

test("HdrHistogram's library has the same percentiles, and each reads what the other writes", () => {
  const [ours, library] = [new LatencyHistogram(), build({ highestTrackableValue: 600_000_000 })];
  assert.equal(decodeFromCompressedBase64(ours.encoded()).totalCount, 0);
  const edges = Array.from({ length: 28 }, (_, bit) => [-1, 0, 1].map((beside) => 2 ** (bit + 1) + beside));
  const between = Array.from({ length: 2000 }, (_, step) => Math.round(1.01 ** step));
  for (const micros of [...edges.flat(), ...between, 600_000_000, ...Array(17_915).fill(77)]) {
    ours.record(micros / 1000);
    library.recordValue(micros);
    if (library.totalCount % 1000 !== 0) continue;
    for (const percent of [50, 90, 99, 99.9, 99.99, 100])
      assert.equal(ours.percentile(percent), library.getValueAtPercentile(percent), `${percent} of ${ours.count}`);
  }
  const theirs = encodeIntoCompressedBase64(library);
  assert.equal(encodeIntoCompressedBase64(decodeFromCompressedBase64(ours.encoded())), theirs);
  assert.deepEqual(countsOf(theirs), countsOf(ours.encoded()));
  assert.deepEqual(countsOf(theirs).at(-1), { micros: library.getValueAtPercentile(100), count: 1 });
  const coarse = encodeIntoCompressedBase64(build({ numberOfSignificantValueDigits: 2 }));
  for (const other of ['', theirs.slice(0, 100), coarse]) assert.throws(() => countsOf(other));
});
