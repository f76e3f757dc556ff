/** Tests the recorder of a load and its histograms, with acknowledgements at known times. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { build, encodeIntoCompressedBase64 } from 'hdr-histogram-js';
import { countsOf, LatencyHistogram } from '../../../src/tools/load/latencies.ts';
import { type Recorded, Recorder } from '../../../src/tools/load/recorder.ts';

const near = (actual: number, expected: number): void =>
  assert.ok(Math.abs(actual - expected) <= expected * 0.001, `${actual} is not within 0.1 % of ${expected}`);

const finished = (recorder: Recorder, endMillis: number): Recorded => {
  recorder.end(endMillis);
  return recorder.finish();
};

describe('the recorder', () => {
  test('gives percentiles that are exact to three digits', () => {
    const recorder = new Recorder(0);
    for (let millis = 1; millis <= 1000; millis += 1) recorder.acknowledge(1, 0, 0, millis);
    const { latencyMicros } = finished(recorder, 1000);
    near(latencyMicros.p50, 500_000);
    near(latencyMicros.p90, 900_000);
    near(latencyMicros.p99, 990_000);
    near(latencyMicros.p999, 999_000);
    near(latencyMicros.max, 1_000_000);
  });

  test('counts entries, not calls, in the second in which they were acknowledged', () => {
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

  test('includes the start and the end of the load in the longest gap', () => {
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

  test('counts a call that is open at the end in the latency, but not in the throughput', () => {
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

  test('measures latency from when a call was due, and service time from when it was made', () => {
    const recorder = new Recorder(0);
    recorder.acknowledge(1, 100, 600, 700);
    const { latencyMicros, serviceMicros } = finished(recorder, 1000);
    near(latencyMicros.max, 600_000);
    near(serviceMicros.max, 100_000);
  });

  test('counts failures by code', () => {
    const recorder = new Recorder(0);
    for (const code of ['NO_LEADER', 'NO_LEADER', 'CONNECTION_LOST']) recorder.fail(code);
    assert.equal(recorder.failed, 3);
    assert.deepEqual(finished(recorder, 1).errors, { NO_LEADER: 2, CONNECTION_LOST: 1 });
    assert.equal(finished(recorder, 1).latencyMicros.max, 0);
  });
});

describe('an encoded histogram', () => {
  test('gives back each latency with its count, to three digits', () => {
    const histogram = new LatencyHistogram();
    histogram.record(0.077, 2 ** 33);
    histogram.record(5);
    assert.deepEqual(countsOf(histogram.encoded()), [
      { micros: 77, count: 2 ** 33 },
      { micros: 5003, count: 1 },
    ]);
  });

  test('can be empty', () => {
    assert.deepEqual(countsOf(new LatencyHistogram().encoded()), []);
  });

  test('counts a wait of more than ten minutes as ten minutes', () => {
    const histogram = new LatencyHistogram();
    histogram.record(3_600_000);
    near(countsOf(histogram.encoded())[0]!.micros, 600_000_000);
  });

  test('is refused if it is cut off, or has another precision', () => {
    const coarse = encodeIntoCompressedBase64(build({ numberOfSignificantValueDigits: 2 }));
    const cutOff = new LatencyHistogram().encoded().slice(0, 24);
    for (const text of ['', cutOff, coarse]) assert.throws(() => countsOf(text));
  });
});

test('a window has the latencies of the calls that ended while it was open, and their count', () => {
  const recorder = new Recorder(0);
  recorder.acknowledge(1, 0, 0, 500);
  const close = recorder.openWindow();
  recorder.acknowledge(8, 900, 900, 910);
  recorder.acknowledge(8, 1100, 1100, 1120);
  near(close().p99, 20_000);
  recorder.acknowledge(1, 0, 0, 1500);
  assert.equal(close().count, 2);
  assert.equal(finished(recorder, 2000).latencyMicros.count, 4);
});

test('late in a long load, the histogram of a second is small and still counts every call', () => {
  const recorder = new Recorder(0);
  for (let call = 1; call <= 20_000; call += 1) recorder.acknowledge(1, 300_000 - call / 200, 300_000, 300_001);
  const { histogram, maxMicros } = finished(recorder, 301_000).perSecond[300]!;
  const counts = countsOf(histogram);
  assert.ok(histogram.length < 400 && counts.length < 60, histogram);
  assert.equal(
    counts.reduce((total, { count }) => total + count, 0),
    20_000,
  );
  near(maxMicros, 101_000);
  assert.equal(counts.at(-1)!.micros, maxMicros);
});
