/**
 * Tests that writes resume by themselves after the leader is killed or frozen. The gaps are printed but not checked,
 * because an assertion on time would test the machine. `npm run bench -- failover` measures more of them.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../harness/tier.ts';
import { sharedCluster } from './shared-cluster.ts';
import { describeGaps, FROZEN, KILLED, writeGaps } from './write-gap.ts';

const ROUNDS = budget(1, 5);
const onCluster = sharedCluster({ workers: 2 });

for (const loss of [KILLED, FROZEN])
  test(`writes go on after ${loss.name} of the leader (R8, R9, P18)`, (context) =>
    onCluster(async (cluster) => {
      const gaps = await writeGaps(cluster, loss, ROUNDS);
      assert.equal(gaps.length, ROUNDS);
      context.diagnostic(describeGaps(loss, gaps));
    }));
