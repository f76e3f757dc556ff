/** Tests whether the shards of named machines can do without a disk that shard 0 has removed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ShardSummary } from '../../../src/net/status/status.ts';
import { shardThatNeeds } from '../../../src/ops/bootstrap/spare-disk.ts';

const DISK = { storageUuid: 'old', shards: [{ shard: 1, index: 10 }] };
const MACHINE = { name: 'm', firstShard: 1, shards: 1, firstVoters: { scribes: [] } };
const SETTLED: ShardSummary = {
  shard: 1,
  term: 2,
  leader: null,
  commitIndex: 12,
  durableIndex: 12,
  state: 'ok',
  configurationIndex: 12,
  voters: ['a', 'b', 'new'],
  isChanging: false,
  usedBytes: 0,
  noSpace: false,
};

const scribe = (storageUuid: string, copy: Partial<ShardSummary> = {}) => ({
  storageUuid,
  commitIndex: 5,
  configuration: { index: 5, scribes: [], machines: [MACHINE], nextShard: 2 },
  shards: [{ ...SETTLED, ...copy }],
});
const STALE = { voters: ['a', 'b', 'old'] };
const deleted = (commitIndex: number) => ({
  storageUuid: 'a',
  commitIndex,
  configuration: { index: 6, scribes: [], nextShard: 2 },
});

const CASES = {
  'a quorum of the new voters has its entries': [null, scribe('a'), scribe('new')],
  'the shard was deleted': [null, deleted(6)],
  'the deletion is not committed': [1, deleted(5)],
  'nobody answers': [1],
  'the shard still counts it': [1, scribe('a', STALE), scribe('b', STALE)],
  'the voters are changing': [1, scribe('a', { isChanging: true }), scribe('b', { isChanging: true })],
  'only one voter answers': [1, scribe('a'), scribe('stranger')],
  'a voter is behind': [1, scribe('a'), scribe('b', { commitIndex: 9 })],
  'a voter cannot open the log': [1, scribe('a'), scribe('b', { state: 'failed' })],
} as const;

for (const [name, [needy, ...scribes]] of Object.entries(CASES))
  test(`a removed disk is ${needy === null ? 'spare' : 'needed'} if ${name}`, () => {
    assert.equal(shardThatNeeds(DISK, scribes, { mayStayVoter: false }), needy);
  });

test("a voter's disk can be replaced if the other voters have its entries", () => {
  assert.equal(shardThatNeeds(DISK, [scribe('a', STALE), scribe('b', STALE)], { mayStayVoter: true }), null);
  assert.equal(shardThatNeeds(DISK, [scribe('a', STALE), scribe('old', STALE)], { mayStayVoter: true }), 1);
});
