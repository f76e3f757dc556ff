/**
 * Tests the planning of membership changes (§7). Tables give the configuration that each request appends in each state,
 * and a property test checks random sequences of requests.
 */

import assert from 'node:assert/strict';
import { describe, it, test } from 'node:test';
import { MAX_SCRIBES } from '../../src/core/limits.ts';
import { isStable, type MembershipChange, nextStep, planChange, type QuorumChoice } from '../../src/core/membership.ts';
import type { Configuration, Quorums, ScribeMember, Voters } from '../../src/core/types.ts';
import { fc } from '../harness/property.ts';

const member = (scribeId: string, storageUuid = scribeId): ScribeMember => ({
  scribeId,
  storageUuid,
  address: `${scribeId}:1`,
});
const set = (names: string): readonly ScribeMember[] => [...names].map((name) => member(name));
const abc: Configuration = { scribes: set('abc') };
const add = (name: string, quorums?: QuorumChoice, uuid = name): MembershipChange => ({
  kind: 'add',
  member: member(name, uuid),
  ...(quorums && { quorums }),
});
const remove = (scribeId: string, quorums?: QuorumChoice): MembershipChange => ({
  kind: 'remove',
  scribeId,
  ...(quorums && { quorums }),
});
const replace = (scribeId: string, name: string, uuid = name): MembershipChange => ({
  kind: 'replace',
  scribeId,
  member: member(name, uuid),
});

const at9 = (name: string): ScribeMember => ({ ...member(name), address: `${name}:9` });
/** Gives the scribe a new address, and keeps its disk. */
const move = (name: string): MembershipChange => ({ kind: 'replace', scribeId: name, member: at9(name) });

type Rows<Expected extends unknown[]> = readonly [
  what: string,
  from: Configuration,
  change: MembershipChange,
  ...Expected,
][];

function testAppended(rows: Rows<[Configuration]>): void {
  for (const [what, from, change, configuration] of rows)
    test(`P27: ${what}`, () => assert.deepEqual(planChange(from, change), { kind: 'append', configuration }));
}

function testSame(rows: Rows<[]>): void {
  for (const [what, from, change] of rows)
    test(`a repeated request changes nothing: ${what}`, () =>
      assert.deepEqual(planChange(from, change), { kind: 'same' }));
}

function testRefused(rows: Rows<[RegExp]>): void {
  for (const [what, from, change, reason] of rows)
    test(`a request is refused when ${what}`, () => {
      const plan = planChange(from, change);
      assert.ok(plan.kind === 'refused');
      assert.match(plan.reason, reason);
    });
}

describe('a membership change', () => {
  const catchingUp: Configuration = { scribes: abc.scribes, target: { scribes: set('abcd') } };
  const joint: Configuration = { scribes: set('bc'), outgoing: abc };
  testAppended([
    ['an added scribe first catches up as a non-voter', abc, add('d'), catchingUp],
    ['a removal enters the joint configuration at once', abc, remove('a'), joint],
    [
      'a replacement first catches up as a non-voter',
      abc,
      replace('c', 'd'),
      { scribes: abc.scribes, target: { scribes: set('abd') } },
    ],
    [
      'R26: a wiped disk joins as a new member under the same name',
      abc,
      replace('c', 'c', 'new'),
      { scribes: abc.scribes, target: { scribes: [...set('ab'), member('c', 'new')] } },
    ],
    ['removing a non-voter cancels its addition', catchingUp, remove('d'), abc],
    ['N18: a change of address needs no joint configuration', abc, move('c'), { scribes: [...set('ab'), at9('c')] }],
    [
      'N18: a non-voter can change its address while it catches up',
      catchingUp,
      move('d'),
      { scribes: abc.scribes, target: { scribes: [...set('abc'), at9('d')] } },
    ],
    [
      "N18: a voter's new address appears in both sets of a joint configuration",
      joint,
      move('b'),
      { scribes: [at9('b'), member('c')], outgoing: { scribes: [member('a'), at9('b'), member('c')] } },
    ],
  ]);

  testSame([
    ['adding a scribe that is already a voter', abc, add('c')],
    ['adding a scribe that is catching up', catchingUp, add('d')],
    ['removing a scribe that is already gone', abc, remove('d')],
    ['removing a scribe whose removal is under way', joint, remove('a')],
    ['replacing a scribe that is already replaced', { scribes: set('abd') }, replace('c', 'd')],
    ['moving a scribe to the address that it has', { scribes: [at9('a')] }, move('a')],
    [
      'replacing a disk that is already replaced under the same name',
      { scribes: [member('a', 'new')] },
      replace('a', 'a', 'new'),
    ],
  ]);

  const full: Configuration = { scribes: Array.from({ length: MAX_SCRIBES }, (_, at) => member(`s${at}`)) };
  testRefused([
    ['it removes the last scribe', { scribes: set('a') }, remove('a'), /last scribe/],
    ['it replaces an unknown scribe', abc, replace('x', 'd'), /no scribe is called x/],
    ['it adds a name that is in use', abc, add('a', undefined, 'other'), /another scribe is called a/],
    [
      'it adds a member again at another address (N18)',
      abc,
      { kind: 'add', member: at9('c') },
      /a member already: c at c:1/,
    ],
    ['it adds the disk of a member under another name', abc, add('d', undefined, 'a'), /is a member already/],
    [
      'it adds an address that is in use',
      abc,
      { kind: 'add', member: { ...member('d'), address: 'a:1' } },
      /address of a$/,
    ],
    ['it exceeds the maximum number of scribes', full, add('d'), /no more than/],
    ['a non-voter of another change is catching up (P27)', catchingUp, remove('a'), /under way/],
    ['another change is in its joint configuration (P27)', joint, add('d'), /under way/],
  ]);

  test('§7: a change advances by itself, but only after the non-voters have caught up', () => {
    assert.equal(
      nextStep(abc, () => true),
      null,
    );
    assert.equal(
      nextStep(catchingUp, (uuid) => uuid !== 'd'),
      null,
    );
    const wide = { scribes: set('abcd'), outgoing: abc };
    assert.deepEqual(
      nextStep(catchingUp, () => true),
      wide,
    );
    assert.deepEqual(
      nextStep(wide, () => false),
      { scribes: wide.scribes },
    );
  });
});

// The archive is part of the configuration. One entry changes the archive, and every other change preserves it.

const scribes = set('abc');
const archive = { url: '/archive', retentionDays: 7 };

function stepsOf(from: Configuration, change: MembershipChange): Configuration[] {
  const plan = planChange(from, change);
  const steps = [];
  for (let next = plan.kind === 'append' ? plan.configuration : null; next !== null; next = nextStep(next, () => true))
    steps.push(next);
  return steps;
}

describe('the archive in the configuration', () => {
  it('is set or turned off by a single entry', () => {
    assert.deepEqual(stepsOf({ scribes }, { kind: 'archive', archive }), [{ scribes, archive }]);
    assert.deepEqual(stepsOf({ scribes, archive }, { kind: 'archive', archive: null }), [
      { scribes, hadArchive: true },
    ]);
  });

  it('needs no entry when it already has the requested value', () => {
    assert.deepEqual(planChange({ scribes, archive }, { kind: 'archive', archive }), { kind: 'same' });
    assert.deepEqual(planChange({ scribes }, { kind: 'archive', archive: null }), { kind: 'same' });
  });

  it('cannot be changed during a membership change', () => {
    assert.equal(planChange({ scribes, outgoing: { scribes } }, { kind: 'archive', archive }).kind, 'refused');
  });

  it('is preserved by every step of every other change', () => {
    const joining = { scribes, target: { scribes: [...scribes, member('d')] } };
    const changes: readonly (readonly [Configuration, MembershipChange])[] = [
      [{ scribes }, { kind: 'add', member: member('d') }],
      [{ scribes }, { kind: 'remove', scribeId: 'a' }],
      [{ scribes }, { kind: 'replace', scribeId: 'a', member: member('d') }],
      [{ scribes }, { kind: 'replace', scribeId: 'a', member: { ...member('a'), address: 'a:2' } }],
      [{ scribes }, { kind: 'quorums', quorums: { commit: 1, vote: 3 } }],
      [joining, { kind: 'remove', scribeId: 'd' }],
    ];
    for (const kept of [{ archive }, { hadArchive: true }, { wasRestored: true }] as const)
      for (const [from, change] of changes) {
        const steps = stepsOf(from, change);
        assert.notEqual(steps.length, 0);
        assert.deepEqual(
          stepsOf({ ...from, ...kept }, change),
          steps.map((step) => ({ ...step, ...kept })),
        );
      }
  });
});

// Changes of the quorums, alone or together with the members, as tables and as random histories (§7).

const numbers = (commit: number, vote: number): Quorums => ({ commit, vote });
const choose = (quorums: QuorumChoice): MembershipChange => ({ kind: 'quorums', quorums });

const five: Configuration = { scribes: set('abcde') };
const fast: Configuration = { ...five, quorums: numbers(2, 4) };

describe('a change of the quorums', () => {
  testAppended([
    [
      'a change of the quorums alone enters the joint configuration at once',
      five,
      choose(numbers(2, 4)),
      { ...fast, outgoing: five },
    ],
    [
      'a return to majorities goes through a joint configuration',
      fast,
      choose('majority'),
      { ...five, outgoing: fast },
    ],
    [
      'a change between explicit sizes goes through a joint configuration',
      fast,
      choose(numbers(1, 5)),
      { ...five, quorums: numbers(1, 5), outgoing: fast },
    ],
    [
      'quorums that come with an added scribe wait until it has caught up',
      fast,
      add('f', numbers(2, 5)),
      { ...fast, target: { scribes: set('abcdef'), quorums: numbers(2, 5) } },
    ],
    [
      'a removal can set new quorum sizes',
      fast,
      remove('e', numbers(2, 3)),
      { scribes: set('abcd'), quorums: numbers(2, 3), outgoing: fast },
    ],
    ['a removal can return to majorities', fast, remove('e', 'majority'), { scribes: set('abcd'), outgoing: fast }],
    [
      'an addition can replace majorities with explicit sizes',
      five,
      add('f', numbers(3, 4)),
      { ...five, target: { scribes: set('abcdef'), quorums: numbers(3, 4) } },
    ],
    [
      'majorities stay majorities when the number of scribes changes',
      five,
      remove('e'),
      { scribes: set('abcd'), outgoing: five },
    ],
    [
      'a replacement keeps the quorum sizes',
      fast,
      { kind: 'replace', scribeId: 'e', member: member('f') },
      { ...fast, target: { scribes: set('abcdf'), quorums: numbers(2, 4) } },
    ],
    [
      'cancelling an addition keeps the old quorum sizes',
      { ...fast, target: { scribes: set('abcdef'), quorums: numbers(2, 5) } },
      remove('f'),
      fast,
    ],
  ]);

  testSame([
    ['choosing the sizes that are in force', fast, choose(numbers(2, 4))],
    ['choosing majorities when they are in force', five, choose('majority')],
    ['choosing the sizes of a change that is under way', { ...fast, outgoing: five }, choose(numbers(2, 4))],
    [
      'adding a scribe with sizes while it catches up',
      { ...fast, target: { scribes: set('abcdef'), quorums: numbers(2, 5) } },
      add('f', numbers(2, 5)),
    ],
    ['removing an absent scribe with the sizes that are in force', fast, remove('x', numbers(2, 4))],
    ['adding a voter again with the sizes that are in force', fast, add('e', numbers(2, 4))],
  ]);

  testRefused([
    ['a vote quorum could miss a commit quorum (R11)', five, choose(numbers(2, 3)), /vote quorum of at least 4$/],
    ['the voters of a leader would be too few to commit', five, choose(numbers(5, 3)), /vote quorum of at least 5$/],
    ['a quorum is larger than the number of scribes', five, choose(numbers(3, 6)), /1 to 5 of them$/],
    ['a quorum is zero', five, choose(numbers(0, 5)), /1 to 5 of them$/],
    [
      'the sizes are unsafe for the new number of scribes',
      fast,
      remove('e', numbers(2, 2)),
      /vote quorum of at least 3$/,
    ],
    [
      'it removes a scribe without restating explicit sizes',
      fast,
      remove('e'),
      /2 and a vote quorum of 4 were chosen for 5 .* for 4 scribes /,
    ],
    [
      'it adds a scribe without restating explicit sizes',
      fast,
      add('f'),
      /2 and a vote quorum of 4 were chosen for 5 .* for 6 scribes /,
    ],
    ['it adds a voter again with other quorums', fast, add('e', 'majority'), /is a member already/],
    ['it removes an absent scribe with other quorums', fast, remove('x', 'majority'), /no scribe is called x/],
    [
      'it cancels an addition with other quorums',
      { ...fast, target: { scribes: set('abcdef'), quorums: numbers(2, 5) } },
      remove('f', 'majority'),
      /quorums cannot be changed while removing/,
    ],
    [
      'a membership change is under way (P27)',
      { ...five, target: { scribes: set('abcdef') } },
      choose(numbers(2, 4)),
      /under way/,
    ],
    [
      'another change of the quorums is under way (P27)',
      { ...fast, outgoing: five },
      choose(numbers(1, 5)),
      /under way/,
    ],
  ]);

  test('§7: a change advances by itself, and each set keeps its own quorum sizes', () => {
    const waiting: Configuration = { ...fast, target: { scribes: set('abcdef'), quorums: numbers(2, 5) } };
    const joint = { scribes: set('abcdef'), quorums: numbers(2, 5), outgoing: fast };
    assert.equal(
      nextStep(waiting, () => false),
      null,
    );
    assert.deepEqual(
      nextStep(waiting, () => true),
      joint,
    );
    assert.deepEqual(
      nextStep(joint, () => false),
      { scribes: set('abcdef'), quorums: numbers(2, 5) },
    );
  });

  test('§7 R11: consecutive configurations cannot decide differently, for any sequence of requests', () => {
    const name = fc.constantFrom('a', 'b', 'c', 'd', 'e');
    const choice = fc.oneof(
      fc.constant('majority' as const),
      fc.constantFrom(numbers(1, 3), numbers(2, 2), numbers(2, 3), numbers(1, 4), numbers(2, 4), numbers(2, 5)),
      fc.record({ commit: fc.nat(6), vote: fc.nat(6) }, { noNullPrototype: true }),
    );
    const said = fc.option(choice, { nil: undefined });
    const change: fc.Arbitrary<MembershipChange> = fc.oneof(
      fc.tuple(name, said).map(([who, quorums]) => add(who, quorums)),
      fc.tuple(name, said).map(([who, quorums]) => remove(who, quorums)),
      fc
        .tuple(name, name)
        .map(([scribeId, who]): MembershipChange => ({ kind: 'replace', scribeId, member: member(who) })),
      choice.map((quorums) => choose(quorums)),
    );
    let numbered = 0;
    fc.assert(
      fc.property(fc.array(fc.tuple(change, fc.boolean()), { maxLength: 25 }), (wishes) => {
        let now: Configuration = { scribes: set('abc') };
        const append = (next: Configuration): void => {
          assertSafeTransition(now, next);
          if (next.quorums !== undefined) numbered++;
          now = next;
        };
        for (const [wish, caughtUp] of wishes) {
          const plan = planChange(now, wish);
          if (plan.kind === 'append') append(plan.configuration);
          const next = nextStep(now, () => caughtUp);
          if (next !== null) append(next);
          if (plan.kind === 'same' && isStable(now)) assert.deepEqual(planChange(now, wish), plan);
        }
      }),
      { numRuns: 3000 },
    );
    assert.ok(numbered > 1000);
  });
});

/** Whether the scribes outside a smallest vote quorum could form a commit quorum or another vote quorum. */
function canDecideTwice(set: Voters): boolean {
  const size = set.scribes.length;
  const { commit, vote } = set.quorums ?? { commit: Math.ceil((size + 1) / 2), vote: Math.ceil((size + 1) / 2) };
  const others = size - vote;
  return others >= commit || others >= vote;
}

/** Asserts that two consecutive configurations share a set of voters, and that all quorum sizes are safe. */
function assertSafeTransition(before: Configuration, after: Configuration): void {
  const sets = ({ scribes, quorums, outgoing }: Configuration): Voters[] => [
    quorums === undefined ? { scribes } : { scribes, quorums },
    ...(outgoing === undefined ? [] : [outgoing]),
  ];
  const text = (one: Voters): string => JSON.stringify(one);
  const shared = sets(before).filter((one) => sets(after).some((other) => text(one) === text(other)));
  assert.ok(shared.length > 0, `${JSON.stringify(before)} then ${JSON.stringify(after)}`);
  for (const one of [...sets(after), ...(after.target === undefined ? [] : [after.target])])
    assert.ok(!canDecideTwice(one), text(one));
}

test("the archive's workers outlive a change of the voters, and are forgotten when tiering is turned off", () => {
  const memberOf = (id: string) => ({ scribeId: id, storageUuid: id.repeat(32), address: `${id}:1` });
  const archive = { url: '/archive', tiering: true };
  const archiveWorkers = [{ workerId: 'w1', incarnation: '1'.repeat(32), host: 1 }];
  const workersAfter = (change: MembershipChange) => {
    const plan = planChange({ scribes: [memberOf('a')], archive, archiveWorkers }, change);
    assert.equal(plan.kind, 'append');
    return plan.configuration.archiveWorkers;
  };
  assert.deepEqual(workersAfter({ kind: 'add', member: memberOf('b') }), archiveWorkers);
  assert.deepEqual(workersAfter({ kind: 'archive', archive: { ...archive, retentionDays: 1 } }), archiveWorkers);
  assert.equal(workersAfter({ kind: 'archive', archive: { url: '/archive' } }), undefined);
});
