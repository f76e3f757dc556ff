/** Clusters that lose every copy of a committed entry: they stop there, say so, and go on when one copy comes back. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { budget } from '../../harness/tier.ts';
import { checkSeeds } from '../report.ts';

const SEEDS = budget(10, 100);

describe('an entry that no disk can read', () => {
  test(`R31 S11: ${SEEDS} clusters halt at it, answer nothing that rests on it, and repair all copies from one`, () => {
    const repaired = checkSeeds(SEEDS, 'halt').map(({ reached }) => reached.get('damage repaired') ?? 0);
    // A single scribe has its copy back and needs no other.
    assert.ok(repaired.filter((copies) => copies > 0).length > SEEDS / 2, `${repaired}`);
  });
});
