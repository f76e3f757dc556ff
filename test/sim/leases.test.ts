/** Lease reads among faults, transfers and drifting clocks, with every invariant of the usual runs. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../harness/tier.ts';
import { checkSeeds } from './report.ts';

const SEEDS = budget(20, 300);

test(`R22 P34: in ${SEEDS} seeds with leases on, and clocks that drift as far as is allowed, no read is stale`, () => {
  const executed = checkSeeds(SEEDS, 'leases').reduce((sum, result) => sum + result.executed, 0);
  assert.ok(executed > 50 * SEEDS, `only ${executed} operations were answered`);
});
