/**
 * Two scripted scenarios after which a cluster must serve again: the workers lose contact with all scribes for a
 * moment, and a faulty worker announces terms that are far ahead.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_TERM_JUMP } from '../../../src/core/limits.ts';
import { appendOf } from '../../core/worker/bench.ts';
import { Clients } from '../clients.ts';
import { realCores } from '../cores.ts';
import { calm, outcomesOf, pass, playScene } from '../scene.ts';
import type { World } from '../world.ts';

const CONTACT_SEEDS = 50;
/** Two heartbeat intervals. The leader probes once in each, and one probe may be lost. */
const MAX_MILLIS = 100;

const adaptLostContact = calm({ workers: 2, clients: 2 }, { electionTimeoutMaxMillis: 300 });

interface Contact {
  /** The leader stopped leading while it had no contact. */
  readonly suspended: boolean;
  /** The leader led again, in the same term. */
  readonly resumed: boolean;
  /** The time from the return of contact until the leader led again. */
  readonly millis: number;
  /** The number of operations that were executed after contact returned. */
  readonly executed: number;
}

/**
 * For a moment no message passes between workers and scribes, although no connection closes, as when a switch restarts.
 * The leader stops leading (R8), and no other worker can be elected. When contact returns, the leader must resume in
 * the same term.
 */
function playLostContact(world: World): Contact | null {
  world.startAll();
  pass(world, 1500);
  const leader = world.leader;
  if (leader === null) return null;
  const { term } = leader.core;
  const clients = new Clients(world);
  pass(world, 200);
  for (const { workerId } of world.workers) {
    for (const { scribeId } of world.scribes) {
      world.network.cut(workerId, scribeId);
      world.network.cut(scribeId, workerId);
    }
  }
  pass(world, world.random.integer(500, 1500));
  const suspended = leader.core.role !== 'leader';
  world.network.healAll();
  const from = world.schedule.now;
  const before = world.operations.executed.length;
  const resumed = pass(world, 1000, () => leader.core.role === 'leader') && leader.core.term === term;
  const millis = world.schedule.now - from;
  pass(world, 1000);
  clients.stop();
  pass(world, 1500);
  world.operations.check(world.rules.ghost.nodes);
  return { suspended, resumed, millis, executed: world.operations.executed.length - before };
}

test(`R8 P07: in nearly all of ${CONTACT_SEEDS} seeds a leader resumes in the same term when contact returns`, () => {
  const outcomes = outcomesOf(CONTACT_SEEDS, (seed) => playScene(seed, realCores, adaptLostContact, playLostContact));
  for (const [at, outcome] of outcomes.entries()) {
    const seed = at + 1;
    assert.ok(outcome?.suspended === true, `seed ${seed}: ${JSON.stringify(outcome)}`);
    assert.ok(!outcome.resumed || outcome.millis <= MAX_MILLIS, `seed ${seed}: ${outcome.millis} ms`);
    assert.ok(outcome.executed > 0, `seed ${seed}: nobody was served`);
  }
  // In 2 to 3 % of the seeds, the other worker's election reaches the scribes before the leader's probe does.
  assert.ok(outcomes.filter((outcome) => outcome?.resumed).length >= 0.9 * CONTACT_SEEDS);
});

// An authenticated but faulty worker announces terms that no cluster would reach. Elections must still succeed.

const TERM_SEEDS = 30;

const adaptFarTerms = calm({ workers: 3, clients: 2 }, { electionTimeoutMaxMillis: 300 });
const GIVE_UP_MILLIS = 20_000;

/**
 * A faulty worker tells some scribes that it leads, in the highest term that they accept or in an even higher term. In
 * half of the seeds all workers then restart, so that none knows any term. A leader must still be elected (P26, N20).
 * Returns the number of operations that were executed afterwards.
 */
function playFarTerms(world: World): number {
  world.startAll();
  pass(world, 1500);
  const clients = new Clients(world);
  for (let lies = world.random.integer(1, 7); lies > 0; lies--) {
    announceFarTerm(world);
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
  world.operations.check(world.rules.ghost.nodes);
  return world.operations.executed.length - before;
}

/** Sends one scribe an append from a worker that was never elected. */
function announceFarTerm({ random, scribes, network, leader }: World): void {
  const { process } = random.pick(scribes);
  const link = network.links.find(({ ends }) => {
    const other = ends.find((end) => end !== process);
    return process !== null && ends.includes(process) && other !== leader && other?.peer.role === 'worker';
  });
  const liar = link?.ends.find((end) => end !== process)?.peer;
  if (process === null || link === undefined || liar?.role !== 'worker') return;
  const { term } = process.core.hardState;
  const farTerm = random.chance(0.8) ? term + MAX_TERM_JUMP : Number.MAX_SAFE_INTEGER;
  process.message(
    link,
    appendOf(farTerm, { index: 0, term: 0 }, { incarnation: liar.identity.incarnation, echo: true }),
  );
}

test(`P26 N20: in ${TERM_SEEDS} seeds a leader is elected after a worker has announced terms far ahead`, () => {
  const served = outcomesOf(TERM_SEEDS, (seed) => playScene(seed, realCores, adaptFarTerms, playFarTerms));
  assert.ok(Math.min(...served) > 0, `operations by seed: ${served}`);
});
