/**
 * Tests stubs, which are batches without their bulk content. Learners are sent stubs, but a scribe must always receive
 * the whole batch.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { at, Bench, batch, sent } from './bench.ts';

const STUB = { ...batch(2, 1, 'outOfLineValue'), place: { dataBlob: 2, offset: 0, length: 4096 } };
const WHOLE = { ...STUB, bytes: new Uint8Array(99), stub: STUB };

function grant(bench: Bench, tailOfB = at(2, 1)): void {
  for (const [from, tail] of [
    ['scribe:a', at(2, 1)],
    ['scribe:b', tailOfB],
  ] as const)
    bench.receive(from, { kind: 'voteReply', requestTerm: 2, term: 2, reason: 'granted', tail });
}

function learner(commit: number): Bench {
  const bench = new Bench();
  bench.append(1, at(0, 0), [batch(1, 1), STUB], commit);
  return bench;
}

test('P38: a learner is sent a stub, and is told to take over only once that batch is committed', () => {
  const bench = Bench.leading();
  bench.receive('worker:v1', { kind: 'follow', tail: at(1, 1) });
  bench.acknowledge('worker:v1', at(1, 1));
  const { sends } = bench.core.step({ kind: 'propose', batch: WHOLE }, 0);
  const batchesTo = (key: string) =>
    sends.flatMap(({ to, message }) => (to === key && 'batches' in message ? message.batches : []));
  assert.deepEqual(['scribe:a', 'worker:v1'].map(batchesTo), [[WHOLE], [STUB]]);
  bench.acknowledge('worker:v1', at(2, 1));
  assert.deepEqual(sent(bench.core.step({ kind: 'transfer', request: 1, to: 'v1' }, 0), 'takeOver'), []);
  bench.acknowledge('scribe:a', at(2, 1));
  assert.equal(sent(bench.acknowledge('scribe:b', at(2, 1)), 'takeOver').length, 1);
});

test('a candidate reads the content of an uncommitted stub, and replicates the whole batch', () => {
  const bench = learner(1);
  const round = bench.campaign();
  bench.probeReply('scribe:a', round, at(2, 1));
  bench.readReply('scribe:a', bench.probeReply('scribe:b', round, at(1, 1))!, { batches: [WHOLE] });
  grant(bench, at(1, 1));
  bench.acknowledge('scribe:b', at(0, 0), at(1, 1));
  assert.equal(sent(bench.acknowledge('scribe:b', at(1, 1)), 'append')[0]?.batches[0], WHOLE);
});

test('R16: a leader that holds only a stub tells a lagging scribe to fetch the batch from another scribe', () => {
  const bench = learner(2);
  const round = bench.campaign();
  bench.probeReply('scribe:a', round, at(2, 1));
  bench.probeReply('scribe:b', round, at(1, 1));
  grant(bench, at(1, 1));
  bench.acknowledge('scribe:a', at(3, 2));
  const effects = bench.acknowledge('scribe:b', at(0, 0), at(1, 1));
  assert.deepEqual([sent(effects, 'fetch').map(({ upTo }) => upTo), sent(effects, 'append')], [[at(2, 1)], []]);
});

test('R16: a lagging scribe is told to fetch up to the end of a head that has several commands', () => {
  const bench = new Bench();
  const head = { ...batch(2, 1), count: 3, place: STUB.place };
  bench.append(1, at(0, 0), [batch(1, 1), head, { ...head, firstIndex: 5 }], 4);
  const round = bench.campaign();
  bench.probeReply('scribe:a', round, at(4, 1));
  bench.probeReply('scribe:b', round, at(1, 1));
  grant(bench, at(1, 1));
  bench.acknowledge('scribe:a', at(5, 2));
  const effects = bench.acknowledge('scribe:b', at(0, 0), at(1, 1));
  assert.deepEqual(sent(effects, 'fetch')[0]?.upTo, at(4, 1));
});

test('R16: a worker that is sent an uncommitted stub again while it takes over does not lead', () => {
  const bench = learner(1);
  const asked = bench.receive('worker:v1', { kind: 'takeOver', term: 1, incarnation: 'v1', tail: at(2, 1) });
  const { round } = sent(asked, 'probe')[0]!;
  bench.append(1, at(2, 1), [], 1);
  bench.probeReply('scribe:a', round, at(2, 1));
  const read = bench.probeReply('scribe:b', round, at(1, 1))!;
  bench.append(1, at(1, 1), [], 1);
  bench.append(1, at(1, 1), [STUB], 1);
  assert.ok(
    bench.readReply('scribe:a', read, { batches: [WHOLE] }).sends.some(({ message }) => /vote/i.test(message.kind)),
  );
  grant(bench, at(1, 1));
  assert.notEqual(bench.core.role, 'leader');
});
