/** Tests how a scribe's core answers, votes and repairs when its disk cannot read a part of the log. */
import assert from 'node:assert/strict';
import { beforeEach, describe, test } from 'node:test';
import type { ScribeEffects, ScribeEvent, ScribeStart } from '../../../src/core/effects.ts';
import type { Message, PeerKey } from '../../../src/core/messages.ts';
import { ScribeCore } from '../../../src/core/scribe/core.ts';
import type { Batch, EntryId } from '../../../src/core/types.ts';
import { appendOf, at, batch, configuration } from '../worker/bench.ts';

const ELECTION_MILLIS = 150;

/** Returns a scribe of term 1 that has recovered `log` from its disk. */
const recovered = (log: Pick<ScribeStart, 'tail' | 'commit' | 'configurations'>): ScribeCore =>
  new ScribeCore(
    {
      scribeId: 'a',
      storageUuid: 'a',
      hardState: { term: 1, votedFor: null },
      snapshot: null,
      logStart: at(0, 0),
      termRuns: [{ term: 1, firstIndex: 1 }],
      ...log,
    },
    { electionTimeoutMinMillis: ELECTION_MILLIS, maxLeaseMillis: 0, presumedLeaseMillis: 0 },
    0,
  );

describe('a scribe with entries 1 to 4 of term 1, 1 and 2 known to be committed', () => {
  let core: ScribeCore;
  let now = 0;
  const step = (event: ScribeEvent): ScribeEffects => core.step(event, now);
  const receive = (from: PeerKey, message: Message): ScribeEffects => step({ kind: 'message', from, message });
  const readAfter = (prev: EntryId): ScribeEffects =>
    receive('worker:v1', { kind: 'read', request: 1, prev, asOf: null, maxBytes: 1000 });
  const append = (prev: EntryId, batches: readonly Batch[], term = 1, commit = 0): ScribeEffects =>
    receive('worker:v1', appendOf(term, prev, { batches, commit, round: 1, echo: true }));
  const acknowledged = ({ sends }: ScribeEffects): EntryId | undefined =>
    sends.flatMap(({ message }) => (message.kind === 'appendReply' ? [message.durable] : []))[0];
  const asked = ({ sends }: ScribeEffects): { peer: PeerKey; request: number; prev: EntryId } => {
    const send = sends.find(({ message }) => message.kind === 'read');
    assert.ok(send?.message.kind === 'read');
    return { peer: send.to, request: send.message.request, prev: send.message.prev };
  };
  const answer = (from: PeerKey, request: number, batches: readonly Batch[]): ScribeEffects =>
    receive(from, { kind: 'readReply', request, outcome: 'entries', batches, hint: at(0, 0), commit: at(0, 0) });

  beforeEach(() => {
    now = 0;
    core = recovered({ tail: at(4, 1), commit: at(2, 1), configurations: [{ id: at(1, 1), configuration }] });
    for (const name of ['b', 'c'])
      step({ kind: 'linkUp', from: `scribe:${name}`, peer: { role: 'scribe', storageUuid: name, scribeId: name } });
    const identity = { workerId: 'v', incarnation: 'v1', address: 'v:1' };
    step({ kind: 'linkUp', from: 'worker:v1', peer: { role: 'worker', identity } });
  });

  test("R29: answers 'unknown' for a damaged entry, and serves the other entries", () => {
    step({ kind: 'damaged', from: 3, to: 3 });
    const { sends, reads } = readAfter(at(2, 1));
    assert.deepEqual(reads, []);
    assert.ok(sends.some(({ message }) => message.kind === 'readReply' && message.outcome === 'unknown'));
    assert.deepEqual(
      readAfter(at(1, 1)).reads.map(({ from, to }) => [from, to]),
      [[2, 2]],
    );
    assert.deepEqual(
      readAfter(at(3, 1)).reads.map(({ from, to }) => [from, to]),
      [[4, 4]],
    );
  });

  test("R29: repairs a damaged batch from the leader's append, but only with a batch of the same term", () => {
    step({ kind: 'damaged', from: 3, to: 3 });
    const offered = [batch(2, 1), batch(3, 1), batch(4, 1)];
    const { persists, repairs } = append(at(1, 1), offered);
    assert.deepEqual([persists, repairs], [[], [offered[1]]]);
    assert.deepEqual(append(at(2, 1), [batch(3, 2)], 2).repairs, [], 'a truncated batch needs no repair');
  });

  test('R29: acknowledges nothing above damage that may be uncommitted, until the damage is repaired', () => {
    step({ kind: 'damaged', from: 3, to: 3 });
    assert.deepEqual(acknowledged(append(at(4, 1), [])), at(2, 1));
    assert.deepEqual(acknowledged(step({ kind: 'repaired', batch: batch(3, 1) })), at(4, 1));
  });

  test('R29: lowers a pending acknowledgement when damage is found while the term is being written', () => {
    assert.equal(acknowledged(append(at(4, 1), [], 2)), undefined, 'the term is on its way to the disk');
    step({ kind: 'damaged', from: 3, to: 3 });
    const { sends } = step({ kind: 'durable', write: 1, fsyncMicros: 0 });
    const said = sends.flatMap(({ message }) => (message.kind === 'appendReply' ? [message.durable] : []));
    assert.deepEqual(said, [at(2, 1)]);
  });

  test('R29: acknowledges its whole log when the damage is known to be committed', () => {
    step({ kind: 'damaged', from: 2, to: 2 });
    assert.deepEqual(acknowledged(append(at(4, 1), [])), at(4, 1));
  });

  test('R29: ignores the part of a damage report that lies beyond its tail', () => {
    step({ kind: 'damaged', from: 4, to: 9 });
    assert.deepEqual(core.damaged, [{ from: 4, to: 4 }]);
    step({ kind: 'damaged', from: 6, to: 9 });
    assert.deepEqual(core.damaged, [{ from: 4, to: 4 }]);
  });

  test('R29: asks for the next damaged range when no peer supplies the first', () => {
    const first = asked(step({ kind: 'damaged', from: 2, to: 2 }));
    step({ kind: 'damaged', from: 4, to: 4 });
    assert.deepEqual(first.prev, at(1, 1));
    now += ELECTION_MILLIS;
    assert.deepEqual(asked(step({ kind: 'tick' })).prev, at(1, 1), 'the other peer');
    now += ELECTION_MILLIS;
    const next = asked(step({ kind: 'tick' }));
    assert.deepEqual([next.peer, next.prev], ['scribe:b', at(3, 1)]);
    assert.deepEqual(answer(next.peer, next.request, [batch(4, 1)]).repairs, [batch(4, 1)]);
  });

  test('R29: votes by the index and term of its tail even when that entry is damaged', () => {
    step({ kind: 'damaged', from: 4, to: 4 });
    const vote = (term: number, tail: EntryId): Message | undefined => {
      receive('worker:v1', { kind: 'vote', term, incarnation: 'v1', tail });
      return step({ kind: 'durable', write: term - 1, fsyncMicros: 0 }).sends[0]?.message;
    };
    assert.equal((vote(2, at(3, 1)) as { reason?: string }).reason, 'log-behind');
    assert.equal((vote(3, at(4, 1)) as { reason?: string }).reason, 'granted');
  });

  test('S11 R29: asks peers in turn for the damaged batch, which stays damaged until the repair is durable', () => {
    const first = asked(step({ kind: 'damaged', from: 3, to: 3 }));
    assert.deepEqual(first, { peer: 'scribe:b', request: first.request, prev: at(2, 1) });
    const foreign = answer(first.peer, first.request, [batch(3, 2)]);
    assert.deepEqual(foreign.repairs, [], 'a batch of another term is not the damaged batch');
    const second = asked(foreign);
    assert.equal(second.peer, 'scribe:c');
    assert.deepEqual(answer(second.peer, second.request, [batch(3, 1)]).repairs, [batch(3, 1)]);
    assert.deepEqual(core.damaged, [{ from: 3, to: 3 }]);
    step({ kind: 'repaired', batch: batch(3, 1) });
    assert.deepEqual(core.damaged, []);
  });

  test('R29: waits an election timeout before it retries when no peer has the batch', () => {
    const first = asked(step({ kind: 'damaged', from: 3, to: 3 }));
    const second = asked(answer(first.peer, first.request, []));
    assert.deepEqual(answer(second.peer, second.request, []).sends, []);
    now += ELECTION_MILLIS - 1;
    assert.deepEqual(step({ kind: 'tick' }).sends, []);
    now += 1;
    assert.deepEqual(asked(step({ kind: 'tick' })).peer, first.peer);
  });

  test('S07 R29: forgets the damage when a later leader replaces the damaged entry', () => {
    step({ kind: 'damaged', from: 4, to: 4 });
    append(at(3, 1), [batch(4, 2)], 2);
    assert.deepEqual(core.damaged, []);
  });
});

describe('a scribe that cannot read its newest configuration', () => {
  let core: ScribeCore;
  const step = (event: ScribeEvent): ScribeEffects => core.step(event, 1000);
  const receive = (from: PeerKey, message: Message): ScribeEffects => step({ kind: 'message', from, message });
  const lost = { id: at(2, 1), configuration: null };
  const identity = { workerId: 'v', incarnation: 'v1', address: 'v:1' };
  const start = (configurations: ScribeStart['configurations']): void => {
    core = recovered({ tail: at(3, 1), commit: at(3, 1), configurations });
    step({ kind: 'linkUp', from: 'worker:v1', peer: { role: 'worker', identity } });
  };
  const heartbeat = appendOf(1, at(3, 1), { commit: 3, round: 1, echo: true });
  const notice: Message = {
    kind: 'configurationNotice',
    term: 1,
    configuration: { id: at(2, 1), configuration },
    committed: true,
  };
  const vote = (): string | undefined => {
    const { persists, sends } = receive('worker:v1', { kind: 'vote', term: 2, incarnation: 'v1', tail: at(3, 1) });
    const more = persists.length === 0 ? [] : step({ kind: 'durable', write: 1, fsyncMicros: 0 }).sends;
    return [...sends, ...more].flatMap(({ message }) => (message.kind === 'voteReply' ? [message.reason] : []))[0];
  };
  const kinds = ({ sends }: ScribeEffects): string[] => sends.map(({ message }) => message.kind);

  test('R29 R26: uses an older configuration only to find donors, not to vote or acknowledge', () => {
    start([{ id: at(1, 1), configuration }, lost]);
    assert.equal(core.membershipState, 'unsure');
    assert.equal(vote(), 'storage');
    assert.deepEqual(kinds(receive('worker:v1', heartbeat)), ['probeReply']);
    const { sends } = step({ kind: 'damaged', from: 2, to: 2 });
    assert.deepEqual(
      sends.map(({ to, message }) => [to, message.kind]),
      [['scribe:b', 'read']],
    );
  });

  test('R29: accepts appends, but does not vote, after a leader names it as a member', () => {
    start([lost]);
    step({ kind: 'damaged', from: 2, to: 2 });
    const { sends } = receive('worker:v1', notice);
    assert.ok(
      sends.some(({ to, message }) => to === 'scribe:b' && message.kind === 'read'),
      'it knows the others now',
    );
    assert.deepEqual(kinds(receive('worker:v1', heartbeat)), ['appendReply']);
    assert.equal(vote(), 'storage');
  });

  test('R29: is a member again when that batch is repaired', () => {
    start([{ id: at(1, 1), configuration }, lost]);
    step({ kind: 'damaged', from: 2, to: 2 });
    step({ kind: 'repaired', batch: batch(2, 1, 'configuration') });
    assert.equal(core.membershipState, 'ok');
    assert.equal(vote(), 'granted');
  });

  test('R29: is a member if a newer configuration has replaced the unreadable one', () => {
    start([lost, { id: at(3, 1), configuration }]);
    assert.equal(core.membershipState, 'ok');
    assert.equal(vote(), 'granted');
  });
});
