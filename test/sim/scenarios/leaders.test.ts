/** Leaders that are cut off, deposed or paused. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { realCores } from '../cores.ts';
import { outcomesOf } from '../scene.ts';
import { runDeposedReader, VARIANTS } from './deposed-reader.ts';
import { runForgottenNonVoter } from './forgotten-non-voter.ts';
import { runPauses } from './pauses.ts';

// A leader with a lease is cut off in the ways that lead closest to a stale read, many times over.

const READER_SEEDS = 50;

describe('a leader with a lease that is cut off', () => {
  for (const variant of VARIANTS) {
    test(`R9 R10 R22: reads nothing stale where ${variant}, in ${READER_SEEDS} seeds`, () => {
      const outcomes = outcomesOf(READER_SEEDS, (seed) => runDeposedReader(seed, realCores, variant));
      const reading = outcomes.filter((reads) => reads !== null && reads.onLease > 0).length;
      const beside = outcomes.filter((reads) => reads !== null && reads.writesBeside > 0).length;
      assert.ok(reading > READER_SEEDS / 2, `the old leader read in only ${reading} seeds`);
      assert.ok(beside > READER_SEEDS / 4, `another wrote beside it in only ${beside} seeds`);
    });
  }
});

// A blank disk under the uuid of a voter meets a leader that still takes it for a non-voter, many times over.

const NON_VOTER_SEEDS = 100;

test(`P21 R26: in ${NON_VOTER_SEEDS} seeds a leader that was deposed calls nobody a non-voter`, () => {
  const meetings = outcomesOf(NON_VOTER_SEEDS, (seed) => runForgottenNonVoter(seed, realCores)).filter(
    (met) => met,
  ).length;
  assert.ok(meetings > NON_VOTER_SEEDS / 2, `they met only ${meetings} times`);
});

// Leaders that stand still for less than their election time-out, many times over.

const PAUSE_SEEDS = 50;

test(`R8 P35: in ${PAUSE_SEEDS} seeds eight pauses below the time-out cost no election, whatever the scribes are set to`, () => {
  const served = outcomesOf(PAUSE_SEEDS, (seed) => runPauses(seed, realCores));
  assert.ok(Math.min(...served) > 0, `operations by seed: ${served}`);
});
