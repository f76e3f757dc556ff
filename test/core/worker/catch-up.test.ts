/**
 * Tests how a worker reads missing entries from scribes: which donor it asks, which donor takes over after a failure,
 * and which answers it accepts. Real scribe cores act as the donors.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { WorkerEffects, WorkerOptions } from '../../../src/core/effects.ts';
import { MAX_CATCH_UP_READS } from '../../../src/core/limits.ts';
import type { Fetch, Message, PeerKey, ProbeReply, Read, ReadReply } from '../../../src/core/messages.ts';
import { ScribeCore } from '../../../src/core/scribe/core.ts';
import { type Batch, type EntryId, lastIndex, ORIGIN, sameId } from '../../../src/core/types.ts';
import { at, Bench, batch, sent } from './bench.ts';

const A = 'scribe:a';
const B = 'scribe:b';
const C = 'scribe:c';

interface Asked {
  readonly to: PeerKey;
  readonly read: Read;
}

const asked = ({ sends }: WorkerEffects): readonly Asked[] =>
  sends.flatMap(({ to, message }) => (message.kind === 'read' ? [{ to, read: message }] : []));

/** Returns one batch for each term, with `count` entries and 250 bytes. Four batches fill a read. */
const log = (terms: readonly number[], count = 1): readonly Batch[] =>
  terms.map((term, position) => ({
    ...batch(1 + position * count, term, position === 0 ? 'noop' : 'command', count),
    bytes: new Uint8Array(250),
  }));
const ROOMY = { maxUnappliedBytes: 1 << 20 };

const READER = 'worker:w1';

/** A real scribe core with a fixed log, which answers reads. */
class Donor {
  readonly #batches: readonly Batch[];
  readonly #core: ScribeCore;

  constructor(name: string, batches: readonly Batch[], commit: EntryId = ORIGIN) {
    this.#batches = batches;
    const last = batches.at(-1) as Batch;
    const termRuns = batches.filter(({ term }, at) => term !== batches[at - 1]?.term);
    this.#core = new ScribeCore(
      {
        scribeId: name,
        storageUuid: name,
        hardState: { term: last.term, votedFor: null },
        snapshot: null,
        logStart: ORIGIN,
        tail: { index: lastIndex(last), term: last.term },
        termRuns,
        commit,
        configurations: [],
      },
      { electionTimeoutMinMillis: 150, maxLeaseMillis: 0, presumedLeaseMillis: 0 },
      0,
    );
    const identity = { workerId: 'w', incarnation: 'w1', address: 'w:1' };
    this.#core.step({ kind: 'linkUp', from: READER, peer: { role: 'worker', identity } }, 0);
  }

  answer(read: Read): ReadReply {
    const { sends, reads } = this.#core.step({ kind: 'message', from: READER, message: read }, 0);
    const answers = reads.flatMap(({ token, from, to, maxBytes }) => {
      let bytes = 0;
      const batches = this.#batches.filter((batch) => {
        if (lastIndex(batch) < from || lastIndex(batch) > to) return false;
        bytes += batch.bytes.length;
        return bytes === batch.bytes.length || bytes <= maxBytes;
      });
      return this.#core.step({ kind: 'logRead', token, batches }, 0).sends;
    });
    const message = [...sends, ...answers].find(({ message: { kind } }) => kind === 'readReply')?.message;
    if (message?.kind !== 'readReply') throw new Error('it did not answer');
    return message;
  }
}

class Reader extends Bench {
  constructor(options: Partial<WorkerOptions> = ROOMY) {
    super(0, options);
  }

  /** The round of the newest probe. */
  round = 0;
  /** All batches that the worker has handed to the state machine. */
  readonly handedOut: Batch[] = [];

  /** Campaigns, answers the probe with each `[scribe, tail, commit]`, and returns the reads that follow. */
  stand(...answers: readonly (readonly [PeerKey, EntryId, EntryId?])[]): readonly Asked[] {
    const round = this.campaign();
    this.round = round;
    return answers.flatMap(([from, tail, commit = ORIGIN]) => {
      const answer: ProbeReply = { ...this.probeAnswer(round, tail), commit };
      return asked(this.receive(from, answer));
    });
  }

  fetch(source: string, upTo: EntryId): readonly Asked[] {
    const fetch: Fetch = { kind: 'fetch', leaderTimeoutMillis: 0, term: upTo.term, incarnation: 'v1', source, upTo };
    return asked(this.receive('worker:v1', fetch));
  }

  answer({ to, read }: Asked, donor: Donor): WorkerEffects {
    return this.receive(to, donor.answer(read));
  }

  override receive(from: PeerKey, message: Message): WorkerEffects {
    const effects = super.receive(from, message);
    this.handedOut.push(...effects.commits);
    return effects;
  }

  lose(from: PeerKey): WorkerEffects {
    return this.core.step({ kind: 'linkDown', from }, this.now);
  }

  tick(): WorkerEffects {
    this.now = this.core.wakeAt;
    return this.core.step({ kind: 'tick' }, this.now);
  }

  /** Answers reads, oldest or newest first, until none is left. Returns how often each donor was asked. */
  finish(first: readonly Asked[], donors: Readonly<Record<string, Donor>>, newestFirst = false): Map<PeerKey, number> {
    const open = [...first];
    const counts = new Map<PeerKey, number>();
    while (open.length > 0) {
      assert.ok(open.length <= MAX_CATCH_UP_READS);
      const next = (newestFirst ? open.pop() : open.shift()) as Asked;
      counts.set(next.to, (counts.get(next.to) ?? 0) + 1);
      open.push(...asked(this.answer(next, donors[next.to] as Donor)));
    }
    return counts;
  }
}

const TEN = log([1, 1, 2, 2, 2, 2, 2, 2, 2, 2]);

describe('a candidate whose donor fails', () => {
  test('P15: continues at once with the next donor when the link closes', () => {
    const reader = new Reader();
    const [read] = reader.stand([A, at(6, 2)], [B, at(6, 2)]) as [Asked];
    assert.equal(read.to, A);
    reader.answer(read, new Donor('a', TEN.slice(0, 6)));
    const [next] = asked(reader.lose(A)) as [Asked];
    assert.deepEqual([next.to, next.read.prev, next.read.asOf], [B, at(4, 2), at(6, 2)]);
  });

  test('P15: reads committed entries from a shorter log when the donor is silent, then probes for the rest', () => {
    const reader = new Reader();
    reader.stand([A, at(9, 2)], [B, at(6, 2), at(4, 2)]);
    const [read] = asked(reader.tick()) as [Asked];
    assert.deepEqual([read.to, read.read.prev, read.read.asOf], [B, ORIGIN, at(4, 2)]);
    const effects = reader.answer(read, new Donor('b', TEN.slice(0, 6), at(4, 2)));
    assert.deepEqual(reader.core.tail, at(4, 2));
    const [probe] = sent(effects, 'probe');
    const answer = reader.probeAnswer(probe?.round as number, at(9, 2));
    reader.receive(B, { ...answer, tail: at(6, 2), commit: at(4, 2) });
    const [rest] = asked(reader.receive(A, answer)) as [Asked];
    assert.deepEqual([rest.to, rest.read.prev], [A, at(4, 2)]);
  });

  test('P15 N19: keeps waiting while a long answer is still arriving', () => {
    const reader = new Reader();
    const [read] = reader.stand([A, at(9, 2)], [B, at(6, 2), at(4, 2)]) as [Asked];
    for (let turn = 0; turn < 100; turn++) {
      reader.now = reader.core.wakeAt - 1;
      reader.core.step({ kind: 'moving', from: A }, reader.now);
      assert.deepEqual(asked(reader.core.step({ kind: 'tick' }, reader.now + 1)), []);
    }
    reader.finish([read], { [A]: new Donor('a', TEN.slice(0, 9)) });
    assert.deepEqual(reader.core.tail, at(9, 2));
  });

  test('P15: asks for votes with its own tail when the best tail is unavailable and the others form a quorum', () => {
    const reader = new Reader();
    reader.append(1, ORIGIN, [batch(1, 1)], 0);
    const [read] = reader.stand([C, at(1, 1)], [A, at(6, 2)]) as [Asked];
    const effects = reader.readReply(A, read.read, { outcome: 'unable' });
    assert.deepEqual(sent(effects, 'vote'), []);
    const votes = sent(reader.receive(B, reader.probeAnswer(reader.round, at(1, 1))), 'vote');
    assert.deepEqual(votes[0]?.tail, at(1, 1));
  });

  test('P15: asks for fewer bytes after each timeout, and for more after a timely answer', () => {
    const reader = new Reader({ ...ROOMY, maxAppendBytes: 65_536 });
    reader.linkWorker('v1');
    const upTo = at(40, 1);
    const sizes = reader.fetch('a', upTo).map(({ read }) => read.maxBytes);
    for (let tries = 0; tries < 3; tries++) {
      reader.append(1, ORIGIN, [], 0); // the leader lives
      sizes.push(...asked(reader.tick()).map(({ read }) => read.maxBytes));
    }
    const [smallest] = reader.fetch('b', upTo) as [Asked];
    assert.deepEqual([...sizes, smallest.read.maxBytes], [65_536, 32_768, 16_384, 16_384]);
    const big = log(new Array(40).fill(1)).map((each) => ({ ...each, bytes: new Uint8Array(4096) }));
    const [next] = asked(reader.answer(smallest, new Donor('b', big))) as [Asked];
    assert.ok(next.read.maxBytes > 16_384);
  });

  test('P15: repeats the read when the donor reconnects', () => {
    const reader = new Reader();
    const [read] = reader.stand([A, at(6, 2)], [B, at(1, 1)]) as [Asked];
    const [again] = asked(reader.linkScribe('a')) as [Asked];
    assert.deepEqual([again.to, again.read.prev], [A, ORIGIN]);
    assert.notEqual(again.read.request, read.read.request);
  });

  test('P15 R29: asks another donor when the first cannot read the next batch', () => {
    const reader = new Reader();
    const [read] = reader.stand([A, at(6, 2)], [B, at(6, 2)]) as [Asked];
    const [next] = asked(reader.readReply(A, read.read, { outcome: 'unknown' })) as [Asked];
    assert.equal(next.to, B);
  });

  test('P15 R29: returns to the first donor after another has served the unreadable batch', () => {
    const reader = new Reader();
    const [read] = reader.stand([A, at(6, 2)], [B, at(4, 2), at(4, 2)]) as [Asked];
    const [next] = asked(reader.readReply(A, read.read, { outcome: 'unknown' })) as [Asked];
    const [rest] = asked(reader.answer(next, new Donor('b', TEN.slice(0, 4), at(4, 2)))) as [Asked];
    assert.deepEqual([next.to, rest.to, rest.read.prev], [B, A, at(4, 2)]);
    assert.deepEqual(sent(reader.answer(rest, new Donor('a', TEN)), 'vote')[0]?.tail, at(6, 2));
  });

  test('P15 R31: does not halt at an entry that no donor has reported as unreadable', () => {
    const reader = new Reader();
    const [read] = reader.stand([A, at(6, 2)], [B, at(4, 2), at(4, 2)]) as [Asked];
    const [next] = asked(reader.readReply(A, read.read, { outcome: 'unknown' })) as [Asked];
    reader.answer(next, new Donor('b', TEN.slice(0, 4), at(4, 2)));
    const [probe] = sent(reader.lose(A), 'probe');
    assert.ok(probe !== undefined);
    reader.tick();
    assert.deepEqual([reader.core.role, reader.core.halted], ['learner', null]);
  });
});

test('P16: a candidate that probes again after a partial catch-up yields to a live leader', () => {
  const reader = new Reader();
  const [read] = reader.stand([A, at(6, 2)], [B, at(1, 1)]) as [Asked];
  const [more] = asked(reader.answer(read, new Donor('a', TEN))) as [Asked];
  assert.deepEqual(more.read.prev, at(4, 2));
  const [probe] = sent(reader.lose(A), 'probe');
  const leader = { identity: { workerId: 'v', incarnation: 'v1', address: 'v:1' }, term: 3, silentMillis: 1 };
  const answer = { ...reader.probeAnswer(probe?.round as number, at(9, 3)), leader, leaderLive: true };
  for (const from of [B, C] as const) reader.receive(from, answer);
  assert.deepEqual([reader.core.role, reader.core.tail], ['learner', at(4, 2)]);
});

describe('a learner that was told to fetch', () => {
  test('P15 R16: continues its current read when the leader names another source and a later entry', () => {
    const reader = new Reader();
    const [read] = reader.fetch('a', at(5, 2)) as [Asked];
    assert.deepEqual(reader.fetch('b', at(8, 2)), []);
    const donors = { [A]: new Donor('a', TEN), [B]: new Donor('b', TEN), [C]: new Donor('c', TEN) };
    reader.finish([read], donors);
    assert.deepEqual(reader.core.tail, at(8, 2));
  });

  test('P15 R16: tries the other scribes in turn when the source is gone', () => {
    const reader = new Reader();
    reader.fetch('a', at(5, 2));
    const [second] = asked(reader.lose(A)) as [Asked];
    assert.equal(second.to, B);
    const [third] = asked(reader.answer(second, new Donor('b', TEN.slice(0, 3)))) as [Asked];
    assert.equal(third.to, C);
    reader.finish([third], { [C]: new Donor('c', TEN) });
    assert.deepEqual(reader.core.tail, at(5, 2));
  });

  test('P15 R16: starts again with the source that the leader names after all donors have failed', () => {
    const reader = new Reader();
    reader.fetch('a', at(5, 2));
    for (const from of [A, B, C] as const) reader.lose(from);
    reader.linkScribe('c');
    const [read] = reader.fetch('c', at(5, 2)) as [Asked];
    assert.equal(read.to, C);
  });

  test("R17: takes what it has read as committed when the donor's commit hint is further ahead", () => {
    const reader = new Reader();
    const [read] = reader.fetch('a', at(9, 2)) as [Asked];
    reader.answer(read, new Donor('a', TEN, at(8, 2)));
    assert.deepEqual([reader.core.tail.index, reader.core.commit], [4, 4]);
  });
});

describe('a worker that is far behind', () => {
  const terms = [...Array(9).fill(1), ...Array(30).fill(2), ...Array(11).fill(5)];
  const LONG = log(terms, 3);
  const end = at(150, 5);
  const donorsOf = (batches: readonly Batch[]) => ({
    [A]: new Donor('a', batches),
    [B]: new Donor('b', batches),
    [C]: new Donor('c', batches),
  });

  const fetching = () => {
    const reader = new Reader();
    const [read] = reader.fetch('a', end) as [Asked];
    return { reader, donors: donorsOf(LONG), read };
  };

  for (const newestFirst of [false, true]) {
    test(`R6: joins stripes from all donors in order, answered ${newestFirst ? 'newest' : 'oldest'} first`, () => {
      const reader = new Reader();
      const counts = reader.finish(reader.fetch('a', end), donorsOf(LONG), newestFirst);
      assert.deepEqual(reader.core.tail, end);
      assert.deepEqual([...counts.keys()].sort(), [A, B, C]);
      for (const count of counts.values()) assert.ok(count >= 4, `${count} of ${[...counts.values()]}`);
      // The worker has exactly the donors' batches.
      assert.deepEqual(reader.handedOut, LONG);
    });
  }

  test('R16: keeps the maximum number of reads in flight', () => {
    const reader = new Reader();
    const donors = donorsOf(LONG);
    const first = reader.fetch('a', end);
    assert.equal(first.length, 1);
    assert.equal(asked(reader.answer(first[0] as Asked, donors[A])).length, MAX_CATCH_UP_READS);
  });

  test('R16: sends a single read when that may be enough for the rest', () => {
    const donors = donorsOf(LONG);
    const near = new Reader();
    const [read] = near.fetch('a', at(24, 1)) as [Asked];
    assert.equal(asked(near.answer(read, donors[A])).length, 1);
  });

  test('R16: reads ahead by at most twice the maximum number of reads while the first stripe is missing', () => {
    const { reader, donors, read } = fetching();
    const [head, ...open] = asked(reader.answer(read, donors[A]));
    let reads = 1 + open.length;
    for (let next = open.pop(); next !== undefined; next = open.pop()) {
      const more = asked(reader.answer(next, donors[next.to as keyof typeof donors]));
      // A stripe whose term was guessed wrong is requested again, and is not counted twice.
      reads += more.filter(({ read: { prev } }) => prev.index !== next?.read.prev.index).length;
      open.push(...more);
      assert.ok(reads < 40, 'it reads on and on');
    }
    assert.equal(reader.core.tail.index, 12);
    assert.equal(reads, 2 * MAX_CATCH_UP_READS);
    reader.finish([head as Asked], donors);
    assert.deepEqual(reader.core.tail, end);
  });

  test("R18: repeats a read with the term from the donor's hint when it guessed a stripe's term wrong", () => {
    const { reader, donors, read } = fetching();
    const [, stripe] = asked(reader.answer(read, donors[A])) as [Asked, Asked];
    assert.deepEqual(stripe.read.prev, at(24, 5));
    const [again] = asked(reader.answer(stripe, donors[B])) as [Asked];
    assert.deepEqual([again.to, again.read.prev], [stripe.to, at(24, 1)]);
    assert.equal(donors[B].answer(again.read).outcome, 'entries');
  });

  test('P15 R6: does not join a stripe that comes from a different log', () => {
    const { reader, donors, read } = fetching();
    const stripes = asked(reader.answer(read, donors[A]));
    const wrong = stripes.find(({ read: { prev } }) => sameId(prev, at(24, 5))) as Asked;
    const other = new Donor('other', log([...Array(7).fill(1), ...Array(43).fill(5)], 3));
    assert.equal(other.answer(wrong.read).outcome, 'entries');
    const more = asked(reader.answer(wrong, other));
    reader.finish([...stripes.filter((it) => it !== wrong), ...more], donors);
    assert.deepEqual(reader.handedOut, LONG);
  });

  test('P15: scales the timeout by the number of parallel reads, then continues with the donor that answered', () => {
    const reader = new Reader();
    const donors = donorsOf(LONG);
    const [read] = reader.stand([A, end], [B, end]) as [Asked];
    const stripes = asked(reader.answer(read, donors[A]));
    assert.equal(reader.core.wakeAt, reader.now + MAX_CATCH_UP_READS * 150);
    reader.now += 300;
    const heard = stripes.filter(({ to }) => to === A);
    const open = heard.flatMap((it) => asked(reader.answer(it, donors[A])));
    const more = asked(reader.tick());
    const counts = reader.finish(
      [...open, ...more].filter(({ to }) => to === A),
      donors,
    );
    assert.deepEqual(reader.core.tail, end);
    assert.equal(counts.has(B), false);
  });

  test('P15: continues with the other donors when one link closes', () => {
    const { reader, donors, read } = fetching();
    const stripes = asked(reader.answer(read, donors[A]));
    const open = [...stripes.filter(({ to }) => to !== B), ...asked(reader.lose(B))];
    const counts = reader.finish(open, donors);
    assert.deepEqual(reader.core.tail, end);
    assert.equal(counts.has(B), false);
  });

  test('R16: pauses reading while the state machine is behind, and resumes when it has caught up', () => {
    const reader = new Reader({ maxUnappliedBytes: 900 });
    const donors = { ...donorsOf(LONG), [A]: new Donor('a', LONG, end) };
    const [read] = reader.fetch('a', end) as [Asked];
    assert.deepEqual(asked(reader.answer(read, donors[A])), []);
    assert.equal(reader.core.commit, 12);
    const effects = reader.core.step({ kind: 'applied', index: 12 }, reader.now);
    assert.equal(asked(effects).length, MAX_CATCH_UP_READS);
  });
});

const lies: Readonly<Record<string, (honest: readonly Batch[]) => readonly Batch[]>> = {
  'no batches': () => [],
  'more bytes than were asked for': (honest) => honest.map((it) => ({ ...it, bytes: new Uint8Array(600) })),
  'batches from the wrong index': (honest) => honest.slice(1),
  'a gap': (honest) => [honest[0] as Batch, ...honest.slice(2)],
  'decreasing terms': (honest) => honest.map((it, position) => (position === 3 ? { ...it, term: 1 } : it)),
  'entries beyond the requested tail': (honest) => [{ ...(honest[0] as Batch), count: 7 }],
};

describe('a donor that lies', () => {
  for (const [name, lie] of Object.entries(lies)) {
    test(`P15 N20: is ignored and replaced when it answers with ${name}`, () => {
      const reader = new Reader();
      const [read] = reader.stand([A, at(6, 2)], [B, at(6, 2)]) as [Asked];
      const honest = new Donor('a', TEN).answer(read.read);
      const [next] = asked(reader.receive(A, { ...honest, batches: lie(honest.batches) })) as [Asked];
      assert.deepEqual(reader.core.tail, ORIGIN);
      assert.equal(next.to, B);
    });
  }

  test('P15 N20: is replaced when its batch boundaries differ or its answers contradict each other', () => {
    const answers: readonly ((read: Read) => Partial<ReadReply>)[] = [
      () => ({ batches: [batch(2, 1, 'command', 2)] }),
      ({ prev }) => (sameId(prev, at(2, 1)) ? { batches: [batch(3, 2)] } : { outcome: 'conflict', hint: at(2, 1) }),
    ];
    for (const answer of answers) {
      const reader = new Reader();
      reader.append(1, ORIGIN, [batch(1, 1), batch(2, 1)], 0);
      let [read] = reader.stand([A, at(4, 2)], [B, at(4, 2)]) as [Asked];
      for (let answered = 0; read.to === A; answered++) {
        assert.ok(answered < 3, 'it is still asked');
        [read] = asked(reader.readReply(A, read.read, answer(read.read))) as [Asked];
      }
    }
  });

  test('P15 N20: cannot make a learner drop entries that it accepted from the leader', () => {
    const reader = new Reader();
    reader.append(2, ORIGIN, TEN.slice(0, 4), 1);
    const [read] = reader.fetch('a', at(8, 2)) as [Asked];
    const [next] = asked(reader.readReply(A, read.read, { outcome: 'conflict', hint: at(2, 1) })) as [Asked];
    assert.deepEqual([next.to, reader.core.tail], [B, at(4, 2)]);
    const [reply] = sent(reader.append(2, at(4, 2), TEN.slice(4, 5), 1), 'appendReply');
    assert.deepEqual(reply?.durable, at(5, 2));
  });

  test('P15: is abandoned when it keeps giving new hints for the term of a stripe', () => {
    const reader = new Reader();
    const [read] = reader.fetch('a', at(40, 3)) as [Asked];
    const stripes = asked(reader.answer(read, new Donor('a', log(Array(40).fill(3)))));
    let [lying] = stripes.filter(({ to, read: { prev } }) => to === B && prev.index > 4) as [Asked];
    for (let term = 2; lying !== undefined && term > -5; term--) {
      const conflict: Partial<ReadReply> = { outcome: 'conflict', hint: at(lying.read.prev.index, term) };
      const again = asked(reader.readReply(B, lying.read, conflict)).find(({ to }) => to === B);
      if (again === undefined) return;
      lying = again;
    }
    assert.fail('it is still asked');
  });
});
