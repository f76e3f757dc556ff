/** A quorum of disks is put back on old copies, many times over. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../../harness/tier.ts';
import { realCores } from '../cores.ts';
import { runRestored, VARIANTS, type Way } from './restored.ts';

const SEEDS = budget(8, 100);

const WHAT: Record<Way, string> = {
  together: 'what a quorum lost comes back from whoever else has it, if they start together',
  late: 'a scribe that comes back knowing more than the leader stops it, and keeps what it knows until somebody has decided',
};

for (const way of VARIANTS)
  test(`S40 R31: in ${SEEDS} seeds ${WHAT[way]}`, () => {
    let losing = 0;
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { violation, outcome, lines } = runRestored(seed, realCores, way);
      assert.equal(violation, null, `seed ${seed}: ${violation?.message}\n${lines.join('\n')}`);
      if (outcome !== null && outcome > 0) losing++;
    }
    assert.ok(losing > SEEDS / 2, `only ${losing} seeds lost anything`);
  });
