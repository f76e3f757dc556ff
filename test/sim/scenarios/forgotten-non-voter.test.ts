/** A blank disk under the uuid of a voter meets a leader that still takes it for a non-voter, many times over. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../../harness/tier.ts';
import { realCores } from '../cores.ts';
import { outcomesOf } from '../scene.ts';
import { runForgottenNonVoter } from './forgotten-non-voter.ts';

const SEEDS = budget(10, 100);

test(`P21 R26: in ${SEEDS} seeds a leader that was deposed calls nobody a non-voter`, () => {
  const meetings = outcomesOf(SEEDS, (seed) => runForgottenNonVoter(seed, realCores)).filter((met) => met).length;
  assert.ok(meetings > SEEDS / 2, `they met only ${meetings} times`);
});
