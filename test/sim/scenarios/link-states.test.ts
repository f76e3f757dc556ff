/** Every way in which the links between two workers and three scribes can be cut. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { realCores } from '../cores.ts';
import { even, pass } from '../scene.ts';
import { demand } from '../violation.ts';
import { World } from '../world.ts';

// Two workers and three scribes with any of the twelve directions between them cut, for ever: 4,096 states of the
// links. Wherever a worker reaches a majority both ways, something must be committed within ten election timeouts (P07,
// P08).

const LINK_STATES = 4096;
const SCRIBES = 3;
const TIMEOUTS = 10;
const ASK_EVERY_MILLIS = 20;

const adapt = even(
  { scribes: SCRIBES, workers: 2, disk: { fromMillis: 0.1, toMillis: 1, maxWritesPerSync: 100 } },
  { electionTimeoutMaxMillis: 300 },
);

/** Whether bit `2 * pair + way` of the state leaves that way open; way 0 is from the worker. */
const isOpen = (state: number, worker: number, scribe: number, way: number): boolean =>
  ((state >> (2 * (worker * SCRIBES + scribe) + way)) & 1) === 1;

/** Whether some worker reaches a majority both ways. */
function hasQuorum(state: number): boolean {
  const reach = (worker: number): number =>
    [0, 1, 2].filter((scribe) => isOpen(state, worker, scribe, 0) && isOpen(state, worker, scribe, 1)).length;
  return Math.max(reach(0), reach(1)) > SCRIBES / 2;
}

/** `running`: the links are cut while a leader leads, instead of before anybody starts. Returns the milliseconds it took. */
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
    test(`P07 P08: of ${LINK_STATES} ways to cut links ${when}, all that leave a worker a quorum have a leader`, (context) => {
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
