/** The table of settings must not give a second figure for what the report has said already. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Point } from '../../../src/tools/tune/load-choice.ts';
import { settingsTableOf } from '../../../src/tools/tune/settings-table.ts';

const point = (throughput: number, micros: number): Point => ({
  outstanding: 8,
  batch: 1,
  throughput,
  latencyMicros: { p50: micros, p90: micros, p99: micros, p999: micros, p9999: micros, max: micros },
});

test('settings are shown against the defaults, and the best with its second measurement', () => {
  const [few, many] = [1, 64].map((value) => ({ option: 'maxBatchesInFlight', value }) as const);
  const { rows } = settingsTableOf({
    settings: [
      { setting: null, point: point(1000, 100) },
      { setting: few!, point: point(500, 200) },
      { setting: many!, point: point(2000, 100) },
    ],
    abRun: { setting: many!, verdict: { kind: 'behind', ratio: { median: 1.1, min: 1.02, max: 1.2 } } },
  });
  assert.deepEqual(rows, [
    ['maxBatchesInFlight 1', '−50 %', '+100 %', '+100 %', 'rough'],
    ['maxBatchesInFlight 64', '+10 %', '0 %', '0 %', '+2 % to +20 %'],
  ]);
});
