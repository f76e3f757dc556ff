/**
 * Tests that writes resume by themselves after the leader is killed or frozen. The gaps are printed but not checked,
 * because an assertion on time would test the machine. `npm run bench -- failover` measures more of them.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../harness/cluster.ts';
import { budget } from '../harness/tier.ts';
import { describeGaps, FROZEN, KILLED, writeGaps } from './write-gap.ts';

const ROUNDS = budget(1, 5);

for (const loss of [KILLED, FROZEN])
  test(`writes go on after ${loss.name} of the leader (R8, R9, P18)`, (context) =>
    withCluster({ workers: 2 }, async (cluster) => {
      const gaps = await writeGaps(cluster, loss, ROUNDS);
      assert.equal(gaps.length, ROUNDS);
      context.diagnostic(describeGaps(loss, gaps));
    }));
