/** A quorum of disks is put back on old copies, many times over. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { realCores } from '../cores.ts';
import { outcomesOf } from '../scene.ts';
import { runRestored, VARIANTS, type Variant } from './restored.ts';
import { runRolledBack } from './rolled-back.ts';

const SEEDS = 100;

const WHAT: Record<Variant, string> = {
  together: 'what a quorum lost comes back from whoever else has it, if they start together',
  late: 'a scribe that comes back knowing more than the leader stops it, and keeps what it knows until somebody has decided',
};

for (const variant of VARIANTS)
  test(`S40 R31: in ${SEEDS} seeds ${WHAT[variant]}`, () => {
    const losing = outcomesOf(SEEDS, (seed) => runRestored(seed, realCores, variant)).filter((lost) => lost > 0).length;
    assert.ok(losing > SEEDS / 2, `only ${losing} seeds lost anything`);
  });

// A scribe that comes back on an old copy of its disk, many times over.

test(`S40 R26: in ${SEEDS} seeds a disk that went back counts for nothing from then on, and is reported`, () => {
  const losing = outcomesOf(SEEDS, (seed) => runRolledBack(seed, realCores)).filter((lost) => lost > 0).length;
  assert.ok(losing > SEEDS / 2, `only ${losing} seeds lost anything`);
});
