/** Latencies are counted without the library, and must land in the buckets that it would choose. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LatencyHistogram } from '../../../src/tools/load/latencies.ts';

test('the histogram is the same as if the library had recorded each latency', () => {
  const [ours, library] = [new LatencyHistogram(), new LatencyHistogram()];
  const edges = Array.from({ length: 28 }, (_, bit) => [-1, 0, 1].map((beside) => 2 ** (bit + 1) + beside));
  const between = Array.from({ length: 2000 }, (_, step) => Math.round(1.01 ** step));
  for (const [at, micros] of [...edges.flat(), ...between, 600_000_000].entries()) {
    ours.record(micros / 1000);
    library.histogram.recordValue(micros);
    if (at % 500 === 0) assert.equal(ours.count, at + 1);
  }
  assert.equal(ours.encoded(), library.encoded());
});
