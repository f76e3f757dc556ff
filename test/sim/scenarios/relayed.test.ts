/** Many workers do not load the leader: it feeds one of them, and scribes relay the log to the others. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../../harness/tier.ts';
import { Clients } from '../clients.ts';
import { type Cores, realCores } from '../cores.ts';
import { calm, pass, playScene, type Scene } from '../scene.ts';
import { demand } from '../violation.ts';
import type { World } from '../world.ts';

const SEEDS = budget(1, 10);

const MILLIS = 3000;
const LATENCY_MILLIS = 1;

interface Fed {
  /** Appends with batches to learners, for each that was committed. */
  readonly share: number;
  /** Until the last worker had applied what was committed when the clients stopped. */
  readonly lateMillis: number;
}

/**
 * A leader with many workers, of which it feeds one: how often it sends a learner a part of the log, and whether all of them apply
 * everything, and how late.
 */
const leadMany = (seed: number, workers: number, cores: Cores): Scene<Fed> =>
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
      },
    ),
    play,
  );

function play(world: World): Fed {
  for (const site of world.scribes) world.startScribe(site);
  for (const site of world.workers) world.startWorker(site);
  pass(world, 1000);
  const before = { fed: world.reached.get('learner is fed') ?? 0, batches: world.rules.ghost.nodes.length };
  const clients = new Clients(world);
  pass(world, MILLIS);
  clients.stop();
  const committed = world.rules.ghost.tip?.lastIndex ?? 0;
  const from = world.schedule.now;
  const all = (): boolean => world.liveWorkers.every(({ appliedIndex }) => appliedIndex >= committed);
  demand(pass(world, MILLIS, all), 'not-converged-after-heal', () => `not all workers have applied ${committed}`);
  const lateMillis = world.schedule.now - from;
  pass(world, MILLIS);
  world.operations.judge(world.rules.ghost.nodes);
  const fed = (world.reached.get('learner is fed') ?? 0) - before.fed;
  return { share: fed / (world.rules.ghost.nodes.length - before.batches), lateMillis };
}

test('§3 R16: a leader sends each batch to one of its learners, however many there are, and all apply everything', () => {
  for (let seed = 1; seed <= SEEDS; seed++)
    for (const workers of [2, 8]) {
      const { violation, outcome, lines } = leadMany(seed, workers, realCores);
      assert.equal(violation, null, `seed ${seed}, ${workers} workers: ${violation?.message}\n${lines.join('\n')}`);
      if (outcome === null) throw new Error('it has no outcome');
      assert.ok(outcome.share > 0.9 && outcome.share < 1.1, `${outcome.share} appends for a batch`);
    }
});
