/** Tests the transfer of leadership on the bench, from the side of the leader and from the side of its successor. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { WorkerEffects } from '../../../src/core/effects.ts';
import { at, Bench, batch, fetchOf, sent } from './bench.ts';

/** Returns a leader of term 1. Entry 1 is committed, and the learner v has acknowledged it. */
function leading(): Bench {
  const bench = Bench.leading();
  bench.receive('worker:v1', { kind: 'follow', tail: at(1, 1) });
  bench.acknowledge('worker:v1', at(1, 1));
  return bench;
}

const transfer = (bench: Bench, to: string | null): WorkerEffects =>
  bench.core.step({ kind: 'transfer', request: 1, to }, bench.now);

const outcomes = ({ transfers }: WorkerEffects): readonly string[] => transfers.map(({ outcome }) => outcome);

/** Lets an election timeout pass while the successor stays silent. Returns the outcomes of the transfer. */
function outcomesInTime(bench: Bench): readonly string[] {
  const end = bench.now + 150;
  const seen: string[] = [];
  while (seen.length === 0 && bench.core.wakeAt <= end) {
    bench.now = bench.core.wakeAt;
    assert.equal(bench.core.canPropose, false);
    seen.push(...outcomes(bench.core.step({ kind: 'tick' }, bench.now)));
    bench.acknowledge('scribe:a', at(1, 1));
    bench.acknowledge('scribe:b', at(1, 1));
  }
  return seen;
}

describe('a leader that transfers leadership', () => {
  test('P38: tells a worker that holds its log to take over, and appends nothing more', () => {
    const bench = leading();
    const effects = transfer(bench, 'v1');
    assert.deepEqual(
      sent(effects, 'takeOver').map(({ tail, term }) => ({ tail, term })),
      [{ tail: at(1, 1), term: 1 }],
    );
    assert.equal(bench.core.canPropose, false);
    bench.core.step({ kind: 'propose', batch: batch(2, 1) }, bench.now);
    assert.deepEqual(bench.core.tail, at(1, 1));
  });

  test('P38: waits until a lagging successor has caught up', () => {
    const bench = leading();
    bench.core.step({ kind: 'propose', batch: batch(2, 1) }, bench.now);
    assert.deepEqual(sent(transfer(bench, 'v1'), 'takeOver'), []);
    assert.equal(sent(bench.acknowledge('worker:v1', at(2, 1)), 'takeOver').length, 1);
    assert.deepEqual(sent(bench.acknowledge('worker:v1', at(2, 1)), 'takeOver'), [], 'once');
  });

  test('P38: keeps leading when no worker takes over within an election timeout', () => {
    const bench = leading();
    transfer(bench, 'v1');
    assert.deepEqual(outcomesInTime(bench), ['kept']);
    assert.equal(bench.core.role, 'leader');
    assert.ok(bench.core.canPropose);
  });

  test('P38: tries the workers in turn when transfers fail', () => {
    const bench = leading();
    bench.linkWorker('x1');
    bench.receive('worker:x1', { kind: 'follow', tail: at(1, 1) });
    bench.acknowledge('worker:x1', at(1, 1));
    const asked: string[] = [];
    for (let attempt = 1; attempt <= 3; attempt++) {
      const { sends } = transfer(bench, null);
      asked.push(...sends.flatMap(({ to, message }) => (message.kind === 'takeOver' ? [to] : [])));
      assert.deepEqual(outcomesInTime(bench), ['kept']);
    }
    assert.deepEqual(asked, ['worker:v1', 'worker:x1', 'worker:v1']);
  });

  test('reports success when a scribe answers in a higher term', () => {
    const bench = leading();
    transfer(bench, null);
    const micros = { fsyncMicros: 0 };
    const reply = {
      kind: 'appendReply',
      leaseMillis: 0,
      term: 2,
      incarnation: 'w1',
      durable: at(0, 0),
      conflict: null,
    } as const;
    assert.deepEqual(outcomes(bench.receive('scribe:a', { ...reply, round: 0, ...micros })), ['done']);
    assert.equal(bench.core.role, 'learner');
  });

  test('refuses a transfer to a worker that does not follow it', () => {
    const bench = leading();
    assert.deepEqual(outcomes(transfer(bench, 'x1')), ['refused']);
    assert.ok(bench.core.canPropose);
  });

  test('refuses a second transfer while one is under way', () => {
    const bench = leading();
    transfer(bench, 'v1');
    assert.deepEqual(outcomes(transfer(bench, 'v1')), ['refused']);
  });

  test('refuses a membership change while a transfer is under way', () => {
    const bench = leading();
    transfer(bench, 'v1');
    const change = { kind: 'remove', scribeId: 'c' } as const;
    const { changes } = bench.core.step({ kind: 'change', request: 2, change }, bench.now);
    assert.deepEqual(
      changes.map(({ outcome }) => outcome),
      ['refused'],
    );
    assert.deepEqual(bench.core.tail, at(1, 1));
  });

  test('R11: refuses a transfer until it leads and an entry of its own term is committed', () => {
    const bench = new Bench();
    assert.deepEqual(outcomes(transfer(bench, null)), ['refused']);
    bench.lead();
    bench.receive('worker:v1', { kind: 'follow', tail: at(0, 0) });
    assert.deepEqual(outcomes(transfer(bench, 'v1')), ['refused']);
  });
});

describe('a worker that is to take over', () => {
  const takeOver = { kind: 'takeOver', term: 1, incarnation: 'v1' } as const;

  /** Follows v, the leader of term 1, up to entry 2. */
  function following(): Bench {
    const bench = new Bench();
    bench.append(1, at(0, 0), [batch(1, 1), batch(2, 1)], 1);
    return bench;
  }

  test('P38: probes at once and asks for votes although the leader lives', () => {
    const bench = following();
    const [probe] = sent(bench.receive('worker:v1', { ...takeOver, tail: at(2, 1) }), 'probe');
    assert.ok(probe !== undefined);
    const answer = { ...bench.probeAnswer(probe.round, at(2, 1), 1), leaderLive: true };
    bench.receive('scribe:a', answer);
    const votes = sent(bench.receive('scribe:b', answer), 'transferVote');
    assert.equal(votes.length, 3);
    assert.deepEqual(votes[0], { kind: 'transferVote', askedIn: 1, term: 2, incarnation: 'w1', tail: at(2, 1) });
  });

  test('stays a candidate on appends of the old leader, but yields to a newer leader', () => {
    const bench = following();
    bench.receive('worker:v1', { ...takeOver, tail: at(2, 1) });
    bench.append(1, at(2, 1), [], 2);
    assert.equal(bench.core.role, 'candidate');
    assert.equal(bench.core.commit, 2);
    bench.linkWorker('x1');
    bench.append(2, at(2, 1), [batch(3, 2)], 2, 'x1');
    assert.equal(bench.core.role, 'learner');
  });

  test('P38: yields to the append of a newer leader that a scribe has already announced', () => {
    const bench = following();
    bench.receive('worker:v1', { ...takeOver, tail: at(2, 1) });
    bench.linkWorker('x1');
    const leader = { workerId: 'v', incarnation: 'x1', address: 'v:1' };
    bench.receive('scribe:a', { kind: 'leaderNotice', term: 3, leader });
    assert.equal(bench.core.role, 'candidate');
    bench.append(3, at(2, 1), [batch(3, 3)], 2, 'x1');
    assert.equal(bench.core.role, 'learner');
  });

  test('R17: keeps entries accepted during the takeover, although a scribe has different entries there', () => {
    const bench = following();
    const [probe] = sent(bench.receive('worker:v1', { ...takeOver, tail: at(2, 1) }), 'probe');
    assert.ok(probe !== undefined);
    bench.append(1, at(2, 1), [batch(3, 1), batch(4, 1)], 1);
    bench.probeReply('scribe:b', probe.round, at(2, 1));
    const read = bench.probeReply('scribe:a', probe.round, at(3, 2));
    assert.ok(read !== undefined);
    bench.readReply('scribe:a', read, { outcome: 'conflict', hint: at(2, 1) });
    const [reply] = sent(bench.append(1, at(4, 1), [batch(5, 1)], 1), 'appendReply');
    assert.deepEqual([reply?.durable, bench.core.tail], [at(5, 1), at(5, 1)]);
  });

  test('R16: abandons a fetch that the old leader ordered once it leads itself', () => {
    const bench = following();
    const [probe] = sent(bench.receive('worker:v1', { ...takeOver, tail: at(2, 1) }), 'probe');
    const fetch = fetchOf(1, 'a', at(9, 1));
    const [read] = sent(bench.receive('worker:v1', fetch), 'read');
    assert.ok(probe !== undefined && read !== undefined);
    const grant = { kind: 'voteReply', requestTerm: 2, term: 2, reason: 'granted', tail: at(2, 1) } as const;
    for (const from of ['scribe:a', 'scribe:b'] as const) bench.probeReply(from, probe.round, at(2, 1));
    for (const from of ['scribe:a', 'scribe:b'] as const) bench.receive(from, grant);
    assert.equal(bench.core.role, 'leader');
    assert.deepEqual(sent(bench.readReply('scribe:a', read, { outcome: 'unable' }), 'read'), []);
  });

  test('ignores the request when its own log ends at a different entry', () => {
    const bench = following();
    bench.receive('worker:v1', { ...takeOver, tail: at(3, 1) });
    assert.equal(bench.core.role, 'learner');
  });

  test('ignores a request that does not come from its leader in the current term', () => {
    const bench = following();
    bench.linkWorker('x1');
    bench.receive('worker:x1', { ...takeOver, incarnation: 'x1', tail: at(2, 1) });
    bench.receive('worker:v1', { ...takeOver, term: 9, tail: at(2, 1) });
    assert.equal(bench.core.role, 'learner');
  });
});

test('R31: a leader that halts during a transfer reports that it has kept the leadership', () => {
  const bench = leading();
  transfer(bench, 'v1');
  const halted = bench.receive('scribe:c', { kind: 'commitConflict', term: 1, incarnation: 'w1', committed: at(5, 1) });
  assert.deepEqual([bench.core.halted, bench.core.role, outcomes(halted)], [5, 'leader', ['kept']]);
});
