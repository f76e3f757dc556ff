/**
 * Tests how a shard follows the voters of shard 0. A scribe is a letter, which is also its name and its address. A
 * capital letter is a new disk with the name and the address of the small letter.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { nextStep, planChange } from '../../../src/core/membership.ts';
import type { Configuration, Quorums, ScribeMember, Voters } from '../../../src/core/types.ts';
import { ShardFollower } from '../../../src/core/worker/shard-follower.ts';

const scribe = (disk: string) => ({ scribeId: disk.toLowerCase(), storageUuid: disk, address: disk.toLowerCase() });
const voters = (disks: string, quorums?: Quorums): Voters => ({
  scribes: [...disks].map(scribe),
  ...(quorums && { quorums }),
});
const disksOf = ({ scribes }: Voters): string => scribes.map(({ storageUuid }) => storageUuid).join('');

/** A shard whose leader observes once a second. A joining scribe catches up within a second, unless it is stalled. */
class Shard {
  configuration: Configuration;
  follower = new ShardFollower();
  /** What the leader waited for at its last observation. */
  why = '';
  #second = 0;

  constructor(configuration: Configuration) {
    this.configuration = configuration;
  }

  /** Runs for two minutes, and returns the steps that were taken. `running` are the scribes that answer. */
  follow(index: number, goal: Voters, running: readonly ScribeMember[] = goal.scribes, stalled = ''): string {
    const steps: string[] = [];
    const linked = new Set(running.map(({ storageUuid }) => storageUuid));
    const scribes = running.map((member) => ({ ...member, progress: 0, canStore: true }));
    this.follower.hear({ index, voters: goal });
    for (const end = this.#second + 120; this.#second < end; this.#second++) {
      const { configuration } = this;
      const decision = this.follower.observe(
        { configuration, isCommitted: true, linked, scribes },
        this.#second * 1000,
      );
      this.why = decision.kind === 'wait' ? decision.why : '';
      if ('change' in decision) {
        const { kind, change } = decision;
        const plan = planChange(configuration, change);
        assert.equal(plan.kind, 'append');
        this.configuration = plan.configuration;
        const leaving = 'scribeId' in change ? [change.scribeId] : [];
        steps.push([kind, ...leaving, ...('member' in change ? [change.member.storageUuid] : [])].join(' '));
      } else
        this.configuration =
          nextStep(configuration, (uuid) => linked.has(uuid) && !stalled.includes(uuid)) ?? configuration;
    }
    return steps.join(', ');
  }
}

describe('R35: a shard', () => {
  const TWO_OF_FOUR = { commit: 2, vote: 3 };
  const cases: readonly (readonly [title: string, from: Voters, goal: Voters, running: string, steps: string])[] = [
    ['that has the voters does nothing', voters('abc'), voters('abc'), 'ab', ''],
    ['replaces a lost disk', voters('abc'), voters('abC'), 'abC', 'replace c C'],
    ['replaces a silent voter first', voters('abc'), voters('ade'), 'abde', 'replace c d, replace b e'],
    ['grows', voters('a'), voters('abc'), 'abc', 'add b, add c'],
    ['shrinks, the silent voter first', voters('abcde'), voters('abc'), 'abcd', 'remove e, remove d'],
    ['takes over quorum sizes', voters('abcd'), voters('abcd', TWO_OF_FOUR), 'abcd', 'quorums'],
    ['goes back to majorities', voters('abcd', TWO_OF_FOUR), voters('abcd'), 'abcd', 'quorums'],
    [
      'grows into quorum sizes',
      voters('ab', { commit: 1, vote: 2 }),
      voters('abcd', TWO_OF_FOUR),
      'abcd',
      'add c, add d',
    ],
  ];
  for (const [title, from, goal, running, steps] of cases)
    test(title, () => {
      const shard = new Shard(from);
      assert.equal(shard.follow(5, goal, voters(running).scribes), steps);
      assert.equal([...disksOf(shard.configuration)].sort().join(''), [...disksOf(goal)].sort().join(''));
      assert.deepEqual([shard.configuration.quorums, shard.why], [goal.quorums, '']);
    });

  test('keeps a surplus voter that answers while its successor does not, and says so', () => {
    const shard = new Shard(voters('abc'));
    assert.equal(shard.follow(5, voters('abd'), voters('abc').scribes), '');
    assert.match(shard.why, /^scribe d at d is a voter of the cluster, but .* does not answer/);
  });

  test('gives up a joining scribe that has been replaced in its turn', () => {
    const shard = new Shard(voters('abc'));
    assert.equal(shard.follow(5, voters('abd'), undefined, 'd'), 'replace c d');
    assert.match(shard.why, /has stopped copying/);
    assert.equal(shard.follow(9, voters('abe')), 'undo d, replace c e');
  });

  test('does not let a joining scribe that never finishes hold up another one', () => {
    const shard = new Shard(voters('abc'));
    const steps = shard.follow(5, voters('ade'), voters('abde').scribes, 'd');
    assert.equal(steps, 'replace c d, undo d, replace c e, replace b d');
    assert.equal(disksOf(shard.configuration), 'abe');
  });

  test('admits a scribe with the name of one surplus voter and the address of another', () => {
    const goal = { scribes: [...voters('abe').scribes, { ...scribe('C'), address: 'd' }] };
    assert.equal(new Shard(voters('abcde')).follow(5, goal), 'remove d, replace c C');
  });

  test('takes a new address only if the scribe answers there', () => {
    const goal = { scribes: [...voters('ab').scribes, { ...scribe('c'), address: 'x' }] };
    const shard = new Shard(voters('abc'));
    assert.equal(shard.follow(5, goal, voters('abc').scribes), '');
    assert.equal(shard.follow(5, goal), 'replace c c');
    assert.deepEqual(shard.configuration.scribes, goal.scribes);
  });

  test('never goes back to older voters, not even under a new leader that hears only of those', () => {
    const shard = new Shard(voters('abc'));
    const { scribes: all } = voters('abcd');
    assert.equal(shard.follow(9, voters('abd'), all), 'replace c d');
    assert.equal(shard.follow(5, voters('abc'), all), '');
    shard.follower = new ShardFollower();
    assert.equal(shard.follow(5, voters('abc'), all), '');
  });
});

test("a shard takes over shard 0's archive, turns tiering off before it leaves a store, and ignores older settings", () => {
  const voters = { scribes: [{ scribeId: 'a', storageUuid: 'a'.repeat(32), address: 'a:1' }] };
  const follower = new ShardFollower();
  follower.hear({ index: 9, voters, archive: { url: '/new' } });
  const changeOf = (fields: object) => follower.archiveChange({ ...voters, ...fields });
  const to = (url: string) => ({ kind: 'archive', archive: { url }, followedIndex: 9 });
  assert.deepEqual(changeOf({}), to('/new'));
  assert.deepEqual(changeOf({ archive: { url: '/old', tiering: true } }), to('/old'));
  assert.equal(changeOf({ archive: { url: '/new' } }), null);
  assert.equal(changeOf({ archive: { url: '/newer' }, followedIndex: 10 }), null);
});
