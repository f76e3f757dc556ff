/** Changes of the members as a table: what is appended for each wish in each state, and what comes next (§7). */

import assert from 'node:assert/strict';
import { describe, it, test } from 'node:test';
import fc from 'fast-check';
import { MAX_SCRIBES } from '../../src/core/limits.ts';
import { isStable, type MembershipChange, nextStep, planChange, type QuorumChoice } from '../../src/core/membership.ts';
import type { Configuration, Quorums, ScribeMember, Voters } from '../../src/core/types.ts';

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
/** The same disk, elsewhere. */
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
    test(`asked twice: ${what}`, () => assert.deepEqual(planChange(from, change), { kind: 'same' }));
}

function testRefused(rows: Rows<[RegExp]>): void {
  for (const [what, from, change, reason] of rows)
    test(`refused: ${what}`, () => {
      const plan = planChange(from, change);
      assert.ok(plan.kind === 'refused');
      assert.match(plan.reason, reason);
    });
}

describe('a change of the members', () => {
  const catchingUp: Configuration = { scribes: abc.scribes, target: { scribes: set('abcd') } };
  const joint: Configuration = { scribes: set('bc'), outgoing: abc };
  testAppended([
    ['a non-voter catches up first', abc, add('d'), catchingUp],
    ['to remove one is joint at once', abc, remove('a'), joint],
    [
      'one disk makes way for another',
      abc,
      replace('c', 'd'),
      { scribes: abc.scribes, target: { scribes: set('abd') } },
    ],
    [
      'R26: a wiped disk is another one under the same name',
      abc,
      replace('c', 'c', 'new'),
      { scribes: abc.scribes, target: { scribes: [...set('ab'), member('c', 'new')] } },
    ],
    ['to remove who still catches up calls it off', catchingUp, remove('d'), abc],
    ['N18: a disk at another address takes no joint phase', abc, move('c'), { scribes: [...set('ab'), at9('c')] }],
    [
      'N18: a non-voter that moves does so in the middle of its change',
      catchingUp,
      move('d'),
      { scribes: abc.scribes, target: { scribes: [...set('abc'), at9('d')] } },
    ],
    [
      'N18: a voter moves in both sets of a joint configuration',
      joint,
      move('b'),
      { scribes: [at9('b'), member('c')], outgoing: { scribes: [member('a'), at9('b'), member('c')] } },
    ],
  ]);

  testSame([
    ['add, done', abc, add('c')],
    ['add, under way', catchingUp, add('d')],
    ['remove, done', abc, remove('d')],
    ['remove, under way', joint, remove('a')],
    ['replace, done', { scribes: set('abd') }, replace('c', 'd')],
    ['move, done', { scribes: [at9('a')] }, move('a')],
    ['replace by name, done', { scribes: [member('a', 'new')] }, replace('a', 'a', 'new')],
  ]);

  const full: Configuration = { scribes: Array.from({ length: MAX_SCRIBES }, (_, at) => member(`s${at}`)) };
  testRefused([
    ['the last one', { scribes: set('a') }, remove('a'), /last scribe/],
    ['nobody of that name', abc, replace('x', 'd'), /no scribe is called x/],
    ['a name twice', abc, add('a', undefined, 'other'), /another scribe is called a/],
    [
      'N18: a member at another address as a non-voter',
      abc,
      { kind: 'add', member: at9('c') },
      /a member already: c at c:1/,
    ],
    ['a disk twice', abc, add('d', undefined, 'a'), /is a member already/],
    ['an address twice', abc, { kind: 'add', member: { ...member('d'), address: 'a:1' } }, /address of a$/],
    ['one too many', full, add('d'), /no more than/],
    ['P27 a second change while one catches up', catchingUp, remove('a'), /under way/],
    ['P27 a second change in a joint configuration', joint, add('d'), /under way/],
  ]);

  test('§7: a change steps on by itself, and not before the non-voters have caught up', () => {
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

// The archive is part of the configuration: one entry changes it, and no other change does.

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
  it('is set and turned off by one entry each, and by none if it is so already', () => {
    assert.deepEqual(stepsOf({ scribes }, { kind: 'archive', archive }), [{ scribes, archive }]);
    assert.deepEqual(stepsOf({ scribes, archive }, { kind: 'archive', archive: null }), [
      { scribes, hadArchive: true },
    ]);
    assert.deepEqual(planChange({ scribes, archive }, { kind: 'archive', archive }), { kind: 'same' });
    assert.deepEqual(planChange({ scribes }, { kind: 'archive', archive: null }), { kind: 'same' });
  });

  it('is not changed while the members are', () => {
    assert.equal(planChange({ scribes, outgoing: { scribes } }, { kind: 'archive', archive }).kind, 'refused');
  });

  it('outlasts each step of each other change', () => {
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

// Changes of the quorums, alone and with the members, as a table and as random histories (§7).

const numbers = (commit: number, vote: number): Quorums => ({ commit, vote });
const choose = (quorums: QuorumChoice): MembershipChange => ({ kind: 'quorums', quorums });

const five: Configuration = { scribes: set('abcde') };
const fast: Configuration = { ...five, quorums: numbers(2, 4) };

describe('a change of the quorums', () => {
  testAppended([
    ['alone is joint at once', five, choose(numbers(2, 4)), { ...fast, outgoing: five }],
    ['back to majorities', fast, choose('majority'), { ...five, outgoing: fast }],
    ['from numbers to others', fast, choose(numbers(1, 5)), { ...five, quorums: numbers(1, 5), outgoing: fast }],
    [
      'with a non-voter waits until that has caught up',
      fast,
      add('f', numbers(2, 5)),
      { ...fast, target: { scribes: set('abcdef'), quorums: numbers(2, 5) } },
    ],
    [
      'with one removed',
      fast,
      remove('e', numbers(2, 3)),
      { scribes: set('abcd'), quorums: numbers(2, 3), outgoing: fast },
    ],
    ['majorities with one removed', fast, remove('e', 'majority'), { scribes: set('abcd'), outgoing: fast }],
    [
      'numbers with one added where majorities were',
      five,
      add('f', numbers(3, 4)),
      { ...five, target: { scribes: set('abcdef'), quorums: numbers(3, 4) } },
    ],
    ['majorities stay majorities however many there are', five, remove('e'), { scribes: set('abcd'), outgoing: five }],
    [
      'a disk that makes way for another leaves the numbers',
      fast,
      { kind: 'replace', scribeId: 'e', member: member('f') },
      { ...fast, target: { scribes: set('abcdf'), quorums: numbers(2, 4) } },
    ],
    [
      'calling off a non-voter leaves the old numbers',
      { ...fast, target: { scribes: set('abcdef'), quorums: numbers(2, 5) } },
      remove('f'),
      fast,
    ],
  ]);

  testSame([
    ['done', fast, choose(numbers(2, 4))],
    ['majorities, done', five, choose('majority')],
    ['under way', { ...fast, outgoing: five }, choose(numbers(2, 4))],
    [
      'with a non-voter, under way',
      { ...fast, target: { scribes: set('abcdef'), quorums: numbers(2, 5) } },
      add('f', numbers(2, 5)),
    ],
    ['with one removed, done', fast, remove('x', numbers(2, 4))],
    ['with one added, done', fast, add('e', numbers(2, 4))],
  ]);

  testRefused([
    ['R11 a vote could miss a commit', five, choose(numbers(2, 3)), /vote quorum of at least 4$/],
    ['a leader could not commit', five, choose(numbers(5, 3)), /vote quorum of at least 5$/],
    ['more than there are', five, choose(numbers(3, 6)), /1 to 5 of them$/],
    ['none', five, choose(numbers(0, 5)), /1 to 5 of them$/],
    ['numbers for another number of scribes', fast, remove('e', numbers(2, 2)), /vote quorum of at least 3$/],
    [
      'one less, and no word of the numbers',
      fast,
      remove('e'),
      /2 and a vote quorum of 4 were chosen for 5 .* for 4, /,
    ],
    ['one more, and no word of the numbers', fast, add('f'), /2 and a vote quorum of 4 were chosen for 5 .* for 6, /],
    ['other numbers, and the non-voter is in already', fast, add('e', 'majority'), /is a member already/],
    ['other numbers, and who is to go is out already', fast, remove('x', 'majority'), /no scribe is called x/],
    [
      'calling off a non-voter with other numbers',
      { ...fast, target: { scribes: set('abcdef'), quorums: numbers(2, 5) } },
      remove('f', 'majority'),
      /without other quorums/,
    ],
    ['P27 during another change', { ...five, target: { scribes: set('abcdef') } }, choose(numbers(2, 4)), /under way/],
    ['P27 during another change of the same', { ...fast, outgoing: five }, choose(numbers(1, 5)), /under way/],
  ]);

  test('§7: it steps on by itself, each set with its own numbers', () => {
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

  test('§7 R11: whatever is asked for in whatever order, no two configurations beside each other could decide two things', () => {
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
          beside(now, next);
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

/** Naive: by names, whether those of one set who are left out of a smallest quorum could make another one. */
function canDecideTwice(set: Voters): boolean {
  const size = set.scribes.length;
  const { commit, vote } = set.quorums ?? { commit: Math.ceil((size + 1) / 2), vote: Math.ceil((size + 1) / 2) };
  const others = size - vote;
  return others >= commit || others >= vote;
}

/** Of two configurations that follow each other, both decide by some set that is the same in both, and by safe numbers. */
function beside(before: Configuration, after: Configuration): void {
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
