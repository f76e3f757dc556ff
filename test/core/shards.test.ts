/** Tests the list of named machines in the configuration of shard 0, and how a shard is found to lag behind it. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { type MembershipChange, nextStep, planChange, withoutArchive } from '../../src/core/membership.ts';
import { describeLag, laggingShards, type ShardReport, whyShardsKeep } from '../../src/core/shard-lag.ts';
import { isDeletedShard, machineFieldsOf, shardLabelled, shardsOf } from '../../src/core/shards.ts';
import type { Configuration, NamedMachine } from '../../src/core/types.ts';
import { CONFIGURATION } from '../../src/wire/configuration.ts';

const scribe = (name: string) => ({ scribeId: name, storageUuid: name.repeat(32), address: `${name}:1` });
const voters = (names: string) => ({ scribes: [...names].map(scribe) });
const create = (name: string, shards: number): MembershipChange => ({ kind: 'createMachine', name, shards });
const remove = (name: string): MembershipChange => ({ kind: 'deleteMachine', name });

function applying(configuration: Configuration, ...changes: readonly MembershipChange[]): Configuration {
  return changes.reduce((before, change) => {
    const plan = planChange(before, change);
    assert.equal(plan.kind, 'append', JSON.stringify(plan));
    return plan.configuration;
  }, configuration);
}

function outcomeOf(configuration: Configuration, change: MembershipChange): string {
  const plan = planChange(configuration, change);
  return plan.kind === 'refused' ? plan.reason : plan.kind;
}

const TWO = applying(voters('abc'), create('billing', 1), create('seats', 2));
const JOINING = applying(TWO, { kind: 'add', member: scribe('d') });

describe('the list of named machines', () => {
  test('gives each shard a number and a label', () => {
    assert.deepEqual(
      shardsOf(TWO).map(({ shard, label }) => `${shard} ${label}`),
      ['1 billing', '2 seats/0', '3 seats/1'],
    );
    const found = ['billing', 'billing/0', 'seats/1', 'seats', 'seats/2'].map(
      (text) => shardLabelled(TWO, text)?.shard,
    );
    assert.deepEqual(found, [1, 1, 3, undefined, undefined]);
  });

  test('takes a repeated creation as done, and refuses another number of shards', () => {
    for (const configuration of [TWO, JOINING]) assert.equal(outcomeOf(configuration, create('seats', 2)), 'same');
    assert.match(outcomeOf(TWO, create('seats', 3)), /created with shards: 2, and cannot have 3/);
  });

  test('refuses a malformed machine, and more than 64 shards in all', () => {
    assert.match(outcomeOf(TWO, create('a/b', 1)), /must begin with a letter/);
    assert.match(outcomeOf(TWO, create('mail', 0)), /1 to 64 shards/);
    assert.match(outcomeOf(TWO, { kind: 'machineQuota', name: 'seats', quotaBytes: 0 }), /above 0/);
    assert.equal(outcomeOf(TWO, create('mail', 61)), 'append');
    assert.match(outcomeOf(TWO, create('mail', 62)), /64 shards in all, and have 3/);
  });

  test('allows a deletion or a quota while the voters change, but no creation', () => {
    assert.match(outcomeOf(JOINING, create('mail', 1)), /under way/);
    const changed = applying(JOINING, remove('billing'), { kind: 'machineQuota', name: 'seats', quotaBytes: 5 });
    assert.deepEqual(changed, {
      ...JOINING,
      machines: [{ ...TWO.machines![1], quotaBytes: 5 }],
      deletedNames: ['billing'],
    });
  });

  test('never reuses a number, and takes a repeated deletion as done', () => {
    const deletion = remove('seats');
    const again = applying(TWO, deletion, create('mail', 1));
    assert.deepEqual(
      [1, 2, 3, 4, 5].map((shard) => isDeletedShard(again, shard)),
      [false, true, true, false, false],
    );
    assert.equal(outcomeOf(again, deletion), 'same');
  });

  test('refuses the name of a deleted machine with any number of shards, even when no machine is left', () => {
    const none = applying(TWO, remove('seats'), remove('billing'));
    for (const change of [create('seats', 2), create('seats', 1), create('billing', 1)])
      assert.match(outcomeOf(none, change), /was deleted, and its name cannot be used again.*choose another name/);
  });

  test('refuses a creation once deleted names have filled it, but forgets no name and allows a deletion', () => {
    const nameOf = (count: number): string => String(count).padStart(64, 'm');
    let full = TWO;
    for (let count = 0; count < 1000 && outcomeOf(full, create(nameOf(count), 1)) === 'append'; count++)
      full = applying(full, create(nameOf(count), 1), remove(nameOf(count)));
    assert.match(outcomeOf(full, create(nameOf(1000), 1)), /8\d\d names of deleted machines.*no room/);
    const stored = CONFIGURATION.decode(CONFIGURATION.encode(applying(full, remove('seats'))));
    assert.match(outcomeOf(stored, create(nameOf(0), 1)), /was deleted/);
  });

  test('survives every step of every other change', () => {
    const archive = { url: '/archive', tiering: true };
    const changes: readonly MembershipChange[] = [
      { kind: 'add', member: scribe('d') },
      { kind: 'remove', scribeId: 'a' },
      { kind: 'replace', scribeId: 'b', member: scribe('e') },
      { kind: 'replace', scribeId: 'c', member: { ...scribe('c'), address: 'c:2' } },
      { kind: 'quorums', quorums: { commit: 1, vote: 3 } },
      { kind: 'archive', archive },
      { kind: 'archive', archive, coldThrough: 7 },
      { kind: 'archive', archive, workers: [{ workerId: 'w', incarnation: '1'.repeat(32), host: 1 }] },
      { kind: 'archive', archive: { url: '/other' } },
      { kind: 'archive', archive: null },
    ];
    let configuration = applying(TWO, create('mail', 1), remove('mail'));
    const steps = [applying(configuration, { kind: 'add', member: scribe('d') }, { kind: 'remove', scribeId: 'd' })];
    for (const change of changes)
      for (let next: Configuration | null = applying(configuration, change); next; next = nextStep(next, () => true)) {
        configuration = next;
        steps.push(next, withoutArchive(next), CONFIGURATION.decode(CONFIGURATION.encode(next)));
      }
    for (const step of steps)
      assert.deepEqual(machineFieldsOf(step), { machines: TWO.machines, deletedNames: ['mail'], nextShard: 5 });
  });

  test('is refused on the wire if its numbers or names clash', () => {
    const [billing, seats] = TWO.machines as [NamedMachine, NamedMachine];
    const wrong: readonly Partial<Configuration>[] = [
      { nextShard: 3 },
      { deletedNames: [] },
      { nextShard: 2 ** 20 },
      { machines: [seats, billing] },
      { machines: [{ ...billing, firstShard: 0 }] },
      { machines: [{ ...billing, shards: 0 }] },
      { machines: [{ ...billing, shards: 2 }, seats] },
      { machines: [billing, { ...seats, name: 'billing' }] },
      { machines: [billing, { ...seats, shards: 64 }], nextShard: 100 },
    ];
    for (const fields of wrong)
      assert.throws(() => CONFIGURATION.decode(CONFIGURATION.encode({ ...TWO, ...fields })), { code: 'BAD_FRAME' });
  });
});

describe('R36: a shard lags', () => {
  const report = (
    shard: number,
    configurationIndex: number,
    names: string,
    leader: object | null = {},
  ): ShardReport => ({
    shard,
    configurationIndex,
    durableIndex: Math.max(1, configurationIndex),
    isChanging: configurationIndex === 0,
    leader,
    voters: [...names].map((name) => scribe(name).storageUuid),
  });
  const labelsOf = (goal: Configuration, ...reports: ShardReport[]) =>
    laggingShards(goal, TWO, reports).map(({ label }) => label);

  test('unless the newest report shows the voters of shard 0', () => {
    const reports = [report(1, 9, 'abd'), report(1, 1, 'abc'), report(2, 8, 'abcd'), report(3, 0, '')];
    assert.deepEqual(labelsOf(voters('abd'), ...reports), ['seats/0', 'seats/1']);
  });

  test('before its first leader only if its first voters are no longer those of shard 0', () => {
    const reports = [1, 2, 3].map((shard) => report(shard, 0, '', null));
    assert.deepEqual(labelsOf(voters('abc'), ...reports), []);
    assert.equal(labelsOf(voters('ab'), ...reports).length, 3);
    assert.equal(labelsOf({ ...voters('abc'), quorums: { commit: 1, vote: 3 } }, ...reports).length, 3);
  });

  test('if shard 0 is back at its first voters, and the shard may have left them in the meantime', () => {
    const joint = { ...report(1, 1, 'abc'), isChanging: true };
    const unsure = { ...report(2, 0, ''), durableIndex: 9 };
    assert.deepEqual(labelsOf(voters('abc'), report(1, 1, 'abc'), joint, unsure), ['billing', 'seats/0', 'seats/1']);
  });

  test('and then keeps the voters that it counts on, with a message that names the remedy', () => {
    const lagging = laggingShards(voters('abd'), TWO, [
      report(1, 1, 'abc', null),
      report(2, 1, 'abc'),
      report(3, 9, 'abd'),
    ]);
    assert.match(describeLag(lagging)!, /^the shards billing, seats\/0 have not.*no worker leads billing, so start/);
    assert.equal(whyShardsKeep(lagging, scribe('a').storageUuid), describeLag(lagging));
    assert.equal(whyShardsKeep(lagging, scribe('d').storageUuid), null);
  });
});
