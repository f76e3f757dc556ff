/** Tests how the shards on one disk divide its free space. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DiskBudget } from '../../../src/node/scribe/disk-budget.ts';
import { defaultQuotaOf, roomForCommands } from '../../../src/node/scribe/retention/quota.ts';
import { BlobDisk } from '../../../src/storage/blobs/blob-files.ts';
import type { Journal } from '../../../src/storage/journal.ts';
import { encodeBatch } from '../../../src/wire/batch/batch.ts';
import { EntryWriter } from '../../../src/wire/batch/entries.ts';
import { encodeMessage } from '../../../src/wire/message.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { SteppedFastPath } from '../../sim/stepped-fast-path.ts';

function diskWith(freeBytes: number): DiskBudget {
  const meter = { freeBytes, read: async () => freeBytes, async measure() {} };
  const journal = { stats: () => ({ segmentBytes: 10, freeSegments: 0, shortage: null }) } as unknown as Journal;
  return new DiskBudget(meter, journal, new BlobDisk(temporaryDirectory(), 'c1'.repeat(16)));
}

test("no byte is free for two shards' next snapshots", async () => {
  const disk = diskWith(1000);
  const shards = [0, 1].map((shard) =>
    Object.assign(
      disk.forShard(shard, () => undefined),
      { neededBytes: 600 },
    ),
  );
  const freeBytes = (fileSystemBytes: number) => shards.map((shard) => shard.space(fileSystemBytes).freeBytes);
  assert.deepEqual(freeBytes(1000), [400, 400]);
  await shards[1]!.reserve(600);
  assert.deepEqual(freeBytes(400), [400, 600]);
});

test('shard 0 has a quota only while it shares the disk', () => {
  const disk = diskWith(1000);
  const first = disk.forShard(0, () => undefined);
  disk.forShard(1, () => 100);
  assert.ok(first.hasQuota);
  disk.removeShard(1);
  assert.ok(!first.hasQuota);
});

test('an idle shard does not act on every measurement that a busy shard asks for', () => {
  const disk = diskWith(1000);
  const shards = [0, 1].map((shard) => disk.forShard(shard, () => undefined));
  const actsAt = (nowMillis: number) => {
    shards[0]!.remeasure();
    return shards.map((shard) => shard.wantsMeasurement(nowMillis));
  };
  assert.deepEqual([0, 30, 5000].flatMap(actsAt), [true, true, true, false, true, true]);
});

test('by default, the largest shard stops while a smaller shard still has room', () => {
  const disk = { freeBytes: 1000, segmentBytes: 10 };
  assert.deepEqual([defaultQuotaOf(7000, disk), defaultQuotaOf(600, disk)], [7000, 1400]);
});

test('commands leave room for the next snapshot, but a few always pass unless the state exceeds the quota', () => {
  const roomOf = (usedBytes: number, snapshotBytes: number, shortOfSnapshotBytes: number) =>
    roomForCommands({
      quotaBytes: 1000,
      usedBytes,
      snapshotBytes,
      nextSnapshotBytes: snapshotBytes,
      shortOfSnapshotBytes,
    });
  assert.equal(roomOf(300, 200, -5), 500);
  assert.equal(roomOf(800, 200, -5), 0, 'the log waits for a snapshot');
  assert.equal(roomOf(700, 700, 8), 8, 'a command can shrink a large state');
  assert.equal(roomOf(2000, 20, 8), 8, 'a command can delete data blobs');
  assert.equal(roomOf(1000, 990, 8), 0, 'the state cannot grow for ever');
});

test('the fast path stores the append that uses up the quota, and no later append', () => {
  const leader = { term: 1, incarnation: 'a'.repeat(32), commit: 1, savedCommit: 1, round: 0, leaseMillis: 0 };
  const log = { tail: 1, durable: 1, acknowledged: 1, unfinished: [] };
  const grant = { ...leader, ...log, fsyncMicros: 0, maxLeaseMillis: 0, quotaBytes: 1500 };
  const fastPath = new SteppedFastPath(() => 0);
  let writes = 0;
  fastPath.grant(grant, { append: () => ++writes, saveCommitHint: () => 0, reply() {} }, () => {});
  const takesAfter = (index: number): boolean => {
    const entries = new EntryWriter();
    entries.append(new Uint8Array(1000));
    const place = { term: 1, firstIndex: index + 1, timestampMillis: 0 };
    const batches = [encodeBatch({ ...place, kind: 'command', ...entries.take() })];
    const append = { ...leader, prev: { index, term: 1 }, batches, echo: false, leaderTimeoutMillis: 100 };
    fastPath.renew(100, 0);
    return fastPath.takes(encodeMessage({ kind: 'append', ...append }));
  };
  assert.deepEqual([1, 2, 3].map(takesAfter), [true, true, false]);
});
