/** Whole clusters whose scribes drop their logs again and again, while everything else goes wrong as usual. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../harness/tier.ts';
import { checkSeeds, timesReached } from './report.ts';

const SEEDS = budget(12, 100);
/** What must have happened for these runs to mean anything. */
const RARE = ['snapshot beyond the log', 'worker starts from a snapshot', 'worker needs a newer snapshot', 'read gone'];

test(`P20 P37 R24 R25 S49: in ${SEEDS} seeds nothing is lost with the logs that snapshots replace`, () => {
  const results = checkSeeds(SEEDS, 'snapshots');
  for (const branch of RARE) assert.ok(timesReached(results, branch) > 0, `no seed met "${branch}"`);
});
