/**
 * A worker that is far behind catches up with several reads in flight. The test compares its time with that of a
 * patched core that reads one piece at a time.
 */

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

/** The latency in one direction. */
const LATENCY_MILLIS = 20;
/** Only the reads take time: the state machine applies at once, and the leader's window is too small to help. */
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
  /** The time from the worker's first batch until it has applied the whole log. */
  readonly millis: number;
  /** The number of reads that the whole log takes. */
  readonly reads: number;
}

/**
 * Measures how long a new worker takes to read a long log over links with latency. In virtual time, the result depends
 * on the number of reads in flight, and not on the speed of the computer.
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

test(`P15: ${MAX_CATCH_UP_READS} parallel reads let a worker catch up about that many times sooner`, async () => {
  const cores = await loadPatched([ONE_AT_A_TIME]);
  const striped = medianOf(realCores);
  const single = medianOf(cores);
  assert.ok(single > 0.7 * MAX_CATCH_UP_READS * striped, `${single} ms by one at a time, ${striped} ms in stripes`);
});
