/** Tests quorum arithmetic against naive counting, on every subset of small sets and on random subsets of all sizes. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { MAX_SCRIBES } from '../../src/core/limits.ts';
import {
  commitValue,
  failureTolerance,
  isCommitQuorum,
  isMember,
  isVoteQuorum,
  majority,
  membersOf,
  votersOf,
  whyNotQuorums,
} from '../../src/core/quorum.ts';
import type {
  Configuration,
  EntryId,
  Index,
  Quorums,
  ScribeId,
  ScribeMember,
  Term,
  Voters,
} from '../../src/core/types.ts';
import { fc } from '../harness/property.ts';

const member = (at: number): ScribeMember => ({ scribeId: `s${at}`, storageUuid: `u${at}`, address: 'h:1' });
const configurationOf = (size: number): Configuration => ({
  scribes: Array.from({ length: size }, (_, at) => member(at)),
});
const sizes = fc.integer({ min: 1, max: MAX_SCRIBES });
const subset = (size: number): fc.Arbitrary<ReadonlySet<string>> =>
  fc.subarray(configurationOf(size).scribes.map(({ storageUuid }) => storageUuid)).map((list) => new Set(list));

/** Subsets of the scribes 0, 1, … are bit masks from here on. */
const isIn = (mask: number, at: number): boolean => (mask & (1 << at)) !== 0;
const maskOf = ({ scribes }: Voters): number =>
  scribes.reduce((mask, { storageUuid }) => mask | (1 << Number(storageUuid.slice(1))), 0);
function bits(mask: number): number {
  let count = 0;
  for (let at = 0; at < 31; at++) if (isIn(mask, at)) count++;
  return count;
}
const holding = (mask: number) => (uuid: string) => isIn(mask, Number(uuid.slice(1)));

/** The naive model: `mask` is a quorum if it has enough scribes of each set of voters, counted separately. */
function naive(configuration: Configuration, which: keyof Quorums, mask: number): boolean {
  const { outgoing, ...now } = configuration;
  for (const set of outgoing === undefined ? [now] : [now, outgoing]) {
    const count = bits(mask & maskOf(set));
    const enough = set.quorums === undefined ? 2 * count > set.scribes.length : count >= set.quorums[which];
    if (!enough) return false;
  }
  return true;
}

/** Returns the subsets of `universe` scribes that the code takes for quorums. Checks each against the model. */
function quorumMasks(configuration: Configuration, which: keyof Quorums, universe: number): number[] {
  const decides = which === 'commit' ? isCommitQuorum : isVoteQuorum;
  const masks: number[] = [];
  for (let mask = 0; mask < 1 << universe; mask++) {
    const is = decides(configuration, holding(mask));
    assert.equal(is, naive(configuration, which, mask));
    if (is) masks.push(mask);
  }
  return masks;
}

/** Whether every mask in `left` shares a scribe with every mask in `right`. */
const meet = (left: readonly number[], right: readonly number[]): boolean =>
  left.every((one) => right.every((other) => (one & other) !== 0));

/** Returns the scribes in `mask` as voters: once with majorities, and once with each accepted pair of sizes. */
function votersIn(mask: number): Voters[] {
  const scribes = Array.from({ length: 31 }, (_, at) => at)
    .filter((at) => isIn(mask, at))
    .map(member);
  const all: Voters[] = [{ scribes }];
  for (let commit = 1; commit <= scribes.length; commit++) {
    for (let vote = 1; vote <= scribes.length; vote++) {
      if (whyNotQuorums({ commit, vote }, scribes.length) === null) all.push({ scribes, quorums: { commit, vote } });
    }
  }
  return all;
}

describe('quorum', () => {
  test('P30: the majorities of one to five scribes are 1, 2, 2, 3 and 3', () => {
    assert.deepEqual(
      [1, 2, 3, 4, 5].map((size) => majority(size)),
      [1, 2, 2, 3, 3],
    );
  });

  test('two majorities always share a scribe, so the complement of a majority is no quorum', () => {
    const pairs = sizes.chain((size) => fc.tuple(fc.constant(size), subset(size), subset(size)));
    fc.assert(
      fc.property(pairs, ([size, one, other]) => {
        const configuration = configurationOf(size);
        const quorum = (of: ReadonlySet<string>): boolean => isVoteQuorum(configuration, (uuid) => of.has(uuid));
        if (quorum(one) && quorum(other)) assert.ok([...one].some((uuid) => other.has(uuid)));
        const rest = isVoteQuorum(configuration, (uuid) => !one.has(uuid));
        assert.ok(!(rest && quorum(one)));
      }),
      { numRuns: 2000 },
    );
  });

  test('R1 R11: quorum sizes are accepted exactly when their quorums intersect, for up to seven scribes', () => {
    let accepted = 0;
    for (let size = 1; size <= 7; size++) {
      const { scribes } = configurationOf(size);
      for (let commit = -1; commit <= size + 1; commit++) {
        for (let vote = -1; vote <= size + 1; vote++) {
          const isOk = whyNotQuorums({ commit, vote }, size) === null;
          if (commit < 1 || vote < 1 || commit > size || vote > size) {
            assert.ok(!isOk, `${commit} and ${vote} of ${size}`);
            continue;
          }
          const configuration = { scribes, quorums: { commit, vote } };
          const commits = quorumMasks(configuration, 'commit', size);
          const votes = quorumMasks(configuration, 'vote', size);
          const nothingLost = meet(votes, commits);
          const oneLeader = meet(votes, votes);
          const leaderCommits = votes.every((mask) => commits.includes(mask));
          assert.equal(isOk, nothingLost && oneLeader && leaderCommits, `${commit} and ${vote} of ${size}`);
          // The only safe sizes that are refused are those with which a leader could be elected but not commit.
          if (!isOk && nothingLost && oneLeader) assert.ok(vote < commit);
          accepted += isOk ? 1 : 0;
        }
      }
    }
    assert.equal(accepted, 1 + 2 + 4 + 6 + 9 + 12 + 16);
  });

  test('§7: the quorums of a joint configuration intersect those before and after it, for up to four scribes', () => {
    const universe = 4;
    const stages = Array.from({ length: (1 << universe) - 1 }, (_, at) => votersIn(at + 1)).flat();
    const masks = (configuration: Configuration) => ({
      commits: quorumMasks(configuration, 'commit', universe),
      votes: quorumMasks(configuration, 'vote', universe),
    });
    const alone = stages.map(masks);
    for (const [from, outgoing] of stages.entries()) {
      for (const [to, target] of stages.entries()) {
        const joint = masks({ ...target, outgoing });
        for (const { commits, votes } of [alone[from], joint, alone[to]] as (typeof joint)[]) {
          assert.ok(meet(joint.votes, commits) && meet(votes, joint.commits) && meet(joint.votes, votes));
        }
      }
    }
    assert.ok(stages.length ** 2 > 1000);
  });

  test('R11: the commit value is the largest one that a commit quorum has reached', () => {
    const cases = sizes.chain((size) =>
      fc.tuple(fc.array(fc.nat(12), { minLength: size, maxLength: size }), fc.integer({ min: 1, max: size })),
    );
    fc.assert(
      fc.property(cases, fc.boolean(), ([values, commit], isMajority) => {
        const { scribes } = configurationOf(values.length);
        const quorums = { commit, vote: values.length };
        const configuration = isMajority ? { scribes } : { scribes, quorums };
        const reached = (uuid: string): number => values[Number(uuid.slice(1))] as number;
        const countAt = (value: number): number => values.filter((each) => each >= value).length;
        const enough = (count: number): boolean => (isMajority ? 2 * count > values.length : count >= commit);
        const expected = Math.max(...[0, ...values].filter((value) => enough(countAt(value))));
        assert.equal(commitValue(configuration, reached), expected);
      }),
      { numRuns: 3000 },
    );
  });

  test('P27: a joint configuration needs a quorum of both sets, and lists each voter once', () => {
    const set = fc
      .uniqueArray(fc.nat(6), { minLength: 1, maxLength: 7 })
      .chain((ids) => fc.constantFrom(...votersIn(ids.reduce((mask, at) => mask | (1 << at), 0))));
    const reaches = fc.array(fc.nat(4), { minLength: 7, maxLength: 7 });
    fc.assert(
      fc.property(set, set, reaches, (now, outgoing, values) => {
        const joint: Configuration = { ...now, outgoing };
        const value = (uuid: string): number => values[Number(uuid.slice(1))] as number;
        const atLeast = (min: number): number =>
          values.reduce((mask, each, at) => mask | (each >= min ? 1 << at : 0), 0);
        const agreed = [4, 3, 2, 1, 0].find((min) => naive(joint, 'commit', atLeast(min))) ?? 0;
        assert.equal(commitValue(joint, value), agreed);
        for (const min of [0, 1, 2, 3, 4, 5]) {
          const holds = (uuid: string): boolean => value(uuid) >= min;
          assert.equal(isCommitQuorum(joint, holds), naive(joint, 'commit', atLeast(min)));
          assert.equal(isVoteQuorum(joint, holds), naive(joint, 'vote', atLeast(min)));
        }
        const union = maskOf(now) | maskOf(outgoing);
        assert.equal(maskOf({ scribes: votersOf(joint) }), union);
        assert.equal(votersOf(joint).length, bits(union));
      }),
      { numRuns: 5000 },
    );
  });

  test('P27: a non-voter is a member but counts toward no quorum', () => {
    const [one, two] = configurationOf(2).scribes as [ScribeMember, ScribeMember];
    const waiting: Configuration = { scribes: [one], target: { scribes: [one, two] } };
    assert.ok(isMember(waiting, 'u1') && membersOf(waiting).length === 2 && votersOf(waiting).length === 1);
    for (const decides of [isCommitQuorum, isVoteQuorum]) {
      assert.ok(!decides(waiting, (uuid) => uuid === 'u1'));
      assert.ok(decides(waiting, (uuid) => uuid === 'u0'));
    }
  });

  test('R26: only the storage uuids of members count toward a quorum', () => {
    const configuration = configurationOf(3);
    assert.ok(!isVoteQuorum(configuration, (uuid) => uuid === 'u9' || uuid === 'u0'));
    assert.ok(isMember(configuration, 'u2') && !isMember(configuration, 's2'));
  });

  test('an empty configuration has no quorum and commits nothing', () => {
    assert.equal(
      commitValue({ scribes: [] }, () => 7),
      0,
    );
    assert.ok(!isCommitQuorum({ scribes: [] }, () => true) && !isVoteQuorum({ scribes: [] }, () => true));
  });

  test('the refusal of quorum sizes names the sizes that are allowed', () => {
    const refusals: readonly (readonly [Quorums, number, RegExp])[] = [
      [{ commit: 2, vote: 3 }, 5, /vote quorum of at least 4$/],
      [{ commit: 4, vote: 3 }, 5, /vote quorum of at least 4$/],
      [{ commit: 0, vote: 5 }, 5, /1 to 5 of them$/],
      [{ commit: 2, vote: 6 }, 5, /1 to 5 of them$/],
      [{ commit: 1.5, vote: 5 }, 5, /1 to 5 of them$/],
      [{ commit: Number.NaN, vote: 5 }, 5, /1 to 5 of them$/],
    ];
    for (const [quorums, size, reason] of refusals) assert.match(whyNotQuorums(quorums, size) ?? '', reason);
  });
});

// This test compiles only as long as the compiler rejects each marked line.

test("R26: the compiler rejects a scribe's name as a storage uuid, and a term as an index", () => {
  const name: ScribeId = 'a';
  const term: Term = 7;
  const index: Index = 3;
  const configuration = { scribes: [{ scribeId: name, storageUuid: 'disk', address: 'a:1' }] };
  // @ts-expect-error: members are known by the uuid of their disk
  assert.ok(!isMember(configuration, name));
  // @ts-expect-error: the two are the wrong way round
  const swapped: EntryId = { index: term, term: index };
  assert.deepEqual(swapped, { index: 7, term: 3 });
});

describe('the failure tolerance', () => {
  const setOf = (...numbers: number[]): Voters => ({ scribes: numbers.map(member) });
  const CASES: readonly (readonly [name: string, configuration: Configuration, down: number[], expected: number])[] = [
    ['of one voter is 0', setOf(0), [], 0],
    ['of four voters is 1', setOf(0, 1, 2, 3), [], 1],
    ['falls with each voter that is down', setOf(0, 1, 2, 3, 4), [4], 1],
    ['is negative without a quorum', setOf(0, 1, 2), [1, 2], -1],
    ['counts against a fixed vote quorum', { ...setOf(0, 1, 2, 3, 4), quorums: { commit: 2, vote: 4 } }, [], 1],
    ['ignores a scribe that is still joining', { ...setOf(0, 1, 2), target: setOf(1, 2, 3) }, [0], 0],
    ['of a joint configuration can depend on the old voters', { ...setOf(1, 2, 3), outgoing: setOf(0, 1, 2) }, [0], 0],
    ['of a joint configuration can depend on the new voters', { ...setOf(1, 2, 3), outgoing: setOf(0, 1, 2) }, [3], 0],
  ];
  for (const [name, configuration, down, expected] of CASES)
    test(name, () => {
      const isUp = (uuid: string): boolean => !down.some((at) => member(at).storageUuid === uuid);
      assert.equal(failureTolerance(configuration, isUp), expected);
    });
});
