/**
 * Checks that no peer and no disk can make an assertion of the core fail. Those assertions guard only against bugs of
 * the core itself. The main test runs `HostileCluster` with many seeds.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kindsBetween } from '../../src/net/links/permission.ts';
import { Rotation, rotation } from '../harness/rotation.ts';
import { HostileCluster } from './hostile-cluster.ts';
import { at, Bench, batch, sent } from './worker/bench.ts';

const SEEDS = 150;
const STEPS = 3000;

test('N20: no core throws in any role, whatever well-formed messages arrive and whatever a disk loses', () => {
  const forgeries = new Set<string>();
  // The fixed seeds are known to forge every message. The fresh seeds search.
  for (const seed of new Set([...new Rotation().seeds(SEEDS), ...rotation.seeds(SEEDS / 3)])) {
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

test('N20: a candidate does not lead when a scribe sent it entries of a term later than its own', () => {
  const bench = new Bench();
  const round = bench.campaign();
  bench.probeReply('scribe:a', round, at(1, 9), 1);
  const read = bench.probeReply('scribe:b', round, at(1, 9), 1);
  assert.ok(read !== undefined);
  const [request] = sent(bench.readReply('scribe:a', read, { batches: [batch(1, 9)] }), 'vote');
  assert.equal(request?.term, 2);
  const grant = { kind: 'voteReply', requestTerm: 2, term: 2, reason: 'granted', tail: at(1, 9) } as const;
  bench.receive('scribe:a', grant);
  bench.receive('scribe:b', grant);
  assert.equal(bench.core.role, 'learner');
});
