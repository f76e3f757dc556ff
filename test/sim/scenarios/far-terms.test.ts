/** Terms that no cluster comes to, claimed by a worker with a certificate: they keep nobody from leading. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_TERM_LEAP } from '../../../src/core/limits.ts';
import { appendOf } from '../../core/worker/bench.ts';
import { budget } from '../../harness/tier.ts';
import { Clients } from '../clients.ts';
import { type Cores, realCores } from '../cores.ts';
import { calm, outcomesOf, pass, playScene, type Scene } from '../scene.ts';
import type { World } from '../world.ts';

const SEEDS = budget(6, 30);

const adapt = calm({ workers: 3, clients: 2 }, { electionTimeoutMaxMillis: 300 });
const GIVE_UP_MILLIS = 20_000;

/**
 * A worker that has gone wrong tells some scribes that it leads, in terms as far ahead as they believe, and further. Then all workers are
 * started again, so that none knows any term. Somebody must be elected all the same (P26, N20). The outcome: operations done since.
 */
const runFarTerms = (seed: number, cores: Cores): Scene<number> => playScene(seed, cores, adapt, play);

function play(world: World): number {
  world.startAll();
  pass(world, 1500);
  const clients = new Clients(world);
  for (let claims = world.random.integer(1, 7); claims > 0; claims--) {
    claim(world);
    pass(world, world.random.integer(0, 300));
  }
  const areNew = world.random.chance(0.5);
  for (const site of areNew ? world.workers : []) {
    world.stopWorker(site, false);
    world.startWorker(site);
  }
  const before = world.operations.executed.length;
  pass(world, GIVE_UP_MILLIS, () => world.operations.executed.length > before);
  pass(world, 1000);
  clients.stop();
  pass(world, 1500);
  world.operations.judge(world.rules.ghost.nodes);
  return world.operations.executed.length - before;
}

/** One scribe hears of a leader that nobody has elected. */
function claim({ random, scribes, network, leader }: World): void {
  const { process } = random.pick(scribes);
  const link = network.links.find(({ ends }) => {
    const other = ends.find((end) => end !== process);
    return process !== null && ends.includes(process) && other !== leader && other?.peer.role === 'worker';
  });
  const liar = link?.ends.find((end) => end !== process)?.peer;
  if (process === null || link === undefined || liar?.role !== 'worker') return;
  const { term } = process.core.hardState;
  const claimed = random.chance(0.8) ? term + MAX_TERM_LEAP : Number.MAX_SAFE_INTEGER;
  process.message(
    link,
    appendOf(claimed, { index: 0, term: 0 }, { incarnation: liar.identity.incarnation, echo: true }),
  );
}

test(`P26 N20: in ${SEEDS} seeds somebody is elected after a worker has claimed terms far ahead`, () => {
  const served = outcomesOf(SEEDS, (seed) => runFarTerms(seed, realCores));
  assert.ok(Math.min(...served) > 0, `operations by seed: ${served}`);
});
