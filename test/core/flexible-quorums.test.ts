/**
 * Tests a worker in a cluster of three scribes with a commit quorum of one and a vote quorum of three. Each test shows
 * which of the two quorums a decision uses.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { PeerKey } from '../../src/core/messages.ts';
import type { Quorums } from '../../src/core/types.ts';
import { at, Bench, batch, configuration, SHOWN_LEADER, sent } from './worker/bench.ts';

const A = 'scribe:a' as const;
const B = 'scribe:b' as const;
const C = 'scribe:c' as const;
const QUICK: Quorums = { commit: 1, vote: 3 };
const quick = { ...configuration, quorums: QUICK };
/** The configuration entry at the end of the worker's log of two entries. */
const logged = { id: at(2, 1), configuration: quick };

const probed = (bench: Bench, round: number, from: PeerKey, rest: object = {}) =>
  bench.receive(from, { ...bench.probeAnswer(round, at(2, 1)), configuration: logged, ...rest });
const grant = (bench: Bench, from: PeerKey, term: number) =>
  bench.receive(from, { kind: 'voteReply', requestTerm: term, term, reason: 'granted', tail: at(2, 1) });

function bench(leaseMillis = 0): Bench {
  const made = new Bench(leaseMillis);
  const change = { ...batch(2, 1, 'configuration'), configuration: quick };
  made.append(1, at(0, 0), [batch(1, 1, 'configuration'), change], 2);
  return made;
}

/** Lets all three scribes elect the worker, and returns the term. The leader's no-op is entry 3. */
function lead(made: Bench): number {
  const round = made.campaign();
  const asked = [A, B, C].map((from) => sent(probed(made, round, from), 'vote')[0]?.term);
  const term = asked[2] as number;
  for (const from of [A, B, C]) grant(made, from, term);
  assert.equal(made.core.role, 'leader');
  return term;
}

describe('quorums that are not majorities', () => {
  test('R2 R5: a candidate asks for votes only after a vote quorum has reported its terms and tails', () => {
    const made = bench();
    const round = made.campaign();
    assert.deepEqual(sent(probed(made, round, A), 'vote'), []);
    assert.deepEqual(sent(probed(made, round, B, { term: 7 }), 'vote'), [], 'a majority is not enough');
    assert.equal(sent(probed(made, round, C), 'vote')[0]?.term, 8);
  });

  test('R1: a candidate needs the whole vote quorum, not just a majority', () => {
    const made = bench();
    const round = made.campaign();
    for (const from of [A, B, C]) probed(made, round, from);
    for (const from of [A, B]) grant(made, from, 2);
    assert.equal(made.core.role, 'candidate');
    grant(made, C, 2);
    assert.equal(made.core.role, 'leader');
  });

  test('a candidate loses after one refused vote when all scribes must vote', () => {
    const made = bench();
    const round = made.campaign();
    for (const from of [A, B, C]) probed(made, round, from);
    made.receive(B, { kind: 'voteReply', requestTerm: 2, term: 2, reason: 'already-voted', tail: at(2, 1) });
    assert.equal(made.core.role, 'learner');
  });

  test('a candidate gives up when a commit quorum of one scribe reports a live leader', () => {
    const made = bench();
    const round = made.campaign();
    probed(made, round, A);
    assert.equal(made.core.role, 'candidate');
    probed(made, round, B, { leaderLive: true });
    assert.equal(made.core.role, 'learner');
  });

  test('R9: a worker skips the probe only after a vote quorum has reported that the leader is gone', () => {
    const made = bench();
    made.core.step({ kind: 'linkDown', from: 'worker:v1' }, made.now);
    const gone = (from: PeerKey) =>
      made.receive(from, {
        kind: 'leaderGone',
        turn: 0,
        answer: { ...made.probeAnswer(0, at(2, 1)), configuration: logged, leader: SHOWN_LEADER },
      });
    assert.deepEqual(
      [gone(A), gone(B)].map((effects) => sent(effects, 'vote').length),
      [0, 0],
    );
    assert.equal(sent(gone(C), 'vote').length, 3);
  });

  test('R11: an entry is committed as soon as one scribe acknowledges it', () => {
    const made = bench();
    const term = lead(made);
    assert.equal(made.core.commit, 2);
    made.acknowledge(C, at(3, term));
    assert.equal(made.core.commit, 3);
  });

  test('R19: one scribe confirms a read, because every vote quorum includes that scribe', () => {
    const made = bench();
    const term = lead(made);
    made.acknowledge(C, at(3, term));
    const asked = made.core.step({ kind: 'read', request: 5 }, made.now);
    const round = Math.max(...sent(asked, 'append').map((message) => message.round));
    assert.deepEqual(made.acknowledge(A, at(3, term), null, round - 1).readable, []);
    assert.deepEqual(made.acknowledge(A, at(3, term), null, round).readable, [{ request: 5, index: 3 }]);
  });

  test('R8: a leader leads while one scribe answers, and steps down when none does', () => {
    const made = bench();
    const term = lead(made);
    for (let beats = 0; beats < 20; beats++) {
      made.acknowledge(B, at(3, term));
      made.now = made.core.wakeAt;
      made.core.step({ kind: 'tick' }, made.now);
    }
    assert.equal(made.core.role, 'leader');
    for (let beats = 0; beats < 8; beats++) {
      made.now = made.core.wakeAt;
      made.core.step({ kind: 'tick' }, made.now);
    }
    assert.notEqual(made.core.role, 'leader');
  });

  test('R22: the promise of one scribe gives the leader a lease', () => {
    const made = bench(100);
    const term = lead(made);
    made.acknowledge(C, at(3, term), null, 1);
    assert.deepEqual(made.core.step({ kind: 'read', request: 5 }, made.now).readable, [{ request: 5, index: 3 }]);
  });

  test('§7: a change of the quorums alone goes through a joint configuration that needs both quorums', () => {
    const made = bench();
    const term = lead(made);
    made.acknowledge(C, at(3, term));
    const change = { kind: 'quorums', quorums: 'majority' } as const;
    made.core.step({ kind: 'change', request: 6, change }, made.now);
    assert.deepEqual(made.core.configuration.configuration, { ...configuration, outgoing: quick });
    made.acknowledge(C, at(4, term));
    assert.equal(made.core.commit, 3, 'enough for the old numbers, not for the new ones');
    made.acknowledge(B, at(4, term));
    assert.deepEqual(made.core.configuration, { id: at(5, term), configuration });
    made.acknowledge(C, at(5, term));
    const { changes } = made.acknowledge(B, at(5, term));
    assert.deepEqual(changes, [{ request: 6, outcome: 'done', reason: '' }]);
  });

  test('a leader refuses unsafe quorum sizes and appends nothing', () => {
    const made = bench();
    const term = lead(made);
    made.acknowledge(C, at(3, term));
    const change = { kind: 'quorums', quorums: { commit: 1, vote: 2 } } as const;
    const { changes, sends } = made.core.step({ kind: 'change', request: 6, change }, made.now);
    assert.deepEqual([changes[0]?.outcome, sends.length, made.core.tail.index], ['refused', 0, 3]);
    assert.match(changes[0]?.reason ?? '', /vote quorum of at least 3$/);
  });

  test('R29: a candidate does not skip an unreadable entry unless the other scribes form a vote quorum', () => {
    const made = bench();
    const round = made.campaign();
    for (const from of [A, B]) probed(made, round, from);
    const read = sent(probed(made, round, C, { tail: at(3, 1) }), 'read')[0];
    assert.ok(read !== undefined);
    const after = made.readReply(C, read, { outcome: 'unknown' });
    assert.deepEqual(sent(after, 'vote'), [], 'the two others cannot know what the third alone committed');
  });
});
