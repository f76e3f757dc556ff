/**
 * What a write costs, counted and not timed: memory that the leader allocates, and blocks on a scribe's disk. If a change
 * that needs more is worth it, say so in its commit and raise the bound.
 */
import assert from 'node:assert/strict';
import { Session } from 'node:inspector/promises';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { inspectDirectory } from '../../../src/journal.ts';
import type { TargetCluster } from '../../../src/tools/bench/target-cluster.ts';
import { keyValueWorkload } from '../../../src/tools/load/workload.ts';
import { startEmbeddedCluster } from './embedded-cluster.ts';

/** Memory that the leader's process allocates for each of 64 writes in flight, measured at 2,600 bytes, and a tenth. */
const MAX_ALLOCATED_BYTES = 2860;

const SEAL_BYTES = 24;
const command = keyValueWorkload(230);

describe('the cost of a write', { timeout: 120_000 }, () => {
  let cluster: TargetCluster;

  before(async () => {
    cluster = await startEmbeddedCluster();
  });
  after(() => cluster.close());

  async function write(count: number, callers: number): Promise<void> {
    let sequence = 0;
    const call = async (): Promise<void> => {
      const own = command(0);
      while (sequence < count) await cluster.service.propose(command(sequence++, own));
    };
    await Promise.all(Array.from({ length: callers }, call));
  }

  async function bytesForEachWrite(): Promise<number> {
    const session = new Session();
    session.connect();
    await session.post('HeapProfiler.startSampling', {
      samplingInterval: 4096,
      includeObjectsCollectedByMajorGC: true,
      includeObjectsCollectedByMinorGC: true,
    } as object);
    await write(20_000, 64);
    const { profile } = await session.post('HeapProfiler.stopSampling');
    session.disconnect();
    const sizeOf = (node: typeof profile.head): number =>
      node.children.reduce((sum, child) => sum + sizeOf(child), node.selfSize);
    return sizeOf(profile.head) / 20_000;
  }

  it(`allocates at most ${MAX_ALLOCATED_BYTES} bytes in the leader`, async () => {
    await write(20_000, 64);
    // Code allocates more until it is optimised, which happens in the background, and late on a busy machine.
    let each = await bytesForEachWrite();
    for (let round = 0; round < 3 && each > MAX_ALLOCATED_BYTES; round++) each = await bytesForEachWrite();
    assert.ok(each <= MAX_ALLOCATED_BYTES, `${each.toFixed(0)} bytes`);
  });

  it('takes one block of the disk when it comes alone', async () => {
    await write(1000, 1);
    const { blocks } = await inspectDirectory(join(cluster.directory as string, 'a'), 500);
    // A write waits for two scribes of three, so this one may fall behind for a moment and store several at once.
    const larger = blocks.filter(({ blockBytes }) => blockBytes > 4096);
    assert.ok(larger.length <= blocks.length / 10, `${larger.length} of ${blocks.length} blocks are larger`);
    // After a pause of some milliseconds, a seal says that all blocks before it are durable. That does not count here. But
    // the commit index travels with the next command, and must not take a block of its own.
    const empty = blocks.filter(({ bodyBytes }) => bodyBytes > SEAL_BYTES && bodyBytes < command(0).length);
    assert.ok(empty.length <= blocks.length / 10, `${empty.length} of ${blocks.length} blocks hold no command`);
  });
});
