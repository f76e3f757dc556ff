/** Checks that more workers do not add load to the leader. It feeds one learner, and the others read from scribes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Clients } from '../clients.ts';
import { type Cores, realCores } from '../cores.ts';
import { calm, outcomesOf, pass, playScene, type Scene } from '../scene.ts';
import { demand } from '../violation.ts';
import type { World } from '../world.ts';

const SEEDS = 10;

const MILLIS = 3000;
const LATENCY_MILLIS = 1;

/**
 * Runs a cluster whose leader feeds only one learner, and checks that all workers apply the whole log. The outcome is
 * the number of non-empty appends that the leader sent to learners, per committed batch.
 */
const leadMany = (seed: number, workers: number, cores: Cores): Scene<number> =>
  playScene(
    seed,
    cores,
    calm(
      {
        workers,
        clients: 5,
        thinkMillis: 5,
        network: { fromMillis: LATENCY_MILLIS, toMillis: LATENCY_MILLIS },
        clockDrift: 0,
      },
      {
        windowBytes: 1 << 20,
        maxAppendBytes: 1,
        maxInflightMessages: 64,
        maxInflightBytes: 1 << 20,
        firstInflightBytes: 1 << 20,
        maxFedLearners: 1,
        quietLogBytes: 0,
      },
    ),
    play,
  );

function play(world: World): number {
  world.startAll();
  pass(world, 1000);
  const before = { fed: world.reached.get('learner is fed') ?? 0, batches: world.rules.ghost.nodes.length };
  const clients = new Clients(world);
  pass(world, MILLIS);
  clients.stop();
  const committed = world.rules.ghost.tip?.lastIndex ?? 0;
  const all = (): boolean => world.liveWorkers.every(({ appliedIndex }) => appliedIndex >= committed);
  demand(pass(world, MILLIS, all), 'not-converged-after-heal', () => `not all workers have applied ${committed}`);
  pass(world, MILLIS);
  world.operations.check(world.rules.ghost.nodes);
  const fed = (world.reached.get('learner is fed') ?? 0) - before.fed;
  return fed / (world.rules.ghost.nodes.length - before.batches);
}

test('§3 R16: a leader sends each batch to only one learner, however many learners there are', () => {
  for (const workers of [2, 8])
    for (const share of outcomesOf(SEEDS, (seed) => leadMany(seed, workers, realCores)))
      assert.ok(share > 0.9 && share < 1.1, `${workers} workers: ${share} appends for a batch`);
});
