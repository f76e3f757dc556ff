/** Assertions guard against bugs of the core only. No peer and no disk may be able to make one fail. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kindsBetween } from '../../src/net/links/permission.ts';
import { budget } from '../harness/tier.ts';
import { HostileCluster } from './hostile-cluster.ts';

const SEEDS = budget(300, 20_000);
const STEPS = 3000;

test('N20: no core throws in any role, whatever well-formed messages arrive and whatever a disk loses', () => {
  const forgeries = new Set<string>();
  for (let seed = 1; seed <= SEEDS; seed++) {
    const cluster = new HostileCluster(seed);
    try {
      for (let step = 0; step < STEPS; step++) cluster.step();
    } catch (cause) {
      throw new Error(`a core threw with seed ${seed}`, { cause });
    }
    for (const forgery of cluster.forgeries) forgeries.add(forgery);
  }
  const expected = (['scribe', 'learner', 'candidate', 'leader'] as const).flatMap((role) => {
    const receiver = role === 'scribe' ? 'scribe' : 'worker';
    const kinds = [...kindsBetween('scribe', receiver), ...kindsBetween('worker', receiver)];
    return kinds.filter((kind) => kind !== 'time').map((kind) => `${role}: ${kind}`); // no core sends or reads `time`
  });
  assert.deepEqual(
    expected.filter((forgery) => !forgeries.has(forgery)),
    [],
    'every role has received every kind of message, forged',
  );
});
