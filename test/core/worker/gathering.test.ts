/** Tests when a leader sends its log to a learner: gathered while nobody waits there, and at once if somebody does. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { WorkerEffects } from '../../../src/core/effects.ts';
import { URGENT_MILLIS } from '../../../src/core/timing.ts';
import { at, Bench, batch } from './bench.ts';

const LEARNER = 'worker:v1';
const GATHER_MILLIS = 20;

/** Returns each append to the learner as the first indexes of its batches, and its commit index. */
const fed = (...all: WorkerEffects[]): string[] =>
  all.flatMap(({ sends }) =>
    sends.flatMap(({ to, message }) =>
      to === LEARNER && message.kind === 'append'
        ? `[${message.batches.map(({ firstIndex }) => firstIndex)}] ${message.commit}`
        : [],
    ),
  );

/** A leader whose no-op has just been committed, and released to its learner. It sends no heartbeats. */
class Leader extends Bench {
  constructor() {
    const timeouts = { electionTimeoutMinMillis: URGENT_MILLIS, electionTimeoutMaxMillis: 100_000 };
    super(0, { gatherMillis: GATHER_MILLIS, heartbeatMillis: 10_000, ...timeouts });
    this.lead();
    this.receive(LEARNER, { kind: 'follow', tail: at(0, 0) });
    this.acknowledge(LEARNER, at(0, 0));
    assert.deepEqual(fed(...this.commit(1)), ['[1] 1']);
  }

  propose(index: number): WorkerEffects {
    return this.core.step({ kind: 'propose', batch: batch(index, 1) }, this.now);
  }

  commit(index: number): WorkerEffects[] {
    return (['scribe:a', 'scribe:b'] as const).map((from) => this.acknowledge(from, at(index, 1)));
  }

  write(index: number): string[] {
    return fed(this.propose(index), ...this.commit(index));
  }
}

test('the commits of a busy log reach a learner together, without the entries that are not committed', () => {
  const leader = new Leader();
  const dueAt = leader.now + GATHER_MILLIS;
  assert.deepEqual([leader.write(2), leader.write(3), fed(leader.propose(4))], [[], [], []]);
  assert.equal(leader.core.wakeAt, dueAt);
  assert.deepEqual(fed(leader.core.step({ kind: 'tick' }, dueAt)), ['[2,3] 3']);
  assert.ok(leader.core.wakeAt > dueAt + GATHER_MILLIS, 'no timer runs while nothing is gathered');
});

test('the first commit after a pause reaches a learner at once', () => {
  const leader = new Leader();
  leader.now += GATHER_MILLIS;
  assert.deepEqual([leader.write(2), leader.write(3)], [['[2] 2'], []]);
});

test('a learner that asks for a read index gets what was gathered, and for a while every batch at once', () => {
  const leader = new Leader();
  leader.write(2);
  assert.deepEqual(fed(leader.receive(LEARNER, { kind: 'indexRequest', request: 1 })), ['[2] 2']);
  leader.now += URGENT_MILLIS - 1;
  assert.deepEqual([leader.write(3), fed(leader.propose(4))], [['[3] 2', '[] 3'], ['[4] 3']]);
  leader.now += 1;
  assert.deepEqual([fed(...leader.commit(4)), leader.write(5)], [[], []]);
  assert.deepEqual(fed(leader.core.step({ kind: 'tick' }, leader.core.wakeAt)), ['[5] 5']);
});

test('the learner that is to take over gets the whole log at once', () => {
  const leader = new Leader();
  leader.write(2);
  leader.propose(3);
  assert.deepEqual(fed(leader.core.step({ kind: 'transfer', request: 1, to: null }, leader.now)), ['[2,3] 2']);
});
