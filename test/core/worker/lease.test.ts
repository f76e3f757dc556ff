/** Tests lease reads (R22) and the scribes' promises on which they rest (R9, R10), with clocks set by hand. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Message } from '../../../src/core/messages.ts';
import { ScribeCore } from '../../../src/core/scribe/core.ts';
import type { Term } from '../../../src/core/types.ts';
import { appendOf, at, Bench, configuration, sent } from './bench.ts';

const LEASE = 150;
/** How long the leader may use a lease, with five percent of clock drift allowed either way. */
const SPAN = (LEASE * 0.95) / 1.05;

/** Returns scribe a in term 1, started at `now` and linked to workers v and w. */
function scribe(maxLeaseMillis: number, now: number, presumedLeaseMillis = maxLeaseMillis): ScribeCore {
  const start = {
    ...{ scribeId: 'a', storageUuid: 'a', hardState: { term: 1, votedFor: null }, commit: at(0, 0) },
    ...{ snapshot: null, logStart: at(0, 0), tail: at(1, 1), termRuns: [{ term: 1, firstIndex: 1 }] },
    configurations: [{ id: at(1, 1), configuration }],
  };
  const core = new ScribeCore(start, { electionTimeoutMinMillis: LEASE, maxLeaseMillis, presumedLeaseMillis }, now);
  for (const name of ['v', 'w']) {
    const identity = { workerId: name, incarnation: `${name}1`, address: `${name}:1` };
    core.step({ kind: 'linkUp', from: `worker:${name}1`, peer: { role: 'worker', identity } }, now);
  }
  return core;
}

/** Delivers a heartbeat of the leader v that asks for a lease. Returns the promised milliseconds. */
function hear(core: ScribeCore, now: number): number {
  const append = appendOf(1, at(1, 1));
  const message = { ...append, round: 1, echo: true, leaseMillis: LEASE };
  const { sends } = core.step({ kind: 'message', from: 'worker:v1', message }, now);
  return sends.flatMap((send) => (send.message.kind === 'appendReply' ? [send.message.leaseMillis] : []))[0] ?? -1;
}

/** Delivers worker w's request for a vote in term 2. Returns the answer once everything is durable. */
function vote(core: ScribeCore, now: number, askedIn: Term | null = null): string | undefined {
  const candidacy = { term: 2, incarnation: 'w1', tail: at(1, 1) };
  const message: Message =
    askedIn === null ? { kind: 'vote', ...candidacy } : { kind: 'transferVote', ...candidacy, askedIn };
  const asked = core.step({ kind: 'message', from: 'worker:w1', message }, now);
  const written = core.step({ kind: 'durable', write: asked.persists.length, fsyncMicros: 0 }, now);
  const answers = [...asked.sends, ...written.sends].map((send) => send.message);
  return answers.flatMap((answer) => (answer.kind === 'voteReply' ? [answer.reason] : []))[0];
}

describe('a scribe that promises a lease', () => {
  test('R9 R22: keeps the promise when the link closes, and reports the leader gone only when it expires', () => {
    const core = scribe(LEASE, -LEASE);
    assert.equal(hear(core, 0), LEASE);
    assert.deepEqual(core.step({ kind: 'linkDown', from: 'worker:v1' }, 10).sends, []);
    assert.equal(vote(core, LEASE - 1), 'leader-live');
    assert.equal(core.wakeAt, LEASE);
    const [notice] = core.step({ kind: 'tick' }, LEASE).sends;
    assert.equal(notice?.message.kind, 'leaderGone');
    assert.equal(vote(core, LEASE), 'granted');
  });

  test("R9: votes at once after the leader's link closes if leases are off", () => {
    const core = scribe(0, 0);
    assert.equal(hear(core, 0), 0);
    assert.equal(core.step({ kind: 'linkDown', from: 'worker:v1' }, 10).sends.length, 1);
    assert.equal(vote(core, 10), 'granted');
  });

  test('R10: refuses votes after a start for as long as an earlier promise may last', () => {
    assert.equal(vote(scribe(0, 1000, LEASE), 1000 + LEASE - 1), 'leader-live');
    assert.equal(vote(scribe(0, 1000, LEASE), 1000 + LEASE), 'granted');
    assert.equal(vote(scribe(LEASE, 1000), 1000 + LEASE - 1), 'leader-live');
    assert.equal(vote(scribe(LEASE, 1000), 1000 + LEASE), 'granted');
    assert.equal(vote(scribe(0, 1000), 1000), 'granted');
  });

  test('R9 R10: tells the workers when it may vote after a start, unless it has met a leader', () => {
    const alone = scribe(0, 0, LEASE);
    assert.equal(alone.wakeAt, LEASE);
    assert.deepEqual(alone.step({ kind: 'tick' }, LEASE - 1).sends, []);
    const notices = alone.step({ kind: 'tick' }, LEASE).sends.map(({ message }) => message);
    assert.deepEqual(
      notices.map((notice) => notice.kind === 'leaderGone' && [notice.turn, notice.answer.leaderLive]),
      [
        [0, false],
        [1, false],
      ],
    );
    const led = scribe(0, 0, LEASE);
    hear(led, LEASE - 1);
    assert.deepEqual(led.step({ kind: 'tick' }, LEASE).sends, []);
  });

  test('R22: grants a transfer vote only if the leader of the promise, or a later one, asked for it', () => {
    for (const [askedIn, reason] of [
      [0, 'leader-live'],
      [1, 'granted'],
    ] as const) {
      const core = scribe(LEASE, -LEASE);
      hear(core, 0);
      assert.equal(vote(core, 1, askedIn), reason);
    }
  });

  test('R22: promises no more than its own settings allow', () => assert.equal(hear(scribe(20, 0), 0), 20));
});

describe('a leader with a lease', () => {
  /** Returns a leader whose no-op is committed. Scribes a and b answered the first round 40 ms after `since`. */
  function leading(leaseMillis = LEASE): { bench: Bench; since: number } {
    const bench = new Bench(leaseMillis);
    const term = bench.lead();
    const since = bench.now;
    bench.now += 40;
    for (const key of ['scribe:a', 'scribe:b'] as const) bench.acknowledge(key, at(1, term), null, 1);
    return { bench, since };
  }
  const read = (bench: Bench) => bench.core.step({ kind: 'read', request: 7 }, bench.now);

  test('R22: serves reads without messages for a span that starts when the round was sent', () => {
    const { bench, since } = leading();
    bench.now = since + SPAN - 0.01;
    const within = read(bench);
    assert.deepEqual([within.readable, within.sends], [[{ request: 7, index: 1 }], []]);
    bench.now = since + SPAN + 0.01;
    const after = read(bench);
    assert.deepEqual(after.readable, []);
    assert.ok(after.sends.some(({ message }) => message.kind === 'append' && message.echo));
  });

  test('R22: gives up the lease when it tells another worker to take over', () => {
    const { bench } = leading();
    bench.receive('worker:v1', { kind: 'follow', tail: at(0, 0) });
    bench.acknowledge('worker:v1', at(1, 1));
    const told = bench.core.step({ kind: 'transfer', request: 1, to: 'v1' }, bench.now);
    assert.equal(sent(told, 'takeOver').length, 1);
    assert.deepEqual(read(bench).readable, []);
  });

  test('R22: does not serve a read by itself when leases are off', () => {
    assert.deepEqual(read(leading(0).bench).readable, []);
  });
});
