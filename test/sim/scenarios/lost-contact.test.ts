/** Contact with all scribes is lost for a moment, many times over: the same leader, the same term, and writes go on. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { budget } from '../../harness/tier.ts';
import { Clients } from '../clients.ts';
import { type Cores, realCores } from '../cores.ts';
import { calm, outcomesOf, pass, playScene, type Scene } from '../scene.ts';
import type { World } from '../world.ts';

const SEEDS = budget(6, 50);
/** Two heartbeats: a probe each, and what is lost with one of them. */
const MAX_MILLIS = 100;

const adapt = calm({ workers: 2, clients: 2 }, { electionTimeoutMaxMillis: 300 });

interface Contact {
  /** The leader led no more while it had no contact. */
  readonly suspended: boolean;
  /** It led again, in the same term. */
  readonly resumed: boolean;
  /** From when contact was back. */
  readonly millis: number;
  /** Done in the second after that. */
  readonly executed: number;
}

/**
 * For a moment no worker and no scribe hear each other, and no connection closes: a switch that restarts, scribes whose disks all
 * stall. The leader gives up leading (R8), and nobody else can be elected meanwhile; when contact returns it leads on in its
 * term, and what it had proposed is committed.
 */
const runLostContact = (seed: number, cores: Cores): Scene<Contact | null> => playScene(seed, cores, adapt, play);

function play(world: World): Contact | null {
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
  world.operations.judge(world.rules.ghost.nodes);
  return { suspended, resumed, millis, executed: world.operations.executed.length - before };
}

test(`R8 P07: in ${SEEDS} seeds a leader leads on in its term when contact returns`, () => {
  for (const [at, outcome] of outcomesOf(SEEDS, (seed) => runLostContact(seed, realCores)).entries()) {
    const seed = at + 1;
    assert.ok(outcome?.suspended === true && outcome.resumed, `seed ${seed}: ${JSON.stringify(outcome)}`);
    assert.ok(outcome.millis <= MAX_MILLIS, `seed ${seed}: ${outcome.millis} ms`);
    assert.ok(outcome.executed > 0, `seed ${seed}: nobody was served`);
  }
});
