/** Tests the core of one worker on the bench, for cases that the other files of this folder do not cover. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { WorkerEffects } from '../../../src/core/effects.ts';
import { type PeerKey, type Read, scribeKey } from '../../../src/core/messages.ts';
import type { Batch, ScribeMember } from '../../../src/core/types.ts';
import { appendOf, at, Bench, batch, configuration, fetchOf, sent } from './bench.ts';

describe('a worker that accepted entries of a leader and then campaigns', () => {
  /** The worker accepts entries 2 and 3 of term 5. Then a donor that ends at 3@6 makes it step back to entry 1. */
  const steppedBack = (): { bench: Bench; read: Read } => {
    const bench = new Bench();
    bench.append(5, at(0, 0), [batch(1, 1, 'configuration'), batch(2, 5), batch(3, 5)], 1);
    const round = bench.campaign();
    bench.probeReply('scribe:a', round, at(3, 6));
    const read = bench.probeReply('scribe:b', round, at(1, 1));
    assert.deepEqual(read?.prev, at(3, 5));
    const conflict = {
      kind: 'readReply',
      request: read.request,
      outcome: 'conflict',
      batches: [],
      hint: at(1, 1),
      commit: at(0, 0),
    } as const;
    const again = bench.receive('scribe:a', conflict);
    assert.equal(again.truncatedFrom, 2);
    const next = again.sends.find(({ message }) => message.kind === 'read')?.message as Read;
    return { bench, read: next };
  };

  test('R17: reports a conflict to the same leader after a catch-up has truncated the accepted entries', () => {
    const { bench } = steppedBack();
    const { sends } = bench.append(5, at(3, 5), [], 3);
    assert.deepEqual(
      sends.flatMap(({ message }) => (message.kind === 'appendReply' ? [message.conflict] : [])),
      [at(1, 1)],
    );
  });

  test("R17: does not apply the old leader's commit index to entries that replaced the accepted ones", () => {
    const { bench, read } = steppedBack();
    const batches = [batch(2, 6), batch(3, 6)];
    bench.readReply('scribe:a', read, { batches });
    assert.deepEqual(bench.core.tail, at(3, 6));
    // The leader of term 5 is still alive, and knows its own entries 2 and 3 to be committed.
    const { commits } = bench.append(5, at(1, 1), [], 3);
    assert.deepEqual(commits, []);
    assert.equal(bench.core.commit, 1);
  });
});

describe('a learner', () => {
  test('R15: answers every probing append, however often the leader starts over', () => {
    const bench = new Bench();
    bench.append(5, at(0, 0), [batch(1, 1, 'configuration'), batch(2, 5)], 1);
    const probe = appendOf(5, at(2, 5), { commit: 1 });
    const durable = (effects: WorkerEffects) => sent(effects, 'appendReply').map((reply) => reply.durable);
    for (let time = 0; time < 2; time++) {
      assert.deepEqual(durable(bench.receive('worker:v1', { ...probe, echo: true })), [at(2, 5)]);
      assert.deepEqual(durable(bench.receive('worker:v1', { ...probe, echo: false })), []);
    }
  });
});

describe('a learner that was told to fetch', () => {
  test("R16, R17: ignores a donor's late answer after it has accepted entries from a new leader", () => {
    const bench = new Bench();
    bench.append(4, at(0, 0), [batch(1, 1), batch(2, 1), batch(3, 2)], 1);
    const fetch = fetchOf(4, 'a', at(6, 4));
    const [read] = sent(bench.receive('worker:v1', fetch), 'read');
    assert.deepEqual(read?.prev, at(3, 2));
    bench.linkWorker('x1');
    bench.append(5, at(2, 1), [batch(3, 3), batch(4, 4), batch(5, 4), batch(6, 4), batch(7, 5)], 1, 'x1');
    const late = bench.readReply('scribe:a', read, { outcome: 'conflict', hint: at(2, 1) });
    assert.equal(late.truncatedFrom, null);
    const [reply] = sent(bench.append(5, at(7, 5), [batch(8, 5)], 1, 'x1'), 'appendReply');
    assert.deepEqual(reply?.durable, at(8, 5));
  });
});

describe('a worker that steps back to meet a donor', () => {
  test('R6: truncates its log at a batch boundary, never inside a batch', () => {
    const bench = new Bench();
    // Entries 2 to 4 of term 2 are one batch; the donor holds 2 and 3 of term 3 in their place.
    bench.append(4, at(0, 0), [batch(1, 1), batch(2, 2, 'command', 3), batch(5, 4)], 1);
    const round = bench.campaign();
    bench.probeReply('scribe:a', round, at(4, 5));
    const read = bench.probeReply('scribe:b', round, at(1, 1)) as Read;
    const { truncatedFrom, sends } = bench.readReply('scribe:a', read, { outcome: 'conflict', hint: at(3, 3) });
    assert.equal(truncatedFrom, 2);
    assert.deepEqual(bench.core.tail, at(1, 1));
    const again = sends.find(({ to }) => to === scribeKey('a'))?.message as Read;
    assert.deepEqual(again.prev, at(1, 1));
  });
});

describe('a learner that receives a late message', () => {
  const big = (firstIndex: number): Batch => ({ ...batch(firstIndex, 1), bytes: new Uint8Array(900) });

  test('P03 R16: answers a fetch of already applied entries with its tail, and reads nothing', () => {
    const bench = new Bench();
    for (let index = 1; index <= 4; index++) {
      bench.append(1, index === 1 ? at(0, 0) : at(index - 1, 1), [big(index)], index);
      bench.core.step({ kind: 'applied', index }, bench.now);
    }
    bench.append(1, at(4, 1), [batch(5, 1)], 4);
    const late = fetchOf(1, 'a', at(2, 1));
    const effects = bench.receive('worker:v1', late);
    assert.deepEqual(sent(effects, 'read'), []);
    assert.deepEqual(sent(effects, 'appendReply')[0]?.durable, at(5, 1));
  });

  test("P03 R6: keeps the leader's newer entries when a donor reports a conflict with its former tail", () => {
    const bench = new Bench();
    bench.append(1, at(0, 0), [batch(1, 1), batch(2, 1)], 1);
    const fetch = fetchOf(4, 'a', at(6, 4));
    const [read] = sent(bench.receive('worker:v1', fetch), 'read');
    assert.deepEqual(read?.prev, at(2, 1));
    bench.append(4, at(1, 1), [batch(2, 4), batch(3, 4)], 1);
    bench.readReply('scribe:a', read as Read, { outcome: 'conflict', hint: at(1, 1) });
    assert.deepEqual(bench.core.tail, at(3, 4));
    assert.deepEqual(sent(bench.append(4, at(9, 4), [], 1), 'appendReply')[0]?.durable, at(3, 4));
  });
});

describe('a forwarded read', () => {
  test('R20: is refused when the link to the leader is replaced, because the request may be lost', () => {
    const bench = new Bench();
    bench.append(1, at(0, 0), [batch(1, 1)], 1);
    const asked = bench.core.step({ kind: 'read', request: 7 }, bench.now);
    assert.equal(sent(asked, 'indexRequest').length, 1);
    assert.deepEqual(bench.linkWorker('v1').refusedReads, [7]);
  });
});

describe('a candidate', () => {
  test('R26, R27: ignores the probe reply of a scribe outside the configuration', () => {
    const bench = new Bench();
    const peer = { role: 'scribe', storageUuid: 'stray', scribeId: 'a' } as const;
    bench.core.step({ kind: 'linkUp', from: 'scribe:stray', peer }, bench.now);
    const round = bench.campaign();
    bench.probeReply('scribe:stray', round, at(9, 9));
    bench.probeReply('scribe:a', round, at(1, 1));
    const read = bench.probeReply('scribe:b', round, at(1, 1));
    assert.equal(read?.asOf?.index, 1);
    assert.equal(bench.core.term, 0);
  });

  test('R1: does not count a vote from a scribe whose log is longer than its own', () => {
    const bench = new Bench();
    bench.append(1, at(0, 0), [batch(1, 1), batch(2, 1)], 1);
    const round = bench.campaign();
    bench.probeReply('scribe:a', round, at(2, 1));
    bench.probeReply('scribe:b', round, at(2, 1));
    const granted = { kind: 'voteReply', requestTerm: 2, term: 2, reason: 'granted' } as const;
    bench.receive('scribe:a', { ...granted, tail: at(2, 1) });
    bench.receive('scribe:b', { ...granted, tail: at(3, 1) });
    assert.equal(bench.core.role, 'candidate');
    bench.receive('scribe:c', { ...granted, tail: at(1, 1) });
    assert.equal(bench.core.role, 'leader');
  });
});

describe('a worker with a faulty peer', () => {
  test('N20: rejects batches that leave a gap or replace entries from the same leader', () => {
    const bench = new Bench();
    bench.append(5, at(0, 0), [batch(1, 1), batch(2, 5)], 1);
    bench.append(5, at(1, 1), [batch(2, 5, 'command', 3), batch(5, 5)], 1);
    bench.append(5, at(1, 1), [batch(2, 4)], 1);
    assert.deepEqual(bench.core.tail, at(2, 5));
    const [reply] = sent(bench.append(5, at(2, 5), [batch(3, 5)], 9), 'appendReply');
    assert.deepEqual(reply?.durable, at(3, 5));
  });

  test("N20: rejects a donor's entries whose terms decrease", () => {
    const bench = new Bench();
    bench.append(5, at(0, 0), [batch(1, 1), batch(2, 5)], 1);
    const round = bench.campaign();
    bench.probeReply('scribe:a', round, at(3, 6));
    const read = bench.probeReply('scribe:b', round, at(1, 1)) as Read;
    bench.readReply('scribe:a', read, { batches: [batch(3, 4)] });
    assert.deepEqual(bench.core.tail, at(2, 5));
  });

  test('P26: ignores a term beyond any plausible jump', () => {
    const bench = new Bench();
    const leader = { workerId: 'v', incarnation: 'v1', address: 'v:1' };
    bench.receive('scribe:a', { kind: 'leaderNotice', term: Number.MAX_SAFE_INTEGER, leader });
    bench.append(Number.MAX_SAFE_INTEGER, at(0, 0), [batch(1, 1)], 1);
    assert.equal(bench.core.term, 0);
    assert.deepEqual(bench.core.tail, at(0, 0));
  });

  test('P26: campaigns without a scribe that alone reports a far higher term, and reports that scribe', () => {
    const bench = new Bench();
    const round = bench.campaign();
    bench.probeReply('scribe:c', round, at(0, 0), Number.MAX_SAFE_INTEGER);
    assert.equal(sent(bench.receive('scribe:a', bench.probeAnswer(round, at(0, 0), 7)), 'vote').length, 0);
    const { sends, anomalies } = bench.receive('scribe:b', bench.probeAnswer(round, at(0, 0), 8));
    const terms = sends.flatMap(({ message }) => (message.kind === 'vote' ? message.term : []));
    assert.deepEqual(terms, [9, 9, 9]);
    assert.deepEqual(anomalies, [{ kind: 'far-term', scribeId: 'c', storageUuid: 'c' }]);
  });
});

test('N20 R19: an acknowledgement of a round that has not been sent yet confirms no read', () => {
  const bench = new Bench();
  const term = bench.lead();
  for (const name of ['a', 'b']) bench.acknowledge(`scribe:${name}`, at(1, term));
  bench.acknowledge('scribe:a', at(1, term), null, 1000);
  const asked = sent(bench.core.step({ kind: 'read', request: 1 }, bench.now), 'append');
  const round = asked[0]!.round;
  assert.deepEqual(bench.acknowledge('scribe:b', at(1, term), null, round).readable, []);
  assert.deepEqual(bench.acknowledge('scribe:c', at(1, term), null, round).readable, [{ request: 1, index: 1 }]);
});

test('P26: a learner returns to the live leader after a notice of a leader that was never elected', () => {
  const bench = new Bench();
  const liar = { workerId: 'u', incarnation: 'u1', address: 'u:1' };
  bench.append(5, at(0, 0), [batch(1, 5)], 1);
  bench.receive('scribe:a', { kind: 'leaderNotice', term: 1000, leader: liar });
  bench.append(5, at(1, 5), [batch(2, 5)], 2);
  assert.deepEqual(bench.core.tail, at(1, 5));
  const round = bench.campaign();
  const leader = { identity: { workerId: 'v', incarnation: 'v1', address: 'v:1' }, term: 5, silentMillis: 0 };
  for (const name of ['a', 'b'])
    bench.receive(`scribe:${name}`, { ...bench.probeAnswer(round, at(2, 5)), leader, leaderLive: true });
  bench.append(5, at(1, 5), [batch(2, 5)], 2);
  assert.deepEqual([bench.core.tail, bench.core.commit], [at(2, 5), 2]);
});

test('R8: a learner waits for the timeout that the leader states in an append or a fetch', () => {
  const asked = 1000;
  const told = { term: 1, incarnation: 'v1', leaderTimeoutMillis: asked } as const;
  const place = { prev: at(0, 0), batches: [], commit: 0, round: 0, echo: false, leaseMillis: 0 };
  for (const message of [
    { kind: 'append', ...told, ...place },
    { kind: 'fetch', ...told, source: 'a', upTo: at(1, 1) },
  ] as const) {
    const bench = new Bench();
    bench.receive('worker:v1', message);
    const until = bench.now + asked;
    while (bench.core.wakeAt < until) {
      bench.now = bench.core.wakeAt;
      bench.core.step({ kind: 'tick' }, bench.now);
      assert.equal(bench.core.role, 'learner', `${message.kind}: stands after ${bench.now} ms`);
    }
  }
});

test('R31: a worker halts at an entry that no scribe can read, and stops awaiting a leader', () => {
  const bench = new Bench();
  const round = bench.campaign();
  bench.probeReply('scribe:a', round, at(2, 1));
  const read = bench.probeReply('scribe:b', round, at(2, 1));
  assert.ok(read !== undefined);
  assert.equal(bench.core.awaitsLeader, true);
  const [other] = sent(bench.readReply('scribe:a', read, { outcome: 'unknown' }), 'read');
  bench.readReply('scribe:b', other as Read, { outcome: 'unknown' });
  bench.now = bench.core.wakeAt;
  bench.core.step({ kind: 'tick' }, bench.now);
  assert.equal(bench.core.halted, 1);
  bench.campaign();
  assert.deepEqual([bench.core.role, bench.core.awaitsLeader], ['candidate', false]);
});

test('R31: a worker that has read the best log is not halted, even though one donor could not read it', () => {
  const bench = new Bench();
  const round = bench.campaign();
  bench.probeReply('scribe:b', round, at(0, 0));
  const read = bench.probeReply('scribe:a', round, at(2, 1)) as Read;
  bench.readReply('scribe:a', read, { outcome: 'unknown' });
  const other = bench.probeReply('scribe:c', round, at(2, 1)) as Read;
  // The answer comes so late that the worker has to probe again, and no scribe answers that probe.
  bench.now += 1000;
  const [again] = sent(bench.readReply('scribe:c', other, { batches: [batch(1, 1), batch(2, 1)] }), 'probe');
  assert.ok(again !== undefined);
  bench.now = bench.core.wakeAt;
  bench.core.step({ kind: 'tick' }, bench.now);
  assert.deepEqual([bench.core.role, bench.core.halted], ['learner', null]);
});

// Which scribes decide: a minority changes nothing, a removed scribe does not count, and a sole scribe is a quorum.

const grant = (bench: Bench, from: PeerKey, term: number) =>
  bench.receive(from, { kind: 'voteReply', requestTerm: term, term, reason: 'granted', tail: at(0, 0) });

/** Returns a worker with two entries. The second entry is a configuration of `scribes`. */
const withScribes = (scribes: readonly ScribeMember[]): Bench => {
  const bench = new Bench();
  const change = { ...batch(2, 1, 'configuration'), configuration: { scribes } };
  bench.append(1, at(0, 0), [batch(1, 1, 'configuration'), change], 2);
  return bench;
};
/** Campaigns, and lets the named scribes answer the probe with the same log as the worker's. */
const probed = (bench: Bench, names: readonly string[]) => {
  const round = bench.campaign();
  const { id, configuration: newest } = bench.core.configuration;
  return names.map((name) =>
    bench.receive(`scribe:${name}`, {
      ...bench.probeAnswer(round, at(2, 1)),
      configuration: { id, configuration: newest },
    }),
  );
};

describe('the scribes that count', () => {
  test('P28: a leader without a majority commits no membership change, and steps down', () => {
    const bench = Bench.leading();
    bench.core.step({ kind: 'change', request: 7, change: { kind: 'remove', scribeId: 'c' } }, bench.now);
    const fewer = bench.core.configuration;
    assert.equal(fewer.configuration.scribes.length, 2);
    const answers = [];
    while (bench.core.role === 'leader') {
      answers.push(...bench.acknowledge('scribe:a', at(2, 1)).changes);
      bench.now = bench.core.wakeAt;
      answers.push(...bench.core.step({ kind: 'tick' }, bench.now).changes);
    }
    assert.deepEqual([bench.core.commit, answers.map(({ outcome }) => outcome)], [1, ['unknown']]);
    bench.linkWorker('u1');
    bench.append(2, at(1, 1), [batch(2, 2)], 2, 'u1');
    assert.ok(bench.core.configuration.id.index < fewer.id.index, 'the majority went on without it');
  });

  test('R28 R29: a candidate keeps its configuration when a scribe with a longer log cannot read its own', () => {
    const bench = new Bench();
    const round = bench.campaign();
    const unsure = { id: at(0, 0), configuration: { scribes: [] } };
    bench.receive('scribe:a', { ...bench.probeAnswer(round, at(2, 1)), configuration: unsure, storage: 'not-member' });
    assert.deepEqual(bench.core.configuration.id, at(1, 1));
    bench.probeReply('scribe:b', round, at(0, 0));
    assert.ok(bench.probeReply('scribe:c', round, at(0, 0)) !== undefined, 'it reads what the others lack');
  });

  test('R26 R29: a candidate sends the configuration to a voter that cannot read it, without counting it', () => {
    const bench = new Bench();
    bench.linkScribe('stranger');
    const round = bench.campaign();
    const lost = { id: at(0, 0), configuration: { scribes: [] } };
    const unsure = {
      ...bench.probeAnswer(round, at(0, 0)),
      term: 4,
      configuration: lost,
      storage: 'not-member',
    } as const;
    assert.deepEqual(sent(bench.receive('scribe:stranger', unsure), 'configurationNotice'), []);
    assert.deepEqual(sent(bench.receive('scribe:a', unsure), 'configurationNotice'), [
      { kind: 'configurationNotice', term: 4, configuration: bench.core.configuration, committed: false },
    ]);
    const whole = bench.receive('scribe:b', bench.probeAnswer(round, at(1, 1)));
    assert.deepEqual([sent(whole, 'configurationNotice'), sent(whole, 'read')], [[], []]);
  });

  test('P29 R27: answers and votes of a removed scribe elect nobody', () => {
    const [a, b, c] = configuration.scribes as [ScribeMember, ScribeMember, ScribeMember];
    const bench = withScribes([a, b, { ...c, scribeId: 'd', storageUuid: 'd' }]);
    bench.linkScribe('d');
    const [fromRemoved, fromA, fromB] = probed(bench, ['c', 'a', 'b']);
    assert.deepEqual(sent(fromRemoved!, 'vote'), []);
    assert.deepEqual(sent(fromA!, 'vote'), [], 'the answer of c does not count');
    const term = sent(fromB!, 'vote')[0]?.term;
    assert.ok(term !== undefined);
    for (const name of ['c', 'a']) grant(bench, `scribe:${name}`, term);
    assert.equal(bench.core.role, 'candidate', 'the vote of c does not count');
    grant(bench, 'scribe:d', term);
    assert.equal(bench.core.role, 'leader');
  });

  test('R27: a leader keeps dialling a removed scribe that is down until it has notified the scribe', () => {
    const bench = new Bench();
    bench.lead();
    for (const name of ['a', 'b']) bench.acknowledge(`scribe:${name}`, at(1, 1));
    bench.core.step({ kind: 'linkDown', from: 'scribe:c' }, bench.now);
    bench.core.step({ kind: 'change', request: 7, change: { kind: 'remove', scribeId: 'c' } }, bench.now);
    for (const index of [2, 3]) for (const name of ['a', 'b']) bench.acknowledge(`scribe:${name}`, at(index, 1));
    const wanted = () => bench.core.scribes.map(({ scribeId }) => scribeId);
    assert.deepEqual([bench.core.commit, wanted()], [3, ['a', 'b', 'c']]);
    const [notice] = sent(bench.linkScribe('c'), 'configurationNotice');
    assert.deepEqual([notice?.committed, notice?.configuration], [true, bench.core.configuration]);
    bench.core.step({ kind: 'propose', batch: batch(4, 1) }, bench.now);
    for (const name of ['a', 'b']) bench.acknowledge(`scribe:${name}`, at(4, 1));
    assert.deepEqual([bench.core.commit, wanted()], [4, ['a', 'b']]);
  });

  test('R27: a learner notifies a removed scribe only if it knows the removal to be committed', () => {
    const [a, b] = configuration.scribes as [ScribeMember, ScribeMember];
    const bench = withScribes([a, b]);
    const [notice] = sent(bench.linkScribe('c'), 'configurationNotice');
    assert.deepEqual([notice?.committed, notice?.configuration], [true, bench.core.configuration]);
    assert.deepEqual(sent(bench.linkScribe('b'), 'configurationNotice'), []);
    bench.append(2, at(2, 1), [{ ...batch(3, 2, 'configuration'), configuration: { scribes: [a] } }], 2);
    assert.deepEqual(sent(bench.linkScribe('b'), 'configurationNotice'), [], 'the removal is not committed');
    assert.deepEqual(
      sent(new Bench().linkScribe('d'), 'configurationNotice'),
      [],
      'the configuration is not in its log',
    );
  });

  test('P30: a sole scribe elects the leader, and only its acknowledgement commits an entry', () => {
    const bench = withScribes(configuration.scribes.slice(0, 1));
    const [answer] = probed(bench, ['a']);
    const term = sent(answer!, 'vote')[0]?.term;
    assert.ok(term !== undefined);
    grant(bench, 'scribe:a', term);
    assert.deepEqual([bench.core.role, bench.core.commit], ['leader', 2]);
    bench.acknowledge('scribe:b', at(3, term));
    assert.equal(bench.core.commit, 2);
    bench.acknowledge('scribe:a', at(3, term));
    assert.equal(bench.core.commit, 3);
  });
});
