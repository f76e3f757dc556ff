/** Tries every way to cut the links between two workers and three scribes, and checks that writes still commit. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { realCores } from '../cores.ts';
import { even, pass } from '../scene.ts';
import { demand } from '../violation.ts';
import { World } from '../world.ts';

// The six links have twelve directions. Each direction is open or permanently cut, which gives 4,096 states. If a
// worker reaches a majority in both directions, a write must commit within ten election timeouts (P07, P08).

const LINK_STATES = 4096;
const SCRIBES = 3;
const TIMEOUTS = 10;
const ASK_EVERY_MILLIS = 20;

const adapt = even(
  { scribes: SCRIBES, workers: 2, disk: { fromMillis: 0.1, toMillis: 1, maxWritesPerSync: 100 } },
  { electionTimeoutMaxMillis: 300 },
);

/** Whether a direction is open, which is bit `2 * pair + way` of `state`. Way 0 leads from the worker to the scribe. */
const isOpen = (state: number, worker: number, scribe: number, way: number): boolean =>
  ((state >> (2 * (worker * SCRIBES + scribe) + way)) & 1) === 1;

/** Whether some worker reaches a majority both ways. */
function hasQuorum(state: number): boolean {
  const reach = (worker: number): number =>
    [0, 1, 2].filter((scribe) => isOpen(state, worker, scribe, 0) && isOpen(state, worker, scribe, 1)).length;
  return Math.max(reach(0), reach(1)) > SCRIBES / 2;
}

/**
 * Returns the milliseconds until a write commits. If `running`, the links are cut after a leader has been elected.
 * Otherwise they are cut before any server starts.
 */
function play(state: number, running: boolean): number {
  const world = new World(state + 1, realCores, null, adapt);
  const { schedule } = world;
  if (running) {
    world.startAll();
    pass(world, 1000);
  }
  for (const [worker, { workerId }] of world.workers.entries()) {
    for (const [scribe, { scribeId }] of world.scribes.entries()) {
      if (!isOpen(state, worker, scribe, 0)) world.network.cut(workerId, scribeId);
      if (!isOpen(state, worker, scribe, 1)) world.network.cut(scribeId, workerId);
    }
  }
  if (!running) world.startAll();
  const from = schedule.now;
  let committed = false;
  const ask = (): void => {
    for (const host of world.liveWorkers) {
      if (!host.core.canPropose) continue;
      host.submit(world.operations.begin('write', ({ outcome }) => (committed ||= outcome === 'executed')));
    }
    schedule.after(ASK_EVERY_MILLIS, ask);
  };
  ask();
  const within = TIMEOUTS * world.plan.worker.electionTimeoutMaxMillis;
  demand(
    pass(world, within, () => committed),
    'no-leader-over-these-links',
    () => `state ${state.toString(2).padStart(12, '0')}, ${running ? 'cut under a leader' : 'cut from the start'}`,
  );
  return schedule.now - from;
}

describe('link states', () => {
  for (const running of [false, true]) {
    const when = running ? 'under a leader' : 'from the start';
    test(`P07 P08: a write commits whenever links cut ${when} leave some worker a quorum`, (context) => {
      const millis: number[] = [];
      for (let state = 0; state < LINK_STATES; state++) {
        if (hasQuorum(state)) millis.push(play(state, running));
      }
      millis.sort((left, right) => left - right);
      context.diagnostic(
        `${millis.length} states; median ${millis[millis.length >> 1]?.toFixed(0)} ms, most ${millis.at(-1)?.toFixed(0)} ms`,
      );
      assert.ok(millis.length > 1000);
    });
  }
});
