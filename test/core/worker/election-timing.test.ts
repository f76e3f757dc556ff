/**
 * Tests a worker that loses its leader (R9, §2.1). The scribes report that the leader is gone and give each worker a
 * turn. The tests check when the worker campaigns, and whether it probes first.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { WorkerEffects } from '../../../src/core/effects.ts';
import type { PeerKey } from '../../../src/core/messages.ts';
import type { EntryId } from '../../../src/core/types.ts';
import { lagShare } from '../../../src/core/worker/election-timing.ts';
import { at, Bench, batch, configuration, SHOWN_LEADER, sent } from './bench.ts';

/** The length of a turn, given the bench's election timeout of 150 ms. */
const TURN_MILLIS = 15;
const HEARTBEAT_MILLIS = 50;

/** A learner with two entries of leader v1, which the scribes have too. */
class Orphan extends Bench {
  constructor() {
    super();
    this.append(1, at(0, 0), [batch(1, 1, 'configuration')], 1);
    this.append(1, at(1, 1), [batch(2, 1)], 2);
  }

  /** Returns a worker that has lost its link to the leader, and to which a majority has reported the leader gone. */
  static told(turn: number, tail?: EntryId, term?: number): Orphan {
    const worker = new Orphan();
    worker.loseLink();
    for (const name of ['a', 'b']) worker.tell(name, turn, tail, term);
    return worker;
  }

  tell(name: string, turn: number, tail = at(2, 1), term = tail.term): WorkerEffects {
    const answer = { ...this.probeAnswer(0, tail, term), leader: SHOWN_LEADER };
    return this.receive(`scribe:${name}`, { kind: 'leaderGone', turn, answer });
  }

  /** A majority answers its probe that v1 lives. */
  hearAlive(round: number): WorkerEffects[] {
    const answer = { ...this.probeAnswer(round, at(2, 1)), leader: SHOWN_LEADER, leaderLive: true };
    return [this.receive('scribe:a', answer), this.receive('scribe:b', answer)];
  }

  loseLink(): WorkerEffects {
    return this.core.step({ kind: 'linkDown', from: 'worker:v1' }, this.now);
  }

  tickAt(now: number): WorkerEffects {
    this.now = now;
    return this.core.step({ kind: 'tick' }, now);
  }
}

const asked = (effects: WorkerEffects): readonly PeerKey[] =>
  effects.sends.filter(({ message }) => message.kind === 'vote').map(({ to }) => to);
const ALL: readonly PeerKey[] = ['scribe:a', 'scribe:b', 'scribe:c'];

describe('a worker whose leader is gone', () => {
  test('R9: asks for votes without a probe when its turn is first and a majority has reported the loss', () => {
    const worker = new Orphan();
    assert.deepEqual(worker.loseLink().sends, []);
    assert.deepEqual(worker.tell('a', 0).sends, []);
    const effects = worker.tell('b', 0);
    assert.deepEqual(asked(effects), ALL);
    assert.equal(sent(effects, 'vote')[0]?.term, 2);
    assert.deepEqual(sent(effects, 'probe'), []);
  });

  test('R9: waits up to one turn for its own link to the leader to close, since entries may still arrive', () => {
    const worker = new Orphan();
    worker.tell('a', 0);
    assert.deepEqual(worker.tell('b', 0).sends, []);
    assert.equal(worker.core.wakeAt, TURN_MILLIS);
    assert.deepEqual(asked(worker.loseLink()), ALL);
  });

  test('R9: waits one turn when it is second, then asks for votes without a probe', () => {
    const worker = new Orphan();
    worker.loseLink();
    worker.tell('a', 1);
    assert.deepEqual(worker.tell('b', 1).sends, []);
    assert.equal(worker.core.wakeAt, TURN_MILLIS);
    const effects = worker.tickAt(TURN_MILLIS);
    assert.deepEqual(asked(effects), ALL);
    assert.deepEqual(sent(effects, 'probe'), []);
  });

  test('R9: does not campaign when it learns of a new leader before its turn', () => {
    const worker = Orphan.told(1);
    const leader = { workerId: 'x', incarnation: 'x1', address: 'x:1' };
    worker.receive('scribe:a', { kind: 'leaderNotice', term: 2, leader });
    assert.equal(worker.core.awaitsLeader, false);
    assert.deepEqual(worker.tickAt(4 * TURN_MILLIS).sends, []);
  });

  test('R9: probes after a delay when only a minority has reported the loss', () => {
    const worker = new Orphan();
    worker.loseLink();
    worker.tell('a', 0);
    const effects = worker.tickAt(worker.core.wakeAt);
    assert.equal(sent(effects, 'probe').length, ALL.length);
    assert.deepEqual(asked(effects), []);
  });

  test('R9: asks for no votes when its probe shows that the scribes still hear the leader', () => {
    const worker = new Orphan();
    worker.loseLink();
    assert.equal(worker.core.awaitsLeader, true);
    const round = sent(worker.tickAt(worker.core.wakeAt), 'probe')[0]?.round ?? 0;
    assert.deepEqual(worker.hearAlive(round).flatMap(asked), []);
    assert.equal(worker.core.role, 'learner');
  });

  test('R9: campaigns at its turn when a majority reports the loss after an unsuccessful probe', () => {
    const worker = new Orphan();
    worker.loseLink();
    const round = sent(worker.tickAt(worker.core.wakeAt), 'probe')[0]?.round ?? 0;
    worker.hearAlive(round);
    assert.equal(worker.core.role, 'learner');
    worker.tell('a', 0);
    assert.deepEqual(asked(worker.tell('b', 0)), ALL);
  });

  test('R7: probes first when a report is older than a heartbeat, because the leader may be back', () => {
    const worker = new Orphan();
    worker.tell('a', 0);
    worker.now += HEARTBEAT_MILLIS + 1;
    worker.tell('b', 0);
    const effects = worker.loseLink();
    assert.deepEqual(asked(effects), []);
    const round = sent(effects, 'probe')[0]?.round ?? 0;
    assert.deepEqual(worker.hearAlive(round).flatMap(asked), []);
    assert.equal(worker.core.role, 'learner');
  });

  test('R9: stops awaiting a leader and signals the change when the old leader is heard again', () => {
    const worker = new Orphan();
    assert.equal(worker.loseLink().changed, false);
    assert.equal(worker.core.awaitsLeader, true);
    worker.linkWorker('v1');
    const { changed } = worker.append(1, at(2, 1), [], 2);
    assert.deepEqual([worker.core.awaitsLeader, changed], [false, true]);
  });

  test('R9: campaigns when a leader that it never knew is reported gone, despite a late notice of that leader', () => {
    const worker = Orphan.told(1, at(2, 1), 2);
    const leader = { workerId: 'u', incarnation: 'u1', address: 'u:1' };
    worker.receive('scribe:c', { kind: 'leaderNotice', term: 2, leader });
    assert.equal(worker.core.awaitsLeader, true);
    assert.deepEqual(asked(worker.tickAt(TURN_MILLIS)), ALL);
  });

  test('R28: adopts a newer configuration from one report instead of asking the old voters for votes', () => {
    const worker = Orphan.told(1);
    const scribes = ['x', 'y', 'z'].map((name) => ({ scribeId: name, storageUuid: name, address: `${name}:1` }));
    const newer = { id: at(3, 1), configuration: { scribes } };
    const answer = { ...worker.probeAnswer(0, at(3, 1)), configuration: newer, leader: SHOWN_LEADER };
    worker.receive('scribe:c', { kind: 'leaderGone', turn: 1, answer });
    const effects = worker.tickAt(worker.core.wakeAt);
    assert.deepEqual(asked(effects), []);
    assert.deepEqual(worker.core.configuration, newer);
  });

  test('§2.1: waits longer the more its log lags, and catches up before it asks for votes', () => {
    const worker = Orphan.told(0, at(5, 1));
    assert.equal(worker.core.wakeAt, 150 * lagShare(3));
    const effects = worker.tickAt(worker.core.wakeAt);
    assert.deepEqual(asked(effects), []);
    assert.deepEqual(sent(effects, 'read')[0]?.asOf, at(5, 1));
    assert.ok(lagShare(0) === 0 && lagShare(10) < lagShare(1000) && lagShare(1e9) === lagShare(1e12));
  });

  test("§2.3: probes again when votes are refused because the scribes' logs grew after their reports", () => {
    const worker = Orphan.told(0);
    const refuse = (name: string, requestTerm: number): WorkerEffects =>
      worker.receive(`scribe:${name}`, {
        kind: 'voteReply',
        requestTerm,
        term: requestTerm,
        reason: 'log-behind',
        tail: at(3, 1),
      });
    refuse('a', 2);
    assert.equal(sent(refuse('b', 2), 'probe').length, ALL.length);
    assert.equal(worker.core.role, 'candidate');
  });
});

describe('a worker that has just started', () => {
  /** Returns a worker whose first election has ended, because restarted scribes have refused to vote (R10). */
  function refused(): Bench {
    const worker = new Bench();
    worker.now = worker.core.wakeAt;
    const round = sent(worker.core.step({ kind: 'tick' }, worker.now), 'probe')[0]?.round ?? 0;
    for (const from of ALL) worker.receive(from, { ...worker.probeAnswer(round, at(2, 1)), leaderLive: true });
    assert.equal(worker.core.role, 'learner');
    return worker;
  }

  /** A majority of restarted scribes reports that it has no leader and may vote now. */
  function tellFree(worker: Bench, turn: number): WorkerEffects {
    const report = { kind: 'leaderGone', turn, answer: worker.probeAnswer(0, at(2, 1)) } as const;
    worker.receive('scribe:a', report);
    return worker.receive('scribe:b', report);
  }

  test('waits a random time before its first election, unless there is only one voter', () => {
    assert.equal(new Bench().core.wakeAt, HEARTBEAT_MILLIS / 2);
    assert.equal(new Bench(0, {}, { scribes: configuration.scribes.slice(0, 1) }).core.wakeAt, 0);
  });

  test('R10 R31: probes all scribes as soon as a majority of restarted scribes may vote', () => {
    const effects = tellFree(refused(), 0);
    assert.equal(sent(effects, 'probe').length, ALL.length);
    assert.deepEqual(sent(effects, 'read'), []);
  });

  test('R9 R10: waits for its turn after a restart of the scribes, but not for its lag', () => {
    const worker = refused();
    assert.deepEqual(tellFree(worker, 1).sends, []);
    assert.equal(worker.core.wakeAt, worker.now + TURN_MILLIS);
  });

  test('R7: ignores the reports of restarted scribes once it knows a leader', () => {
    const worker = new Orphan();
    const { wakeAt } = worker.core;
    assert.deepEqual(tellFree(worker, 0).sends, []);
    assert.equal(worker.core.wakeAt, wakeAt);
  });
});
