/** Clusters on disks that rot, among all other faults: everything is found, repaired from a peer, and nothing lost is counted. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { budget } from '../harness/tier.ts';
import { checkSeeds, timesReached } from './report.ts';
import type { RunResult } from './run.ts';

const SEEDS = budget(20, 100);

describe('disks that rot', () => {
  const results: RunResult[] = [];

  test(`R29 S11 S53: ${SEEDS} seeds keep every invariant, and all damage is repaired`, () => {
    results.push(...checkSeeds(SEEDS, 'rot'));
  });

  test('a configuration that cannot be read is met: its scribe votes for nobody until it is repaired', () => {
    const times = timesReached(results, 'scribe unsure');
    assert.ok(times > SEEDS / 10, `scribe unsure: ${times}`);
  });

  test('the seeds are not idle: batches rot, are found, denied to nobody, and repaired', () => {
    for (const branch of ['batch rots', 'damage found', 'damage repaired', 'read unknown']) {
      const times = timesReached(results, branch);
      assert.ok(times > SEEDS, `${branch}: ${times}`);
    }
  });
});
