/** Whole clusters whose scribes drop their logs again and again, while everything else goes wrong as usual. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../harness/tier.ts';
import { realCores } from './cores.ts';
import { reportFailure } from './report.ts';
import { runSeed } from './run.ts';

const SEEDS = budget(12, 100);
/** What must have happened for these runs to mean anything. */
const RARE = ['snapshot beyond the log', 'worker starts from a snapshot', 'worker needs a newer snapshot', 'read gone'];

test(`P20 P37 R24 R25 S49: in ${SEEDS} seeds nothing is lost with the logs that snapshots replace`, () => {
  const reached = new Map<string, number>();
  for (let seed = 1; seed <= SEEDS; seed++) {
    const result = runSeed(seed, realCores, 'snapshots');
    if (result.violation !== null) assert.fail(reportFailure(result, realCores));
    for (const [branch, times] of result.reached) reached.set(branch, (reached.get(branch) ?? 0) + times);
  }
  for (const branch of RARE) assert.ok((reached.get(branch) ?? 0) > 0, `no seed met "${branch}"`);
});
