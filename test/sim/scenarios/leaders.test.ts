/** Scripted scenarios in which a leader is cut off, deposed or paused. Each scenario is played with many seeds. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { realCores } from '../cores.ts';
import { outcomesOf } from '../scene.ts';
import { runDeposedReader, VARIANTS } from './deposed-reader.ts';
import { runForgottenNonVoter } from './forgotten-non-voter.ts';
import { runPauses } from './pauses.ts';

// A leader with a lease is cut off in the ways that come closest to causing a stale read.

const READER_SEEDS = 50;

describe('a leader with a lease that is cut off', () => {
  for (const variant of VARIANTS) {
    test(`R9 R10 R22: the leader serves no stale read in ${READER_SEEDS} seeds of the variant ${variant}`, () => {
      const outcomes = outcomesOf(READER_SEEDS, (seed) => runDeposedReader(seed, realCores, variant));
      const reading = outcomes.filter((reads) => reads !== null && reads.onLease > 0).length;
      const beside = outcomes.filter((reads) => reads !== null && reads.writesBeside > 0).length;
      assert.ok(reading > READER_SEEDS / 2, `the old leader read in only ${reading} seeds`);
      assert.ok(beside > READER_SEEDS / 4, `another wrote beside it in only ${beside} seeds`);
    });
  }
});

// A blank disk with the uuid of a voter meets a deposed leader that still takes that scribe for a non-voter.

const NON_VOTER_SEEDS = 100;

test(`P21 R26: in ${NON_VOTER_SEEDS} seeds a deposed leader does not admit a blank disk as a non-voter`, () => {
  const meetings = outcomesOf(NON_VOTER_SEEDS, (seed) => runForgottenNonVoter(seed, realCores)).filter(
    (met) => met,
  ).length;
  assert.ok(meetings > NON_VOTER_SEEDS / 2, `they met only ${meetings} times`);
});

// The leader pauses for less than its election timeout. The scribes' own timeout is shorter than the pauses.

const PAUSE_SEEDS = 50;

test(`R8 P35: in ${PAUSE_SEEDS} seeds pauses shorter than the leader's election timeout cause no election`, () => {
  const served = outcomesOf(PAUSE_SEEDS, (seed) => runPauses(seed, realCores));
  assert.ok(Math.min(...served) > 0, `operations by seed: ${served}`);
});
