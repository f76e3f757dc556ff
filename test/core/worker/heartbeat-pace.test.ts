/** Tests that an idle leader sends fewer heartbeats, and that nobody takes it or its scribes for dead because of that. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { WorkerEvent } from '../../../src/core/effects.ts';
import type { PeerKey } from '../../../src/core/messages.ts';
import { shardTiming, workerTiming } from '../../../src/core/timing.ts';
import { IDLE_AFTER_MILLIS } from '../../../src/core/worker/heartbeat-pace.ts';
import { at, Bench, batch, sent, WORKER_OPTIONS } from './bench.ts';

const ALL: readonly PeerKey[] = ['scribe:a', 'scribe:b', 'scribe:c'];
const NORMAL = { intervalMillis: 50, announcedMillis: [150] };
/** The slow interval is longer than the time after which a leader normally gives up on a silent quorum. */
const SLOW = { intervalMillis: 500, announcedMillis: [600] };

/** Runs the next round of heartbeats, which `answering` answer. Returns the pace that the round has set. */
function beat(bench: Bench, answering = ALL): typeof NORMAL {
  bench.now = bench.core.wakeAt;
  const heartbeats = sent(bench.core.step({ kind: 'tick' }, bench.now), 'append');
  for (const scribe of answering) bench.acknowledge(scribe, bench.core.tail);
  const announcedMillis = [...new Set(heartbeats.map(({ leaderTimeoutMillis }) => leaderTimeoutMillis))];
  return { intervalMillis: bench.core.wakeAt - bench.now, announcedMillis };
}

function stayIdle(bench: Bench, answering = ALL): Bench {
  for (const end = bench.now + 5 * IDLE_AFTER_MILLIS; bench.now < end; ) beat(bench, answering);
  assert.equal(bench.core.role, 'leader');
  return bench;
}

function newLeader(leaseMillis = 0): Bench {
  const bench = new Bench(leaseMillis, { idleHeartbeatMillis: SLOW.intervalMillis });
  bench.lead();
  return bench;
}

test('R8: an idle leader slows down, announces the added wait, and keeps leading', () => {
  const bench = newLeader();
  assert.deepEqual(beat(bench), NORMAL);
  assert.deepEqual(beat(stayIdle(bench)), SLOW);
});

const ACTIVITIES: Readonly<Record<string, WorkerEvent>> = {
  'a proposal': { kind: 'propose', batch: batch(2, 1) },
  'a read': { kind: 'read', request: 1 },
  'a closed link': { kind: 'linkDown', from: 'worker:v1' },
  'a new learner': { kind: 'message', from: 'worker:v1', message: { kind: 'follow', tail: at(1, 1) } },
};
for (const [name, event] of Object.entries(ACTIVITIES))
  test(`${name} brings back the normal pace at once`, () => {
    const bench = stayIdle(newLeader());
    bench.core.step(event, bench.now);
    assert.equal(bench.core.wakeAt - bench.now, NORMAL.intervalMillis);
    assert.deepEqual(beat(bench), NORMAL);
  });

test('R8: scribes have the usual time to answer a proposal that ends a slow interval, and no more', () => {
  const bench = stayIdle(newLeader());
  const proposedAt = bench.core.wakeAt - NORMAL.intervalMillis;
  bench.now = proposedAt;
  bench.core.step({ kind: 'propose', batch: batch(2, 1) }, bench.now);
  for (let round = 0; round < 100 && bench.core.role === 'leader'; round++) beat(bench, []);
  assert.equal(bench.now - proposedAt, WORKER_OPTIONS.electionTimeoutMaxMillis);
});

test('R8: an idle leader that no quorum answers steps down', () => {
  const bench = stayIdle(newLeader());
  beat(bench, ['scribe:a']);
  beat(bench, ['scribe:a']);
  assert.equal(bench.core.role, 'learner');
});

test('a scribe that lacks an entry keeps the pace up only while it is connected', () => {
  const answering = ALL.slice(0, 2);
  const bench = newLeader();
  assert.deepEqual(beat(stayIdle(bench, answering), answering), NORMAL);
  bench.core.step({ kind: 'linkDown', from: 'scribe:c' }, bench.now);
  assert.deepEqual(beat(stayIdle(bench, answering), answering), SLOW);
});

test('R22: a leader that holds leases never slows down', () => {
  assert.deepEqual(beat(stayIdle(newLeader(100))), NORMAL);
});

test('only the shards of named machines slow down, and only if the user has not chosen an interval', () => {
  const timings = [shardTiming({}), shardTiming({ heartbeatMillis: 60 }), workerTiming({})];
  assert.deepEqual(
    timings.map(({ idleHeartbeatMillis }) => idleHeartbeatMillis),
    [480, undefined, undefined],
  );
});
