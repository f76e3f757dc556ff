/** Tests the core of one scribe by feeding it events and checking its effects. Writes become durable on demand. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { ScribeEffects, ScribeEvent } from '../../../src/core/effects.ts';
import type { Message, PeerKey } from '../../../src/core/messages.ts';
import { ScribeCore } from '../../../src/core/scribe/core.ts';
import type { Batch, EntryId } from '../../../src/core/types.ts';
import { appendOf, at, batch, configuration, fetchOf } from '../worker/bench.ts';

/** Scribe a with a log `[1@1, …]`, linked to scribe b and to workers v and w. */
class Bench {
  now = 0;
  written = 0;
  readonly core: ScribeCore;

  constructor(term: number, terms: readonly number[]) {
    const runs = terms.map((each, position) => ({ term: each, firstIndex: position + 1 }));
    const start = {
      scribeId: 'a',
      storageUuid: 'a',
      hardState: { term, votedFor: null },
      snapshot: null,
      logStart: at(0, 0),
      tail: at(terms.length, terms.at(-1) ?? 0),
      termRuns: runs.filter(({ term: each }, position) => runs[position - 1]?.term !== each),
      commit: at(0, 0),
      configurations: [{ id: at(1, 1), configuration }],
    };
    this.core = new ScribeCore(start, { electionTimeoutMinMillis: 150, maxLeaseMillis: 0, presumedLeaseMillis: 0 }, 0);
    this.step({ kind: 'linkUp', from: 'scribe:b', peer: { role: 'scribe', storageUuid: 'b', scribeId: 'b' } });
    for (const name of ['v', 'w']) {
      const identity = { workerId: name, incarnation: `${name}1`, address: `${name}:1` };
      this.step({ kind: 'linkUp', from: `worker:${name}1`, peer: { role: 'worker', identity } });
    }
  }

  step(event: ScribeEvent): ScribeEffects {
    const effects = this.core.step(event, this.now);
    this.written += effects.persists.length;
    return effects;
  }

  receive(from: PeerKey, message: Message): ScribeEffects {
    return this.step({ kind: 'message', from, message });
  }

  /** Makes all writes durable, and returns the messages that the scribe then sends. */
  durable(): readonly Message[] {
    const { sends } = this.step({ kind: 'durable', write: this.written, fsyncMicros: 0 });
    return sends.map(({ message }) => message);
  }

  append(term: number, prev: EntryId, batches: readonly Batch[]): ScribeEffects {
    const message = appendOf(term, prev, { batches });
    return this.receive('worker:v1', message);
  }
}

describe('a scribe', () => {
  test('R3: acknowledges an append only after its term and entries are durable', () => {
    const bench = new Bench(1, [1]);
    const appended = bench.append(2, at(1, 1), [batch(2, 2)]);
    assert.deepEqual(
      appended.persists.map(({ kind }) => kind),
      ['hardState', 'append'],
    );
    assert.ok(appended.sends.every(({ message }) => message.kind !== 'appendReply'));
    const replies = bench.durable().filter((message) => message.kind === 'appendReply');
    assert.deepEqual([replies.at(-1)?.term, replies.at(-1)?.durable], [2, at(2, 2)]);
  });

  test('R4: decides a vote only after the writes in flight, by the log that they leave', () => {
    const bench = new Bench(1, [1]);
    bench.append(2, at(1, 1), [batch(2, 2)]);
    bench.step({ kind: 'linkDown', from: 'worker:v1' });
    const vote = { kind: 'vote', term: 3, incarnation: 'w1', tail: at(1, 1) } as const;
    assert.deepEqual(bench.receive('worker:w1', vote), { persists: [], sends: [], reads: [], repairs: [] });
    bench.durable();
    const [reply] = bench.durable();
    assert.ok(reply?.kind === 'voteReply');
    assert.deepEqual([reply.reason, reply.term, reply.tail], ['log-behind', 3, at(2, 2)]);
  });

  test("R8 R9: refuses a vote while the leader is live, and grants it once the leader's link has closed", () => {
    const bench = new Bench(1, [1]);
    bench.append(2, at(1, 1), [batch(2, 2)]);
    bench.durable();
    const vote = { kind: 'vote', term: 3, incarnation: 'w1', tail: at(2, 2) } as const;
    const refused = bench.receive('worker:w1', vote);
    assert.deepEqual(refused.persists, []);
    assert.deepEqual(
      refused.sends.map(({ message }) => message.kind === 'voteReply' && message.reason),
      ['leader-live'],
    );
    const closed = bench.step({ kind: 'linkDown', from: 'worker:v1' });
    const [gone] = closed.sends;
    assert.ok(gone?.to === 'worker:w1' && gone.message.kind === 'leaderGone');
    assert.deepEqual(
      [gone.message.turn, gone.message.answer.tail, gone.message.answer.leaderLive],
      [0, at(2, 2), false],
    );
    assert.deepEqual(bench.receive('worker:w1', vote).persists, [
      { kind: 'hardState', hardState: { term: 3, votedFor: 'w1' } },
    ]);
  });

  test('P38 R4 R8: grants a transfer vote despite a live leader, after the writes in flight', () => {
    const bench = new Bench(1, [1]);
    bench.append(2, at(1, 1), [batch(2, 2)]);
    const vote = { kind: 'transferVote', askedIn: 2, term: 3, incarnation: 'w1', tail: at(2, 2) } as const;
    assert.deepEqual(bench.receive('worker:w1', vote), { persists: [], sends: [], reads: [], repairs: [] });
    bench.durable();
    const granted = bench.durable().flatMap((message) => (message.kind === 'voteReply' ? [message.reason] : []));
    assert.deepEqual(granted, ['granted']);
  });

  test("R16 R18: steps back and completes a fetch when its own tail conflicts with the donor's log", () => {
    const bench = new Bench(3, [1, 3]); // holds 2@3 where the leader of term 4 holds 2@4
    bench.append(4, at(2, 4), []);
    bench.durable();
    const fetch = fetchOf(4, 'b', at(2, 4));
    const [asked] = bench.receive('worker:v1', fetch).sends;
    assert.ok(asked?.to === 'scribe:b' && asked.message.kind === 'read');
    assert.deepEqual([asked.message.prev, asked.message.asOf], [at(2, 3), at(2, 4)]);
    const answer = { kind: 'readReply', request: asked.message.request, commit: at(0, 0) } as const;
    const back = bench.receive('scribe:b', { ...answer, outcome: 'conflict', batches: [], hint: at(1, 1) });
    const again = back.sends[0]?.message;
    assert.ok(again?.kind === 'read');
    assert.deepEqual(again.prev, at(1, 1));
    const entries = {
      ...answer,
      request: again.request,
      outcome: 'entries',
      batches: [batch(2, 4)],
      hint: at(0, 0),
    } as const;
    const { persists } = bench.receive('scribe:b', entries);
    assert.deepEqual(
      persists.map(({ kind }) => kind),
      ['truncateSuffix', 'append', 'commitHint'],
    );
    const said = bench.durable().filter((message) => message.kind === 'appendReply');
    assert.deepEqual(
      said.map(({ durable }) => durable),
      [at(2, 4)],
    );
  });

  test('N20: stores no batches that a correct leader could not have sent', () => {
    const bench = new Bench(2, [1]);
    const own = [batch(2, 2), batch(3, 2)];
    bench.append(2, at(1, 1), own);
    const kinds = ({ persists }: ScribeEffects) => persists.map(({ kind }) => kind);
    // The same leader sends a different entry 2. The scribe keeps the entries that it has accepted.
    assert.deepEqual(kinds(bench.append(2, at(1, 1), [batch(2, 1)])), []);
    // Batch 3 now claims to be longer than the stored batch 3, which would leave a gap before batch 6.
    assert.deepEqual(kinds(bench.append(2, at(2, 2), [{ ...batch(3, 2), count: 3 }, batch(6, 2)])), []);
    assert.deepEqual(bench.core.tail, at(3, 2));
    const last = bench.receive('worker:v1', appendOf(2, at(3, 2), { commit: 9 }));
    assert.deepEqual(bench.core.commit, at(3, 2));
    assert.deepEqual(kinds(last), ['commitHint']);
  });

  test("N20: does not store a donor's entries whose terms decrease", () => {
    const bench = new Bench(3, [1, 3]);
    bench.append(4, at(3, 4), []);
    bench.durable();
    const fetch = fetchOf(4, 'b', at(3, 4));
    const [asked] = bench.receive('worker:v1', fetch).sends;
    assert.ok(asked?.message.kind === 'read');
    const { request, prev } = asked.message;
    assert.deepEqual(prev, at(2, 3));
    const reply = { kind: 'readReply', request, commit: at(0, 0), hint: at(0, 0), outcome: 'entries' } as const;
    assert.deepEqual(bench.receive('scribe:b', { ...reply, batches: [batch(3, 2)] }).persists, []);
    assert.deepEqual(bench.core.tail, at(2, 3));
  });

  test("N20: does not use the fast path while its log ends in a later term than the leader's", () => {
    const bench = new Bench(1, [1]);
    bench.receive('worker:v1', appendOf(2, at(1, 1), { batches: [batch(2, 2)], commit: 2 }));
    bench.durable();
    assert.notEqual(bench.core.fastPathLeader, null);
    const [asked] = bench.receive('worker:v1', fetchOf(2, 'b', at(3, 9))).sends;
    assert.ok(asked?.message.kind === 'read');
    const { request } = asked.message;
    const reply = { kind: 'readReply', request, commit: at(0, 0), hint: at(0, 0), outcome: 'entries' } as const;
    bench.receive('scribe:b', { ...reply, batches: [batch(3, 9)] });
    assert.deepEqual(bench.core.tail, at(3, 9));
    assert.equal(bench.core.fastPathLeader, null);
  });

  test('S27: reports its old tail for appends that it has no room for, and still votes', () => {
    const bench = new Bench(2, [1, 2]);
    bench.append(2, at(2, 2), [batch(3, 2)]);
    bench.durable();
    // The second append is far ahead because earlier batches were not stored. Neither append is a conflict.
    for (const [prev, batches] of [
      [at(3, 2), [batch(4, 2)]],
      [at(9, 2), []],
    ] as const) {
      const message = appendOf(2, prev, { batches, commit: 3, round: 7, echo: true });
      const { persists, sends } = bench.step({ kind: 'unstored', from: 'worker:v1', message });
      assert.deepEqual(persists, []);
      const [reply] = sends.map(({ message: sent }) => sent);
      assert.ok(reply?.kind === 'appendReply');
      assert.deepEqual([reply.durable, reply.conflict, reply.round], [at(3, 2), null, 7]);
    }
    assert.deepEqual(bench.core.tail, at(3, 2));
    // A new leader raises the scribe's term. The disk's reserve has room for that write.
    const newer = appendOf(3, at(9, 3), { incarnation: 'w1' });
    const heard = bench.step({ kind: 'unstored', from: 'worker:w1', message: { ...newer, round: 1, echo: true } });
    assert.deepEqual(heard.persists, [{ kind: 'hardState', hardState: { term: 3, votedFor: null } }]);
    assert.ok(bench.durable().some((message) => message.kind === 'appendReply' && message.conflict === null));
    bench.step({ kind: 'linkDown', from: 'worker:w1' });
    const vote = { kind: 'vote', term: 4, incarnation: 'v1', tail: at(9, 3) } as const;
    assert.deepEqual(bench.receive('worker:v1', vote).persists, [
      { kind: 'hardState', hardState: { term: 4, votedFor: 'v1' } },
    ]);
  });

  test('R31: saves a commit index that it learned from the confirmation of a read, with the next heartbeat', () => {
    const bench = new Bench(1, [1, 1]);
    const saved = (echo: boolean): unknown =>
      bench.receive('worker:v1', appendOf(1, at(2, 1), { commit: 2, echo })).persists;
    assert.deepEqual(saved(true), [], 'a read causes no write');
    assert.deepEqual(saved(false), [{ kind: 'commitHint', commit: at(2, 1) }]);
    assert.deepEqual(saved(false), []);
  });

  test('N05: limits the size of a read, however much the reader asks for', () => {
    const bench = new Bench(1, [1, 1]);
    const read = { kind: 'read', request: 1, prev: at(0, 0), asOf: null, maxBytes: 2 ** 32 - 1 } as const;
    const [log] = bench.receive('worker:v1', read).reads;
    assert.ok(log !== undefined && log.maxBytes <= 4 * 1024 * 1024);
  });
});
