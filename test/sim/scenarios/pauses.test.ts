/** Leaders that stand still for less than their election time-out, many times over. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../../harness/tier.ts';
import { realCores } from '../cores.ts';
import { outcomesOf } from '../scene.ts';
import { runPauses } from './pauses.ts';

const SEEDS = budget(6, 50);

test(`R8 P35: in ${SEEDS} seeds eight pauses below the time-out cost no election, whatever the scribes are set to`, () => {
  const served = outcomesOf(SEEDS, (seed) => runPauses(seed, realCores));
  assert.ok(Math.min(...served) > 0, `operations by seed: ${served}`);
});
