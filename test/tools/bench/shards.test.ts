/** Tests how `bench --shards` spreads its calls, on made-up shards. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { appendSubject } from '../../../src/tools/bench/subjects/append.ts';
import type { TargetCluster } from '../../../src/tools/bench/target-cluster.ts';
import type { Calls } from '../../../src/tools/load/subject.ts';

test('a caller sends to the shards in turn, and needs no more buffers than for one shard', async () => {
  const reached: number[] = [];
  const buffers = new Set<Uint8Array>();
  const serviceOf = (shard: number) => ({
    async proposeBatch(commands: readonly Uint8Array[]) {
      reached.push(shard);
      for (const command of commands) buffers.add(command);
    },
  });
  const shards = new Map([1, 2, 3].map((shard) => [shard, serviceOf(shard)]));
  const cluster = { shards, local: null } as unknown as TargetCluster;
  const subject = appendSubject({ cluster, mode: 'client', prefix: null, verify: false });
  const call = (await subject.target({ batch: 2, blockSize: 64 } as Calls)).caller();
  for (const first of [0, 2, 4, 6]) await call(first, 0);
  assert.deepEqual(reached, [1, 2, 3, 1]);
  assert.equal(buffers.size, 2);
});
