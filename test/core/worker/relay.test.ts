/**
 * Tests how a leader supplies many learners (§3, R16). The leader sends its log only to the first few, which it
 * "feeds". It tells each of the others to fetch the log from a scribe.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { WorkerEffects } from '../../../src/core/effects.ts';
import { type PeerKey, workerKey } from '../../../src/core/messages.ts';
import { at, Bench, batch, fetchOf, sent } from './bench.ts';

const A = 'scribe:a' as const;
const B = 'scribe:b' as const;
const HEARTBEAT_MILLIS = 50;

/** A leader that feeds one learner; entry 1, its no-op, is committed. */
class Leader extends Bench {
  constructor(maxFedLearners = 1, quietLogBytes = 0) {
    super(0, {
      maxFedLearners,
      quietLogBytes,
      maxInflightBytes: 1 << 20,
      windowBytes: 1 << 20,
      maxUnappliedBytes: 1 << 20,
    });
    this.lead();
    this.durable(1);
  }

  durable(index: number): WorkerEffects[] {
    return [A, B].map((from) => this.acknowledge(from, at(index, 1)));
  }

  follow(name: string): WorkerEffects {
    this.linkWorker(name);
    return this.receive(workerKey(name), { kind: 'follow', tail: at(0, 0) });
  }

  propose(index: number): WorkerEffects {
    const proposed = { ...batch(index, 1), bytes: new Uint8Array(100) };
    return this.core.step({ kind: 'propose', batch: proposed }, this.now);
  }

  beat(): WorkerEffects {
    this.now += HEARTBEAT_MILLIS;
    return this.core.step({ kind: 'tick' }, this.now);
  }

  lose(from: PeerKey): WorkerEffects {
    return this.core.step({ kind: 'linkDown', from }, this.now);
  }
}

const to = (effects: WorkerEffects, name: string): readonly string[] =>
  effects.sends.flatMap((send) => (send.to === workerKey(name) ? [send.message.kind] : []));

/** Counts the batch bytes and the messages that are sent to workers. */
function loadOf(all: readonly WorkerEffects[]): { bytes: number; messages: number } {
  const toWorkers = all.flatMap(({ sends }) => sends.filter((send) => send.to.startsWith('worker:')));
  const batches = toWorkers.flatMap(({ message }) => (message.kind === 'append' ? message.batches : []));
  return { bytes: batches.reduce((sum, { bytes }) => sum + bytes.length, 0), messages: toWorkers.length };
}

describe('a leader with many learners', () => {
  test('§3: feeds the first learner, and tells the others at each heartbeat where to fetch committed entries', () => {
    const leader = new Leader();
    assert.deepEqual(to(leader.follow('fed'), 'fed'), ['append']);
    assert.deepEqual(to(leader.follow('far'), 'far'), ['configurationNotice', 'fetch']);
    const effects = [leader.propose(2), ...leader.durable(2)];
    assert.deepEqual(
      effects.flatMap((each) => to(each, 'far')),
      [],
    );
    const beat = leader.beat();
    assert.deepEqual(to(beat, 'far'), ['configurationNotice', 'fetch']);
    const [fetch] = sent(beat, 'fetch');
    assert.deepEqual(fetch?.upTo, at(2, 1));
    assert.ok(['a', 'b'].includes(fetch?.source as string), 'c has acknowledged nothing');
  });

  test('§3: sends each further learner no batches and only one message per heartbeat', () => {
    const loads = [1, 20].map((learners) => {
      const leader = new Leader();
      const names = Array.from({ length: learners }, (_, number) => `w${number + 2}`);
      for (const name of names) leader.follow(name);
      leader.acknowledge(workerKey('w2'), at(1, 1));
      const all: WorkerEffects[] = [];
      for (let index = 2; index <= 101; index++) {
        all.push(leader.propose(index), ...leader.durable(index), leader.acknowledge(workerKey('w2'), at(index, 1)));
        for (const name of names.slice(1)) leader.acknowledge(workerKey(name), at(index - 1, 1));
        if (index % 10 === 0) all.push(leader.beat());
      }
      return loadOf(all);
    });
    const [one, many] = loads as [{ bytes: number; messages: number }, { bytes: number; messages: number }];
    assert.equal(one.bytes, 100 * 100);
    assert.equal(many.bytes, one.bytes);
    assert.equal(many.messages - one.messages, 19 * 10);
  });

  test('§3: sends unfed learners the commits of a quiet log directly, and lets them fetch a busy log', () => {
    const leader = new Leader(0, 10_000);
    leader.follow('far');
    const acknowledge = (index: number) => leader.acknowledge(workerKey('far'), at(index, 1));
    const bytesSentFor = (index: number): number => {
      assert.deepEqual(to(leader.propose(index), 'far'), []);
      return loadOf(leader.durable(index)).bytes;
    };
    acknowledge(1);
    assert.deepEqual([2, 3, 4, 5].map(bytesSentFor), [100, 100, 0, 0]);
    assert.equal(loadOf([leader.beat()]).bytes, 200);
    acknowledge(5);
    const busy = Array.from({ length: 95 }, (_, step) => bytesSentFor(6 + step));
    assert.deepEqual([busy.filter((bytes) => bytes > 0), to(leader.beat(), 'far')], [[100], ['fetch']]);
    acknowledge(100);
    leader.beat();
    assert.equal(bytesSentFor(101), 100);
  });

  test('§3: spreads the sources over the scribes', () => {
    const leader = new Leader(0);
    const sources = ['u', 'x', 'y', 'z'].map((name) => sent(leader.follow(name), 'fetch')[0]?.source);
    assert.deepEqual(sources.toSorted(), ['a', 'a', 'b', 'b']);
  });

  test('§3: feeds another learner when a fed learner disconnects', () => {
    const leader = new Leader();
    for (const name of ['fed', 'next', 'last']) leader.follow(name);
    assert.deepEqual(to(leader.lose(workerKey('last')), 'next'), []);
    assert.deepEqual(to(leader.lose(workerKey('fed')), 'next'), ['append']);
    leader.acknowledge(workerKey('next'), at(1, 1));
    assert.deepEqual(to(leader.propose(2), 'next'), ['append']);
  });

  test('P38: starts to feed an unfed learner in order to transfer leadership to it', () => {
    const leader = new Leader();
    for (const name of ['fed', 'heir']) leader.follow(name);
    leader.propose(2);
    const begun = leader.core.step({ kind: 'transfer', request: 1, to: 'heir' }, leader.now);
    assert.deepEqual(to(begun, 'heir'), ['append']);
    leader.acknowledge(workerKey('heir'), at(1, 1));
    assert.deepEqual(to(leader.acknowledge(workerKey('heir'), at(2, 1)), 'heir'), ['takeOver']);
  });

  test('§3: sends an unfed learner heartbeats while no scribe is known to hold any entry', () => {
    const leader = new Bench(0, { maxFedLearners: 0 });
    leader.lead();
    leader.linkWorker('far');
    leader.receive(workerKey('far'), { kind: 'follow', tail: at(0, 0) });
    leader.now += HEARTBEAT_MILLIS;
    assert.deepEqual(to(leader.core.step({ kind: 'tick' }, leader.now), 'far'), ['append']);
    const refused = leader.acknowledge(workerKey('far'), at(0, 0), at(0, 0));
    assert.deepEqual(to(refused, 'far'), []);
  });
});

describe('a worker that receives a fetch', () => {
  test('R7: remains a candidate when the fetch comes from a deposed leader', () => {
    const bench = new Bench();
    bench.linkWorker('x1');
    bench.append(3, at(0, 0), [batch(1, 3)], 0, 'x1');
    bench.campaign();
    const fetch = fetchOf(2, 'a', at(1, 2));
    bench.receive('worker:v1', fetch);
    assert.equal(bench.core.role, 'candidate');
  });

  test('R17 R20: applies the fetched entries as committed, and serves reads at that index', () => {
    const bench = new Bench();
    const fetch = fetchOf(1, 'a', at(3, 1));
    const [read] = sent(bench.receive('worker:v1', fetch), 'read');
    assert.ok(read !== undefined);
    const asked = bench.core.step({ kind: 'read', request: 7 }, bench.now);
    assert.equal(sent(asked, 'indexRequest').length, 1);
    assert.deepEqual(bench.receive('worker:v1', { kind: 'indexReply', request: 7, index: 3 }).readable, [
      { request: 7, index: 3 },
    ]);
    const batches = [batch(1, 1, 'configuration'), batch(2, 1), batch(3, 1)];
    const effects = bench.readReply(A, read, { batches });
    assert.deepEqual(effects.commits, batches);
    assert.deepEqual(sent(effects, 'appendReply')[0]?.durable, at(3, 1));
  });
});
