/** The mutants for shard-scenarios.ts: the ways in which one shard can harm another, or lose its own data. */
import type { SystemMutant } from './mutants.ts';

const PLAN = 'core/scribe/shard-logs.js';

export const SHARD_MUTANTS: readonly SystemMutant[] = [
  {
    name: "a shard deletes a kept segment that holds another shard's records",
    scenario: 'shardKeptSegments',
    caughtBy: 'record-lost',
    seed: 1,
    patches: [{ file: 'storage/blobs/kept-segments.js', find: 'if (this.#isClaimed(segment))', replace: 'if (false)' }],
  },
  {
    name: 'a shard silently misses a replacement',
    scenario: 'shardReplacements',
    caughtBy: 'state-not-rebuilt',
    seed: 1,
    patches: [
      { file: 'node/scribe/log.js', find: ' ?? this.#host.shards.whyNotReady()', replace: '' },
      { file: 'core/shard-lag.js', find: 'return isInStep ?', replace: 'return true ?' },
    ],
  },
  {
    name: 'a shard takes the free space of all, whatever its quota',
    scenario: 'shardQuotas',
    caughtBy: 'quota-exceeded',
    seed: 4,
    patches: [{ file: 'node/scribe/retention/log-start.js', find: 'if (!budget.hasQuota)', replace: 'if (true)' }],
  },
  {
    name: "a new voter of shard 0 begins a shard's log with a vote",
    scenario: 'blankDisksInShard',
    caughtBy: 'blank-disk-votes',
    seed: 14,
    patches: [
      {
        file: PLAN,
        find: 'shardNumbered(committed, shard)?.machine.firstVoters',
        replace: 'isVoter(committed, storageUuid) ? { scribes: committed.scribes } : undefined',
      },
    ],
  },
  {
    name: 'a scribe drops every log that its outdated configuration does not list',
    scenario: 'shards',
    caughtBy: 'record-lost',
    seed: 1,
    patches: [{ file: PLAN, find: 'isDeletedShard(committed, shard)', replace: 'firstVoters === undefined' }],
  },
  {
    name: 'a scribe forgets the files of a shard whose deletion a crash has interrupted',
    scenario: 'shards',
    caughtBy: 'deleted-shard-stays',
    seed: 3,
    patches: [{ file: 'node/scribe/shards.js', find: 'this.#findDeleted(withFolder);', replace: '' }],
  },
];
