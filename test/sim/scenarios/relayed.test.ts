/** Many workers do not load the leader: it feeds one of them, and scribes relay the log to the others. */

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
 * A leader with many workers, of which it feeds one: how often it sends a learner a part of the log, and whether all of them apply
 * everything. The outcome: appends with batches to learners, for each batch that was committed.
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

test('§3 R16: a leader sends each batch to one of its learners, however many there are, and all apply everything', () => {
  for (const workers of [2, 8])
    for (const share of outcomesOf(SEEDS, (seed) => leadMany(seed, workers, realCores)))
      assert.ok(share > 0.9 && share < 1.1, `${workers} workers: ${share} appends for a batch`);
});
