/** Leaders that stand still for less than their election time-out, many times over. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../../harness/tier.ts';
import { realCores } from '../cores.ts';
import { runPauses } from './pauses.ts';

const SEEDS = budget(6, 50);

test(`R8 P35: in ${SEEDS} seeds eight pauses below the time-out cost no election, whatever the scribes are set to`, () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const { violation, outcome, lines } = runPauses(seed, realCores);
    assert.equal(violation, null, `seed ${seed}: ${violation?.message}\n${lines.join('\n')}`);
    assert.ok(outcome !== null && outcome > 0, `seed ${seed}: nobody was served`);
  }
});
