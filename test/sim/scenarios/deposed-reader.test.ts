/** A leader with a lease is cut off in the ways that lead closest to a stale read, many times over. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { budget } from '../../harness/tier.ts';
import { realCores } from '../cores.ts';
import { outcomesOf } from '../scene.ts';
import { runDeposedReader, VARIANTS } from './deposed-reader.ts';

const SEEDS = budget(8, 50);

describe('a leader with a lease that is cut off', () => {
  for (const way of VARIANTS) {
    test(`R9 R10 R22: reads nothing stale where ${way}, in ${SEEDS} seeds`, () => {
      const outcomes = outcomesOf(SEEDS, (seed) => runDeposedReader(seed, realCores, way));
      const reading = outcomes.filter((reads) => reads !== null && reads.onLease > 0).length;
      const beside = outcomes.filter((reads) => reads !== null && reads.writesBeside > 0).length;
      assert.ok(reading > SEEDS / 2, `the old leader read in only ${reading} seeds`);
      assert.ok(beside > SEEDS / 4, `another wrote beside it in only ${beside} seeds`);
    });
  }
});
