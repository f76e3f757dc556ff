/** A scribe that comes back on an old copy of its disk, many times over. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../../harness/tier.ts';
import { realCores } from '../cores.ts';
import { outcomesOf } from '../scene.ts';
import { runRolledBack } from './rolled-back.ts';

const SEEDS = budget(8, 100);

test(`S40 R26: in ${SEEDS} seeds a disk that went back counts for nothing from then on, and is reported`, () => {
  const losing = outcomesOf(SEEDS, (seed) => runRolledBack(seed, realCores)).filter((lost) => lost > 0).length;
  assert.ok(losing > SEEDS / 2, `only ${losing} seeds lost anything`);
});
