/** Scripted scenarios in which scribes restart from old copies of their disks. Each is played with many seeds. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { realCores } from '../cores.ts';
import { outcomesOf } from '../scene.ts';
import { runRestored, VARIANTS, type Variant } from './restored.ts';
import { runRolledBack } from './rolled-back.ts';

const SEEDS = 100;

const WHAT: Record<Variant, string> = {
  together: 'entries that a quorum lost are recovered from the other scribes if all scribes start together',
  late: 'the leader halts when a returning scribe holds committed entries that a quorum lost',
};

for (const variant of VARIANTS)
  test(`S40 R31: in ${SEEDS} seeds ${WHAT[variant]}`, () => {
    const losing = outcomesOf(SEEDS, (seed) => runRestored(seed, realCores, variant)).filter((lost) => lost > 0).length;
    assert.ok(losing > SEEDS / 2, `only ${losing} seeds lost anything`);
  });

// A single scribe restarts from an old copy of its disk.

test(`S40 R26: in ${SEEDS} seeds the leader fences a scribe whose disk was rolled back`, () => {
  const losing = outcomesOf(SEEDS, (seed) => runRolledBack(seed, realCores)).filter((lost) => lost > 0).length;
  assert.ok(losing > SEEDS / 2, `only ${losing} seeds lost anything`);
});
