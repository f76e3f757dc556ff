/** Leadership handed over many times over, with every invariant of the usual runs. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../harness/tier.ts';
import { checkSeeds, timesReached } from './report.ts';

const SEEDS = budget(20, 300);

test(`P38: in ${SEEDS} seeds every transfer ends in time, by another leader or by the old one going on`, (context) => {
  const results = checkSeeds(SEEDS, 'transfers');
  for (const outcome of ['done', 'kept', 'refused']) {
    const times = timesReached(results, `transfer ${outcome}`);
    assert.ok(times > SEEDS / 4, `too few were ${outcome}`);
    context.diagnostic(`${outcome} ${times}`);
  }
});
