/** Tests which logs a scribe begins, opens and drops, given its journal and a committed configuration of shard 0. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DELETED_INDEX, planShardLogs, type ShardStage, stageOf } from '../../../src/core/scribe/shard-logs.ts';
import { type Configuration, ORIGIN } from '../../../src/core/types.ts';

const scribes = [{ scribeId: 'a', storageUuid: 'first', address: 'a:1' }];
const firstVoters = { scribes };
const BEFORE: Configuration = { scribes };
const LISTED: Configuration = {
  scribes,
  machines: [{ name: 'm', firstShard: 1, shards: 1, firstVoters }],
  nextShard: 2,
};
const DELETED: Configuration = { scribes, nextShard: 2 };

const stepOf = (committed: Configuration, stage?: ShardStage, storageUuid = 'first') =>
  planShardLogs(committed, new Map(stage === undefined ? [] : [[1, stage]]), storageUuid).get(1);

test('a log only moves forward, however old the known configuration is', () => {
  const stages = [undefined, 'unbegun', 'begun', 'deleted'] as const;
  assert.deepEqual(
    [BEFORE, LISTED, DELETED].map((committed) => stages.map((stage) => stepOf(committed, stage)?.kind)),
    [
      [undefined, undefined, 'open', 'drop'],
      ['begin', 'begin', 'open', 'drop'],
      [undefined, 'drop', 'drop', 'drop'],
    ],
  );
});

test('only the disk of a first voter begins a log with a vote', () => {
  assert.deepEqual(stepOf(LISTED), { kind: 'begin', firstVoters });
  const replaced = { ...LISTED, scribes: [{ ...scribes[0]!, storageUuid: 'blank' }] };
  assert.deepEqual(stepOf(replaced, undefined, 'blank'), { kind: 'begin', firstVoters: null });
});

test("a log's stage follows from its term and its start", () => {
  const stage = (term: number, index = 0) =>
    stageOf({ hardState: { term, votedFor: null }, logStart: { ...ORIGIN, index } });
  assert.deepEqual(
    [stage(0), stage(1), stage(9, 500), stage(0, DELETED_INDEX), stage(9, DELETED_INDEX)],
    ['unbegun', 'begun', 'begun', 'deleted', 'deleted'],
  );
});
