/**
 * Tests a leader that loses contact with its quorum (R8). The leader suspends itself and probes the scribes. The tests
 * check when it may resume leading in the same term, and when it may not.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { WorkerEffects } from '../../../src/core/effects.ts';
import type { PeerKey, ProbeReply } from '../../../src/core/messages.ts';
import { at, Bench, batch, sent } from './bench.ts';

const TERM = 1;

/** Advances the clock without any answers until the worker stops leading. Returns the effects of the last step. */
function loseContact(bench: Bench): WorkerEffects {
  for (;;) {
    bench.now = bench.core.wakeAt;
    const effects = bench.core.step({ kind: 'tick' }, bench.now);
    if (bench.core.role !== 'leader') return effects;
  }
}

interface Suspended {
  readonly bench: Bench;
  /** The round of the probes that the suspended leader sends. */
  readonly round: number;
  readonly effects: WorkerEffects;
}

/**
 * Returns a leader that committed its no-op and then lost contact. `proposed` further entries are in its log only.
 * `before` runs while it still leads.
 */
function suspended(proposed = 0, before: (bench: Bench) => void = () => {}): Suspended {
  const bench = new Bench();
  bench.lead();
  for (const key of ['scribe:a', 'scribe:b'] as const) bench.acknowledge(key, at(1, TERM));
  before(bench);
  for (let more = 0; more < proposed; more++)
    bench.core.step({ kind: 'propose', batch: batch(bench.core.tail.index + 1, TERM) }, bench.now);
  const effects = loseContact(bench);
  return { bench, round: sent(effects, 'probe')[0]?.round ?? -1, effects };
}

const answer = ({ bench, round }: Suspended, from: PeerKey, other: Partial<ProbeReply> = {}): WorkerEffects =>
  bench.receive(from, { ...bench.probeAnswer(round, at(1, TERM)), ...other });

describe('a leader that no majority answers', () => {
  test('R8: stops leading, refuses proposals and reads, and probes every scribe', () => {
    const { bench, effects } = suspended(0, ({ core, now }) => core.step({ kind: 'read', request: 4 }, now));
    const { core } = bench;
    assert.deepEqual([core.role, core.leader, core.canPropose], ['learner', null, false]);
    assert.ok(core.awaitsLeader);
    assert.deepEqual(effects.refusedReads, [4]);
    assert.deepEqual(core.step({ kind: 'read', request: 5 }, bench.now).refusedReads, [5]);
    assert.equal(sent(effects, 'probe').length, 3);
    assert.equal(sent(effects, 'append').length, 0);
  });

  test('R8 R15: repeats its probe at every heartbeat and on every new link, without campaigning', () => {
    const { bench, round } = suspended();
    for (let times = 0; times < 20; times++) {
      bench.now = bench.core.wakeAt;
      const { sends } = bench.core.step({ kind: 'tick' }, bench.now);
      assert.deepEqual(
        sends.map(({ message }) => message),
        new Array(3).fill({ kind: 'probe', round }),
      );
    }
    assert.deepEqual(sent(bench.linkScribe('b'), 'probe'), [{ kind: 'probe', round }]);
    assert.equal(bench.core.role, 'learner');
  });

  test('R8 P07: resumes in the same term once a majority answers, and commits its pending proposals', () => {
    const lost = suspended(2);
    const { bench } = lost;
    answer(lost, 'scribe:a');
    assert.equal(bench.core.role, 'learner');
    const { changed, sends } = answer(lost, 'scribe:b');
    assert.deepEqual([bench.core.role, bench.core.term, changed], ['leader', TERM, true]);
    assert.ok(sends.every(({ message }) => message.kind === 'append' && message.term === TERM));
    // Entries 2 and 3 are the proposals. Entry 4 is the no-op with which the leader resumes.
    assert.deepEqual(bench.core.tail, at(4, TERM));
    bench.acknowledge('scribe:a', at(4, TERM));
    const { commits } = bench.acknowledge('scribe:c', at(4, TERM));
    assert.deepEqual(
      commits.map(({ firstIndex }) => firstIndex),
      [2, 3, 4],
    );
  });

  test('R11: starts to confirm reads only after the no-op of its resumption is committed', () => {
    const lost = suspended();
    const { bench } = lost;
    answer(lost, 'scribe:a');
    answer(lost, 'scribe:b');
    assert.deepEqual(sent(bench.core.step({ kind: 'read', request: 4 }, bench.now), 'append'), []);
    bench.acknowledge('scribe:a', at(2, TERM));
    assert.ok(sent(bench.acknowledge('scribe:b', at(2, TERM)), 'append').some(({ echo }) => echo));
  });

  test('R19: does not confirm a read with acknowledgements of a round from before the suspension', () => {
    let round = 0;
    const lost = suspended(0, (bench) => {
      const { sends } = bench.core.step({ kind: 'read', request: 4 }, bench.now);
      round = Math.max(...sends.map(({ message }) => (message.kind === 'append' ? message.round : 0)));
    });
    const { bench } = lost;
    answer(lost, 'scribe:a');
    answer(lost, 'scribe:b');
    for (const key of ['scribe:a', 'scribe:b'] as const) bench.acknowledge(key, at(2, TERM));
    bench.core.step({ kind: 'read', request: 5 }, bench.now);
    for (const key of ['scribe:a', 'scribe:b'] as const)
      assert.deepEqual(bench.acknowledge(key, at(2, TERM), null, round).readable, []);
  });

  test('R8: does not count a probe reply that is an election timeout old', () => {
    const lost = suspended();
    answer(lost, 'scribe:a');
    lost.bench.now += 150;
    answer(lost, 'scribe:b');
    assert.equal(lost.bench.core.role, 'learner');
  });

  test('R8: never resumes after one scribe reports a later term, and campaigns instead', () => {
    const lost = suspended();
    answer(lost, 'scribe:a', { term: TERM + 1 });
    answer(lost, 'scribe:b');
    answer(lost, 'scribe:c');
    assert.equal(lost.bench.core.role, 'learner');
    assert.notEqual(lost.bench.campaign(), lost.round);
  });

  test('R26: ignores the replies and the terms of scribes that are not members', () => {
    const lost = suspended();
    lost.bench.linkScribe('x');
    answer(lost, 'scribe:a', { storage: 'not-member' });
    answer(lost, 'scribe:x', { term: TERM + 5 });
    answer(lost, 'scribe:b');
    assert.equal(lost.bench.core.role, 'learner');
    answer(lost, 'scribe:c');
    assert.equal(lost.bench.core.role, 'leader');
  });

  test('R28: campaigns with the new configuration when it learns that all its scribes were replaced', () => {
    const scribes = ['x', 'y', 'z'].map((name) => ({ scribeId: name, storageUuid: name, address: `${name}:1` }));
    const newer = { id: at(9, TERM + 1), configuration: { scribes } };
    const isAsked = ({ sends }: WorkerEffects): boolean =>
      sends.some(({ to, message }) => to === 'scribe:x' && message.kind === 'probe');
    for (const from of ['scribe:x', 'scribe:c'] as const) {
      const lost = suspended(1);
      const { bench } = lost;
      assert.ok(isAsked(bench.linkScribe('x')));
      for (const name of ['a', 'b']) bench.core.step({ kind: 'linkDown', from: `scribe:${name}` }, bench.now);
      bench.now = bench.core.wakeAt;
      assert.ok(isAsked(bench.core.step({ kind: 'tick' }, bench.now)));
      const tail = from === 'scribe:x' ? at(9, TERM + 1) : at(1, TERM);
      answer(lost, from, { tail, configuration: newer });
      const round = bench.campaign();
      assert.notEqual(round, lost.round);
      bench.receive('scribe:x', { ...bench.probeAnswer(round, at(9, TERM + 1)), configuration: newer });
      assert.deepEqual(bench.core.configuration, newer);
    }
  });

  test('R8: does not resume a second time unless it has committed an entry since the first', () => {
    const lost = suspended();
    answer(lost, 'scribe:a');
    answer(lost, 'scribe:b');
    assert.equal(sent(loseContact(lost.bench), 'probe').length, 0);
    assert.notEqual(lost.bench.campaign(), lost.round);
  });

  test('R8 R22: does not resume after it has told another worker to take over', () => {
    const { effects } = suspended(0, (bench) => {
      bench.receive('worker:v1', { kind: 'follow', tail: at(1, TERM) });
      bench.acknowledge('worker:v1', at(1, TERM));
      const told = bench.core.step({ kind: 'transfer', request: 1, to: 'v1' }, bench.now);
      assert.equal(sent(told, 'takeOver').length, 1);
    });
    assert.equal(sent(effects, 'probe').length, 0);
  });

  test('R8 R26: does not resume after it has fenced a disk, which would otherwise count again', () => {
    const { effects } = suspended(0, (bench) => {
      const [probe] = sent(bench.linkScribe('a'), 'probe');
      const { anomalies } = bench.receive('scribe:a', { ...bench.probeAnswer(probe?.round ?? 0, at(0, 0), TERM) });
      assert.equal(anomalies[0]?.kind, 'disk-went-back');
    });
    assert.equal(sent(effects, 'probe').length, 0);
  });

  test('R8 R26: does not resume when a disk has lost acknowledged state meanwhile, and reports the disk', () => {
    for (const back of [{ tail: at(0, 0) }, { term: TERM - 1 }]) {
      const lost = suspended();
      const { anomalies } = answer(lost, 'scribe:a', back);
      assert.deepEqual(
        anomalies.map((anomaly) => [anomaly.kind, 'storageUuid' in anomaly && anomaly.storageUuid]),
        [['disk-went-back', 'a']],
      );
      answer(lost, 'scribe:b');
      answer(lost, 'scribe:c');
      assert.equal(lost.bench.core.role, 'learner');
      assert.notEqual(lost.bench.campaign(), lost.round);
    }
  });

  test('R8 R26: does not report an empty disk that never acknowledged anything', () => {
    const lost = suspended();
    assert.deepEqual(answer(lost, 'scribe:c', { tail: at(0, 0), term: TERM - 1 }).anomalies, []);
  });

  test('R8: resumes sending to old and new learners, but not to those that disconnected', () => {
    const lost = suspended(0, (bench) => {
      for (const name of ['v1', 'u1']) {
        bench.linkWorker(name);
        bench.receive(`worker:${name}`, { kind: 'follow', tail: at(1, TERM) });
      }
    });
    const { bench } = lost;
    bench.linkWorker('t1');
    assert.deepEqual(bench.receive('worker:t1', { kind: 'follow', tail: at(1, TERM) }).sends, []);
    bench.core.step({ kind: 'linkDown', from: 'worker:u1' }, bench.now);
    answer(lost, 'scribe:a');
    const { sends } = answer(lost, 'scribe:b');
    const workers = sends.filter(({ to, message }) => to.startsWith('worker:') && message.kind === 'append');
    assert.deepEqual(workers.map(({ to }) => to).sort(), ['worker:t1', 'worker:v1']);
  });

  test('R8 R17: ignores a leader of an earlier term, and follows a leader of a later term', () => {
    const lost = suspended(1);
    const { bench } = lost;
    assert.deepEqual(bench.append(TERM - 1, at(1, TERM - 1), [batch(2, TERM - 1)], 0).sends, []);
    assert.deepEqual(bench.core.tail, at(2, TERM));
    bench.append(TERM + 1, at(1, TERM), [batch(2, TERM + 1)], 1);
    assert.deepEqual(bench.core.tail, at(2, TERM + 1));
    answer(lost, 'scribe:a');
    answer(lost, 'scribe:b');
    assert.equal(bench.core.role, 'learner');
  });
});
