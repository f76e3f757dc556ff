/** A worker far behind reads in stripes: how much sooner it arrives than one that reads one piece after the other. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { median } from '../../../src/base/statistics.ts';
import { MAX_CATCH_UP_READS } from '../../../src/core/limits.ts';
import { Clients } from '../clients.ts';
import { type Cores, realCores } from '../cores.ts';
import { loadPatched } from '../mutants/patched-core.ts';
import { calm, outcomesOf, pass, playScene, type Scene } from '../scene.ts';
import { demand } from '../violation.ts';
import type { World } from '../world.ts';

const SEEDS = 10;
const ONE_AT_A_TIME = {
  file: 'core/limits.js',
  find: `MAX_CATCH_UP_READS = ${MAX_CATCH_UP_READS};`,
  replace: 'MAX_CATCH_UP_READS = 1;',
};

/** One way. */
const LATENCY_MILLIS = 20;
/** So that reads count and nothing else: the machine applies at once, and the leader's window is too small to help. */
const adapt = calm(
  { workers: 2, clients: 6, thinkMillis: 1, applyMillis: 0.05, syntheticEntries: 3 },
  {
    windowBytes: 1,
    maxAppendBytes: 2000,
    maxInflightMessages: 64,
    maxInflightBytes: 1 << 20,
    firstInflightBytes: 2000,
  },
);
const GIVE_UP_MILLIS = 60_000;

interface Arrival {
  /** From its first batch on. */
  readonly millis: number;
  /** Reads one after the other would take so many. */
  readonly reads: number;
}

/**
 * How long a worker takes that starts with nothing and reads a long log over links with latency, in virtual time: what it reads
 * at once decides, not how fast anything is.
 */
const arriveFarBehind = (seed: number, cores: Cores): Scene<Arrival> => playScene(seed, cores, adapt, play);

function play(world: World): Arrival {
  const [first, second] = world.workers;
  if (first === undefined || second === undefined) throw new Error('it takes two workers');
  for (const site of world.scribes) world.startScribe(site);
  world.startWorker(first);
  const clients = new Clients(world);
  pass(world, 3000);
  clients.stop();
  pass(world, 1500);
  world.network.delays = { fromMillis: LATENCY_MILLIS, toMillis: LATENCY_MILLIS };
  const { tail } = first.process!.core;
  world.startWorker(second);
  pass(world, GIVE_UP_MILLIS, () => (second.process?.core.tail.index ?? 0) > 0);
  const from = world.schedule.now;
  const arrived = pass(world, GIVE_UP_MILLIS, () => (second.process?.appliedIndex ?? 0) >= tail.index);
  demand(arrived, 'not-converged-after-heal', () => `the non-voter has applied ${second.process?.appliedIndex}`);
  const bytes = world.rules.ghost.nodes.reduce((sum, { batch }) => sum + batch.bytes.length, 0);
  return { millis: world.schedule.now - from, reads: Math.ceil(bytes / world.plan.worker.maxAppendBytes) };
}

function medianOf(cores: Cores): number {
  const arrivals = outcomesOf(SEEDS, (seed) => arriveFarBehind(seed, cores));
  for (const { reads } of arrivals) assert.ok(reads > 50, `${reads} reads are not far`);
  return median(arrivals.map(({ millis }) => millis))!;
}

test(`P15: over links with latency a worker far behind arrives about ${MAX_CATCH_UP_READS} times sooner than by one read at a time`, async () => {
  const cores = await loadPatched([ONE_AT_A_TIME]);
  const striped = medianOf(realCores);
  const single = medianOf(cores);
  assert.ok(single > 0.7 * MAX_CATCH_UP_READS * striped, `${single} ms by one at a time, ${striped} ms in stripes`);
});
