/** Compares the percentiles and buckets of the `Durations` histogram with a sorted list of the same values. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Durations } from '../../src/base/durations.ts';
import { fc } from '../harness/property.ts';

const micros = fc.array(fc.integer({ min: 0, max: 2 ** 31 - 1 }), { minLength: 1, maxLength: 200 });
const counted = (values: readonly number[]): Durations => {
  const durations = new Durations();
  for (const value of values) durations.record(value);
  return durations;
};

test('the histogram gives percentiles within 7 % and exact counts below powers of two', () => {
  fc.assert(
    fc.property(micros, fc.integer({ min: 1, max: 100 }), fc.integer({ min: 0, max: 30 }), (values, percent, power) => {
      const durations = counted(values);
      const sorted = values.toSorted((one, other) => one - other);
      const exact = sorted[Math.max(0, Math.ceil((values.length * percent) / 100) - 1)] as number;
      assert.ok(Math.abs(durations.percentile(percent) - exact) <= 0.07 * exact, `${percent} % is about ${exact}`);
      assert.equal(durations.below(2 ** power), values.filter((value) => value < 2 ** power).length);
      assert.equal(durations.count, values.length);
    }),
  );
});

test('since() returns only the durations recorded after the copy was made', () => {
  const durations = counted([5, 1000, 1_000_000]);
  const before = durations.copy();
  for (const value of [10, 10, 12]) durations.record(value);
  const recent = durations.since(before);
  assert.deepEqual([recent.count, recent.sumMicros, recent.percentile(50), recent.maxMicros], [3, 32, 10, 12]);
});

test('negative and huge durations are clamped to the range of the histogram', () => {
  assert.deepEqual([counted([-3]).maxMicros, counted([1e12]).maxMicros], [0, 2 ** 31 - 1]);
});
