/** Terms that no cluster comes to, claimed by a worker with a certificate: they keep nobody from leading. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../../harness/tier.ts';
import { realCores } from '../cores.ts';
import { runFarTerms } from './far-terms.ts';

const SEEDS = budget(6, 30);

test(`P26 N20: in ${SEEDS} seeds somebody is elected after a worker has claimed terms far ahead`, () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const { violation, outcome, lines } = runFarTerms(seed, realCores);
    assert.equal(violation, null, `seed ${seed}: ${violation?.message}\n${lines.join('\n')}`);
    assert.ok(outcome !== null && outcome.executed > 0, `seed ${seed}: nobody was served\n${lines.join('\n')}`);
  }
});
