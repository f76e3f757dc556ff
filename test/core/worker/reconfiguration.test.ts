/** Tests the cores of a leader, a worker and a scribe, one at a time, during membership changes (§7, R26–R28). */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { ScribeEvent, WorkerEffects } from '../../../src/core/effects.ts';
import type { MembershipChange } from '../../../src/core/membership.ts';
import type { Message } from '../../../src/core/messages.ts';
import { ScribeCore } from '../../../src/core/scribe/core.ts';
import type { Configuration } from '../../../src/core/types.ts';
import { appendOf, at, Bench, batch, configuration, sent } from './bench.ts';

const nonVoter = { scribeId: 'd', storageUuid: 'd', address: 'd:1' };
const replaceC: MembershipChange = { kind: 'replace', scribeId: 'c', member: nonVoter };
const abd = [...configuration.scribes.slice(0, 2), nonVoter];

/** Returns a leader with entry 1 committed, which has received `change` as request 7. */
const asked = (change: MembershipChange) => {
  const bench = Bench.leading();
  bench.core.step({ kind: 'change', request: 7, change }, bench.now);
  return { bench };
};
const inForce = (bench: Bench): Configuration => bench.core.configuration.configuration;

describe('a leader that changes the members', () => {
  test('P27 R26: replaces a disk by catch-up, joint and final configuration, each after the previous commit', () => {
    const { bench } = asked(replaceC);
    assert.deepEqual(inForce(bench), { ...configuration, target: { scribes: abd } });
    bench.linkScribe('d');
    bench.acknowledge('scribe:a', at(2, 1), null, 1);
    const { sends } = bench.acknowledge('scribe:b', at(2, 1), null, 1);
    const told = sends.filter(({ to }) => to === 'scribe:d').map(({ message }) => message.kind);
    assert.deepEqual(told, ['configurationNotice', 'append'], 'd is notified once leadership is confirmed');
    assert.equal(bench.core.commit, 2);
    bench.now += 50;
    bench.core.step({ kind: 'tick' }, bench.now);
    assert.deepEqual(inForce(bench), { ...configuration, target: { scribes: abd } }, 'd holds nothing yet');
    bench.acknowledge('scribe:d', at(2, 1));
    assert.deepEqual(inForce(bench), { scribes: abd, outgoing: configuration });
    bench.acknowledge('scribe:a', at(3, 1));
    bench.acknowledge('scribe:d', at(3, 1));
    assert.equal(bench.core.commit, 2, 'a majority of the new set alone decides nothing');
    bench.acknowledge('scribe:c', at(3, 1));
    assert.deepEqual([bench.core.commit, inForce(bench)], [3, { scribes: abd }]);
    bench.acknowledge('scribe:c', at(4, 1));
    bench.acknowledge('scribe:a', at(4, 1));
    assert.equal(bench.core.commit, 3, 'R27: the removed scribe no longer counts');
    const { changes, sends: last } = bench.acknowledge('scribe:d', at(4, 1));
    assert.deepEqual(changes, [{ request: 7, outcome: 'done', reason: '' }]);
    const notice = last.find(({ to }) => to === 'scribe:c')?.message;
    assert.ok(notice?.kind === 'configurationNotice' && notice.committed, 'R27: the removed scribe is notified');
  });

  test('P21 R26: notifies a non-voter only after a quorum confirms its leadership since the link came up', () => {
    const { bench } = asked(replaceC);
    const kinds = (effects: WorkerEffects) =>
      effects.sends.filter(({ to }) => to === 'scribe:d').map(({ message }) => message.kind);
    const heard = (name: string, round: number) => kinds(bench.acknowledge(`scribe:${name}`, at(2, 1), null, round));
    assert.ok(!kinds(bench.linkScribe('d')).includes('configurationNotice'));
    bench.core.step({ kind: 'linkDown', from: 'scribe:d' }, bench.now);
    assert.ok(!kinds(bench.linkScribe('d')).includes('configurationNotice'));
    assert.deepEqual([heard('a', 1), heard('b', 1)].flat(), ['append'], 'the round predates the newer link');
    assert.deepEqual([heard('a', 2), heard('b', 2)].flat(), ['configurationNotice', 'append']);
  });

  test("R26: sends a non-voter a scribe's new address after a quorum confirms its leadership", () => {
    const { bench } = asked(replaceC);
    const notices = (effects: WorkerEffects) => sent(effects, 'configurationNotice');
    const confirm = (index: number, round: number) =>
      ['a', 'b'].flatMap((name) => notices(bench.acknowledge(`scribe:${name}`, at(index, 1), null, round)));
    bench.linkScribe('d');
    assert.equal(confirm(2, 1).length, 1);
    const member = { scribeId: 'b', storageUuid: 'b', address: 'b:9' };
    const change: MembershipChange = { kind: 'replace', scribeId: 'b', member };
    assert.deepEqual(notices(bench.core.step({ kind: 'change', request: 8, change }, bench.now)), []);
    assert.deepEqual(confirm(3, 1), [], 'these answers belong to an earlier round');
    assert.deepEqual(
      confirm(3, 2).map((notice) => notice.configuration.configuration.scribes[1]),
      [member],
    );
    bench.acknowledge('scribe:d', at(3, 1));
    bench.now += 50;
    bench.core.step({ kind: 'tick' }, bench.now);
    assert.notEqual(inForce(bench).outgoing, undefined, 'the change goes on');
  });

  test("N18: commits a scribe's new address while another change still waits for its non-voter", () => {
    const { bench } = asked(replaceC);
    const moved = { scribeId: 'b', storageUuid: 'b', address: 'b:9' };
    const change: MembershipChange = { kind: 'replace', scribeId: 'b', member: moved };
    const early = bench.core.step({ kind: 'change', request: 8, change }, bench.now);
    assert.deepEqual(
      early.changes.map(({ outcome }) => outcome),
      ['refused'],
      'the previous configuration is not committed yet',
    );
    bench.acknowledge('scribe:a', at(2, 1));
    bench.acknowledge('scribe:b', at(2, 1));
    bench.core.step({ kind: 'change', request: 9, change }, bench.now);
    const { scribes, target } = inForce(bench);
    assert.deepEqual([scribes[1], target?.scribes], [moved, [configuration.scribes[0], moved, nonVoter]]);
    bench.acknowledge('scribe:a', at(3, 1));
    const { changes } = bench.acknowledge('scribe:b', at(3, 1));
    assert.deepEqual(changes, [{ request: 9, outcome: 'done', reason: '' }]);
  });

  test('P27: refuses a change until an entry of its own term is committed', () => {
    const bench = new Bench();
    bench.lead();
    const { changes } = bench.core.step({ kind: 'change', request: 1, change: replaceC }, bench.now);
    assert.deepEqual(
      changes.map(({ outcome }) => outcome),
      ['not-leader'],
    );
    assert.deepEqual(inForce(bench), configuration);
  });

  test('P27: refuses a second change, but lets a repeat of the current change wait', () => {
    const { bench } = asked(replaceC);
    const other: MembershipChange = { kind: 'remove', scribeId: 'a' };
    const step = (request: number, change: MembershipChange) =>
      bench.core.step({ kind: 'change', request, change }, bench.now).changes;
    assert.deepEqual(
      step(8, other).map(({ request, outcome }) => [request, outcome]),
      [[8, 'refused']],
    );
    assert.deepEqual(step(9, replaceC), []);
  });

  test('P27: completes a change that an earlier leader left in the joint configuration', () => {
    const bench = new Bench();
    const joint = { scribes: abd, outgoing: configuration };
    bench.append(
      1,
      at(0, 0),
      [batch(1, 1, 'configuration'), { ...batch(2, 1, 'configuration'), configuration: joint }],
      1,
    );
    bench.linkScribe('d');
    const round = bench.campaign();
    for (const name of ['a', 'b'] as const) bench.probeReply(`scribe:${name}`, round, at(2, 1));
    const grant = { kind: 'voteReply', requestTerm: 2, term: 2, reason: 'granted', tail: at(2, 1) } as const;
    for (const name of ['a', 'b'] as const) bench.receive(`scribe:${name}`, grant);
    assert.equal(bench.core.role, 'leader');
    for (const name of ['a', 'b'] as const) bench.acknowledge(`scribe:${name}`, at(3, 2));
    assert.deepEqual([bench.core.commit, inForce(bench)], [3, { scribes: abd }]);
  });
});

describe('a worker', () => {
  test('§7: returns to the previous configuration when the newest is truncated', () => {
    const bench = new Bench();
    const joint = { scribes: abd, outgoing: configuration };
    bench.append(
      5,
      at(0, 0),
      [batch(1, 1, 'configuration'), { ...batch(2, 5, 'configuration'), configuration: joint }],
      1,
    );
    assert.deepEqual(inForce(bench), joint);
    bench.linkWorker('u1');
    const { changed } = bench.append(6, at(1, 1), [batch(2, 6)], 1, 'u1');
    assert.deepEqual([inForce(bench), changed], [configuration, true]);
  });

  test('R28: adopts a newer configuration from a probe reply, and drops it when its own log contradicts it', () => {
    const bench = new Bench();
    bench.append(5, at(0, 0), [batch(1, 1, 'configuration')], 1);
    const round = bench.campaign();
    const newer = { id: at(2, 5), configuration: { scribes: abd } };
    const { sends } = bench.receive('scribe:a', { ...bench.probeAnswer(round, at(2, 5)), configuration: newer });
    assert.deepEqual(inForce(bench), newer.configuration);
    assert.ok(
      sends.some(({ message }) => message.kind === 'probe'),
      'and starts again',
    );
    bench.linkWorker('u1');
    bench.append(6, at(1, 1), [batch(2, 6)], 1, 'u1');
    assert.deepEqual(inForce(bench), configuration);
  });

  test('R28: does not adopt a configuration again once a newer log is known to lack it', () => {
    const bench = new Bench();
    const never = { id: at(2, 1), configuration: { scribes: [nonVoter], outgoing: configuration } };
    bench.receive('scribe:a', { ...bench.probeAnswer(bench.campaign(), at(2, 1)), configuration: never });
    assert.deepEqual(inForce(bench), never.configuration, 'the unreachable scribe d is a voter');
    const again = sent(bench.receive('scribe:b', bench.probeAnswer(bench.campaign(), at(2, 3))), 'probe')[0];
    assert.deepEqual(inForce(bench), configuration);
    const { round } = again!;
    const told = bench.receive('scribe:a', { ...bench.probeAnswer(round, at(2, 1)), configuration: never });
    assert.deepEqual(told.sends, [], 'the election does not restart');
    assert.ok(bench.probeReply('scribe:b', round, at(2, 3)) !== undefined, 'it catches up with the newer log');
  });

  test('R28: probes a scribe outside its configuration, because all its voters may have been replaced', () => {
    const bench = new Bench();
    bench.linkScribe('d');
    bench.now = bench.core.wakeAt;
    const probe = bench.core.step({ kind: 'tick' }, bench.now).sends.find(({ to }) => to === 'scribe:d')?.message;
    assert.ok(probe?.kind === 'probe');
    const newer = { id: at(9, 2), configuration: { scribes: [nonVoter] } };
    const { changed } = bench.receive('scribe:d', {
      ...bench.probeAnswer(probe.round, at(9, 2)),
      configuration: newer,
    });
    assert.deepEqual([inForce(bench), changed], [newer.configuration, true]);
  });

  test('R28: probes a non-voter, which may be the only scribe to know that it has become a voter', () => {
    const bench = new Bench();
    const waiting = { ...configuration, target: { scribes: abd } };
    const log = [batch(1, 1, 'configuration'), { ...batch(2, 1, 'configuration'), configuration: waiting }];
    bench.append(1, at(0, 0), log, 1);
    bench.linkScribe('d');
    const round = bench.campaign();
    // Scribes a and b are gone for good, and c was removed and is out of date. Only d knows the new voters.
    const after = { id: at(7, 3), configuration: { scribes: [nonVoter] } };
    const told = bench.receive('scribe:d', { ...bench.probeAnswer(round, at(7, 3)), configuration: after });
    assert.deepEqual(inForce(bench), after.configuration);
    assert.deepEqual(
      told.sends.filter(({ message }) => message.kind === 'probe').map(({ to }) => to),
      ['scribe:a', 'scribe:b', 'scribe:c', 'scribe:d'],
      'and starts again',
    );
  });

  test('R28: probes again before asking for votes when it learns of a newer configuration during catch-up', () => {
    const joint = { scribes: abd, outgoing: configuration };
    const jointEntry = { ...batch(2, 1, 'configuration'), configuration: joint };
    const catchingUp = () => {
      const bench = new Bench();
      const round = bench.campaign();
      bench.probeReply('scribe:a', round, at(2, 1));
      const read = bench.probeReply('scribe:b', round, at(1, 1));
      assert.ok(read !== undefined);
      return { bench, round, read };
    };
    const heard = catchingUp();
    const newer = {
      ...heard.bench.probeAnswer(heard.round, at(3, 1)),
      configuration: { id: at(3, 1), configuration: joint },
    };
    assert.ok(sent(heard.bench.receive('scribe:c', newer), 'probe').length > 0);
    const { bench, read } = catchingUp();
    const done = bench.readReply('scribe:a', read, { batches: [batch(1, 1, 'configuration'), jointEntry] });
    assert.deepEqual(inForce(bench), joint);
    assert.deepEqual([sent(done, 'vote').length, sent(done, 'probe').length > 0], [0, true]);
  });

  test("neither counts a non-voter's probe reply nor asks it for a vote", () => {
    const bench = new Bench();
    const waiting = { ...configuration, target: { scribes: abd } };
    const log = [batch(1, 1, 'configuration'), { ...batch(2, 1, 'configuration'), configuration: waiting }];
    bench.append(1, at(0, 0), log, 1);
    bench.linkScribe('d');
    const round = bench.campaign();
    const answer = { ...bench.probeAnswer(round, at(2, 1)), configuration: { id: at(2, 1), configuration: waiting } };
    assert.deepEqual(sent(bench.receive('scribe:d', answer), 'vote'), []);
    assert.deepEqual(sent(bench.receive('scribe:a', answer), 'vote'), [], 'the answer of d does not count');
    const { sends } = bench.receive('scribe:b', answer);
    const asked = sends.flatMap(({ to, message }) => (message.kind === 'vote' ? [to] : []));
    assert.deepEqual(asked, ['scribe:a', 'scribe:b', 'scribe:c']);
  });
});

describe('a scribe that its own log does not name', () => {
  const blank = () => {
    const start = {
      scribeId: 'd',
      storageUuid: 'd',
      hardState: { term: 0, votedFor: null },
      snapshot: null,
      logStart: at(0, 0),
      tail: at(0, 0),
      termRuns: [],
      commit: at(0, 0),
      configurations: [],
    };
    const core = new ScribeCore(start, { electionTimeoutMinMillis: 150, maxLeaseMillis: 0, presumedLeaseMillis: 0 }, 0);
    const step = (event: ScribeEvent) => core.step(event, 0);
    const identity = { workerId: 'w', incarnation: 'w1', address: 'w:1' };
    step({ kind: 'linkUp', from: 'worker:w1', peer: { role: 'worker', identity } });
    const receive = (message: Message) => step({ kind: 'message', from: 'worker:w1', message });
    return { core, receive };
  };
  const append = appendOf(1, at(0, 0), { incarnation: 'w1', echo: true });
  const notice = (told: Configuration, committed = true) =>
    ({
      kind: 'configurationNotice',
      term: 1,
      configuration: { id: at(2, 1), configuration: told },
      committed,
    }) as const;

  test('P21 R26: ignores appends and refuses to vote', () => {
    const { receive } = blank();
    const nothing = { persists: [], sends: [], reads: [], repairs: [] };
    assert.deepEqual(receive({ ...append, batches: [batch(1, 1)] }), nothing);
    const vote = { kind: 'vote', term: 1, incarnation: 'w1', tail: at(0, 0) } as const;
    assert.deepEqual(reasons(receive(vote)), ['storage']);
  });

  test('R26: accepts the log when a leader names it as a non-voter, but not when named as a voter', () => {
    const { core, receive } = blank();
    receive(notice({ scribes: abd }));
    assert.deepEqual(receive({ ...append, batches: [batch(1, 1)] }).persists, []);
    receive(notice({ ...configuration, target: { scribes: abd } }));
    assert.deepEqual(
      receive({ ...append, batches: [batch(1, 1)] }).persists.map(({ kind }) => kind),
      ['hardState', 'append'],
    );
    assert.equal(core.membershipState, 'joining');
  });

  test('R27: stops storing entries once it is notified of its committed removal', () => {
    const { core, receive } = blank();
    receive(notice({ ...configuration, target: { scribes: abd } }));
    receive({
      ...append,
      batches: [{ ...batch(1, 1, 'configuration'), configuration: { ...configuration, target: { scribes: abd } } }],
    });
    assert.equal(core.membershipState, 'joining');
    receive(notice(configuration, false));
    assert.equal(core.membershipState, 'joining', 'the removal is not committed');
    receive(notice(configuration));
    assert.equal(core.membershipState, 'not-member');
    const [reply] = receive({ kind: 'probe', round: 1 }).sends;
    assert.ok(reply?.message.kind === 'probeReply');
    assert.deepEqual(
      reply.message.configuration.configuration,
      configuration,
      'R28: the scribe passes the configuration on',
    );
    assert.deepEqual(receive({ ...append, prev: at(1, 1), batches: [batch(2, 1)] }).persists, []);
  });

  test('R27: ignores a notice of an older configuration', () => {
    const { core, receive } = blank();
    const nonVoters = { ...configuration, target: { scribes: abd } };
    receive({ ...notice(nonVoters, false), term: 3, configuration: { id: at(5, 3), configuration: nonVoters } });
    assert.equal(core.membershipState, 'joining');
    receive({ ...notice(configuration), term: 2 });
    receive({ ...notice(configuration), term: 3 });
    assert.equal(core.membershipState, 'joining', 'the notice of term 3 is newer than entry 2 of term 1');
  });

  test('R27: accepts a notice from an earlier term only if its configuration is committed', () => {
    const { core, receive } = blank();
    const nonVoters = { ...configuration, target: { scribes: abd } };
    receive({ ...notice(nonVoters, false), term: 3, configuration: { id: at(5, 3), configuration: nonVoters } });
    receive({ ...append, term: 7, batches: [] });
    const old = { ...notice(nonVoters), term: 4, configuration: { id: at(6, 4), configuration } };
    receive({ ...old, committed: false });
    assert.equal(core.membershipState, 'joining');
    receive(old);
    assert.equal(core.membershipState, 'not-member');
  });

  test('§7: votes once it holds the entry that made it a non-voter, even without the joint configuration', () => {
    const { core, receive } = blank();
    const target = { ...configuration, target: { scribes: abd } };
    receive(notice(target, false));
    receive({ ...append, batches: [{ ...batch(1, 1, 'configuration'), configuration: target }] });
    core.step({ kind: 'durable', write: 2, fsyncMicros: 0 }, 0);
    core.step({ kind: 'linkDown', from: 'worker:w1' }, 0);
    const identity = { workerId: 'v', incarnation: 'v1', address: 'v:1' };
    core.step({ kind: 'linkUp', from: 'worker:v1', peer: { role: 'worker', identity } }, 0);
    const vote = { kind: 'vote', term: 2, incarnation: 'v1', tail: at(2, 1) } as const;
    core.step({ kind: 'message', from: 'worker:v1', message: vote }, 0);
    assert.deepEqual(reasons(core.step({ kind: 'durable', write: 3, fsyncMicros: 0 }, 0)), ['granted']);
  });

  const reasons = ({ sends }: { sends: readonly { message: Message }[] }) =>
    sends.flatMap(({ message }) => (message.kind === 'voteReply' ? [message.reason] : []));
});

test('R31: a leader that halts and is then deposed answers a pending change of an address only once', () => {
  const { bench } = asked({
    kind: 'replace',
    scribeId: 'c',
    member: { scribeId: 'c', storageUuid: 'c', address: 'c:2' },
  });
  const halted = bench.receive('scribe:c', { kind: 'commitConflict', term: 1, incarnation: 'w1', committed: at(5, 1) });
  const deposed = bench.append(2, at(0, 0), [], 0);
  assert.notEqual(bench.core.role, 'leader');
  assert.deepEqual(
    [...halted.changes, ...deposed.changes].map(({ request, outcome }) => [request, outcome]),
    [[7, 'unknown']],
  );
});
