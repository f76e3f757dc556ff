/**
 * Tests how a scribe treats a directory that is foreign, torn or corrupt. Each directory is a real one, left behind by
 * a scribe that was killed with SIGKILL, and then changed by the test.
 */

import assert from 'node:assert/strict';
import { cpSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import type { InspectReport } from '../../src/storage/journal-tools.ts';
import { type Cluster, SMALL_SEGMENTS } from '../../src/tools/cluster/cluster.ts';
import { ServerProcess } from '../../src/tools/cluster/server-process.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { runHere, succeedHere } from '../cli/in-process.ts';
import { startCluster } from '../harness/cluster.ts';
import { formatCluster } from '../harness/formatted.ts';
import { RedisClient } from '../harness/redis-client.ts';
import { alter, inspect } from './inspection.ts';
import { assertRefused, snapshot } from './refusals.ts';

const WRITES = 25;
const SECTOR_BYTES = 512;
/** A value of this size makes a block of more than one sector. */
const LONG_VALUE_BYTES = 6_000;

/** Waits until the scribe has the leader's whole log on its disk. An acknowledgement says that only of a majority. */
const caughtUp = (cluster: Cluster, id: string): Promise<true> =>
  until(`${id} to catch up`, async () => {
    const leader = await cluster.workerStatus((await cluster.leader()).id);
    const scribe = await cluster.scribeStatus(id);
    return leader !== undefined && scribe !== undefined && scribe.durableIndex >= leader.tailIndex ? true : undefined;
  });

describe('a scribe whose directory is wrong or damaged', () => {
  let cluster: Cluster;
  let redis: RedisClient;
  /** Values acknowledged under `key:0`, `key:1`, … */
  let written = 0;

  const write = async (count: number): Promise<void> => {
    for (let position = 0; position < count; position += 1) {
      assert.equal(await redis.call('SET', `key:${written}`, `value ${written}`), 'OK');
      written += 1;
    }
  };
  const directoryOf = (id: string): string => join(cluster.directory, id);

  const scribeOf = (id: string): string[] => {
    const { address } = cluster.scribes.find((scribe) => scribe.id === id)!;
    return ['scribe', '--dir', directoryOf(id), '--listen', address, '--peers', cluster.peers.join()];
  };

  /** Kills scribe `id`, damages its directory, calls `use`, and restarts the scribe on an undamaged copy. */
  const withDamaged = async (
    id: string,
    damage: (found: InspectReport) => void,
    use: () => Promise<void>,
  ): Promise<void> => {
    await cluster.process(id).killHard();
    const kept = `${directoryOf(id)}.kept`;
    cpSync(directoryOf(id), kept, { recursive: true });
    damage(await inspect(directoryOf(id)));
    await use();
    if (cluster.isRunning(id)) await cluster.process(id).killHard();
    rmSync(directoryOf(id), { recursive: true });
    renameSync(kept, directoryOf(id));
    await cluster.startScribe(id);
  };

  before(async () => {
    cluster = await startCluster({ workers: 1, settings: SMALL_SEGMENTS });
    redis = await RedisClient.connect((await cluster.leader()).redis);
    await write(WRITES);
  });
  after(async () => {
    redis?.close();
    await cluster?.end();
  });

  test('refuses the directory of another scribe in its place, naming both (S05)', async () => {
    const replace = (): void => {
      rmSync(directoryOf('a'), { recursive: true });
      cpSync(directoryOf('b'), directoryOf('a'), { recursive: true });
    };
    await withDamaged('a', replace, async () => {
      const found = snapshot(directoryOf('a'));
      const refusal = (reason: RegExp) => ({ exit: 3, code: 'WRONG_IDENTITY', reason }) as const;
      await assertRefused([...scribeOf('a'), '--id', 'a'], refusal(/belongs to scribe b, not to scribe a/));
      assert.deepEqual(snapshot(directoryOf('a')), found);
      await assertRefused(scribeOf('a'), refusal(/holds scribe b, which also runs at /));
      await write(WRITES);
    });
    await caughtUp(cluster, 'a');
  });

  test('does not serve from the directory of another cluster, and names the cluster of its peers (S04)', async () => {
    const address = cluster.scribes[0]!.address;
    await withDamaged(
      'a',
      () => rmSync(directoryOf('a'), { recursive: true }),
      async () => {
        const other = join(cluster.directory, 'other');
        await formatCluster(other, { a: address });
        cpSync(join(other, 'a'), directoryOf('a'), { recursive: true });
        const scribe = new ServerProcess(scribeOf('a'), {});
        const isRefused = assert.rejects(scribe.ready);
        await until(
          'the scribe to say why',
          () => scribe.output.includes(`is in the cluster ${cluster.clusterId}`) || undefined,
        );
        await write(WRITES);
        await scribe.stop();
        await isRefused;
      },
    );
    await caughtUp(cluster, 'a');
  });

  test('refuses a flipped bit in the middle of its log, names the position, and changes no file (S08, S09)', async () => {
    let position: { readonly file: string; readonly offset: number } | undefined;
    const flip = ({ segments, blocks }: InspectReport): void => {
      // Choose a block with entries. Under load, there are also blocks that only seal earlier ones.
      const holding = blocks.filter(({ contentBytes }) => contentBytes > 100);
      const block = holding[holding.length >> 1]!;
      const file = join(directoryOf('b'), segments.find(({ number }) => number === block.segment)!.name);
      alter(file, block.offset + 100, 1, (bytes) => {
        bytes[0]! ^= 0x10;
      });
      position = { file, offset: block.offset };
    };
    await withDamaged('b', flip, async () => {
      const found = snapshot(directoryOf('b'));
      const reason = new RegExp(`${position!.file}.*\\b${position!.offset}\\b`);
      await assertRefused(scribeOf('b'), { exit: 3, code: 'CORRUPT', reason });
      assert.deepEqual(snapshot(directoryOf('b')), found);
      await write(WRITES);
    });
    await caughtUp(cluster, 'b');
  });

  test('recovers from a torn tail after all servers lost power, and catches up from the others (S06)', async () => {
    assert.equal(await redis.call('SET', 'long', 'x'.repeat(LONG_VALUE_BYTES)), 'OK');
    // `c` must have the block that is torn below, and a majority must keep the value without `c`.
    await Promise.all(cluster.scribes.map(({ id }) => caughtUp(cluster, id)));
    const servers = [...cluster.scribes, ...cluster.workers];
    await Promise.all(servers.map(({ id }) => cluster.process(id).killHard()));

    // Imitate a power cut during the write of a long block: only its first sector has reached the disk.
    const { segments, blocks } = await inspect(directoryOf('c'));
    const block = blocks.findLast(({ contentBytes }) => contentBytes > SECTOR_BYTES)!;
    const last = blocks.at(-1)!;
    const file = join(directoryOf('c'), segments.find(({ number }) => number === block.segment)!.name);
    const from = block.offset + SECTOR_BYTES;
    alter(file, from, last.offset + last.blockBytes - from, (bytes) => bytes.fill(0));
    const { report } = JSON.parse(await succeedHere('inspect', '--json', '--dir', directoryOf('c')));
    assert.equal(report.tail, 'torn');
    assert.ok(report.tornBytes > 0);

    await cluster.startAll();
    await caughtUp(cluster, 'c');
    // Without `a`, every write needs the recovered scribe.
    await cluster.process('a').killHard();
    redis = await RedisClient.connect((await cluster.leader()).redis);
    await write(WRITES);
    assert.equal(await redis.call('STRLEN', 'long'), LONG_VALUE_BYTES);
  });

  test('has cost the cluster no acknowledged write in the tests above', async () => {
    for (let position = 0; position < written; position += 1)
      assert.equal(await redis.call('GET', `key:${position}`), `value ${position}`);
  });
});

// Bit rot in a running cluster. A scribe keeps serving and fetches the damaged batches from other scribes. If no scribe
// can read an entry, the cluster halts at that entry and reports it.

const VALUE_BYTES = 6_000;
const VALUES = 20;

interface Place {
  readonly file: string;
  readonly offset: number;
}

describe('a cluster with bit rot on its disks', () => {
  let cluster: Cluster;

  const directoryOf = (id: string): string => join(cluster.directory, id);

  /** The file and offset of a byte in the middle of the value of the `position`th long batch. */
  const placeIn = async (id: string, position: number): Promise<Place> => {
    const { segments, blocks } = await inspect(directoryOf(id));
    const long = blocks.filter(({ contentBytes }) => contentBytes > VALUE_BYTES);
    assert.ok(
      long.slice(0, position + 1).every(({ contentBytes }) => contentBytes < 2 * VALUE_BYTES),
      `each value has a block of its own on ${id}`,
    );
    const block = long[position]!;
    const { name } = segments.find(({ number }) => number === block.segment)!;
    return { file: join(directoryOf(id), name), offset: block.offset + (VALUE_BYTES >> 1) };
  };
  /** Flips one bit. A second call restores it. */
  const flipAt = ({ file, offset }: Place): void =>
    alter(file, offset, 1, (bytes) => {
      bytes[0]! ^= 0x10;
    });
  const flip = async (id: string, position: number): Promise<void> => flipAt(await placeIn(id, position));
  const kill = (ids: readonly string[]): Promise<unknown> =>
    Promise.all(ids.map((id) => cluster.process(id).killHard()));
  const healed = (id: string, batches: number): Promise<true> =>
    until(`${id} to be repaired`, async () => {
      const status = await cluster.scribeStatus(id);
      return status?.damaged.length === 0 && status.repaired >= batches ? true : undefined;
    });
  const checkAll = async (): Promise<void> => {
    const redis = await RedisClient.connect((await cluster.leader()).redis);
    for (let key = 0; key < VALUES; key += 1) assert.equal(await redis.call('STRLEN', `key:${key}`), VALUE_BYTES);
    redis.close();
  };

  before(async () => {
    cluster = await startCluster({ workers: 1, settings: SMALL_SEGMENTS });
    const redis = await RedisClient.connect((await cluster.leader()).redis);
    const value = 'x'.repeat(VALUE_BYTES);
    for (let key = 0; key < VALUES; key += 1) {
      assert.equal(await redis.call('SET', `key:${key}`, value), 'OK');
      // A scribe that lags writes several values in one block. A position would then mean another entry on that scribe.
      await Promise.all(cluster.scribes.map(({ id }) => caughtUp(cluster, id)));
    }
    redis.close();
  });
  after(async () => {
    await cluster?.end();
  });

  test('repairs a damaged batch on one scribe from another scribe (S08, S09, S11, R29)', async () => {
    await kill(['b']);
    await flip('b', 5);
    await cluster.startScribe('b');
    await healed('b', 1);
    await checkAll();
    await cluster.process('b').killHard();
    // The corrupt block is still on the disk, but the log no longer refers to it.
    const verified = await runHere('verify', '--dir', directoryOf('b'));
    assert.match(verified.stdout, /: clean; 1 block with damage only in data that was replaced/);
    assert.equal(verified.code, 0);
    await cluster.startScribe('b');
  });

  test('repairs the damaged configuration entry of a scribe, which then votes again (S08, R29)', async () => {
    await kill(['b']);
    const { segments } = await inspect(directoryOf('b'));
    const file = join(directoryOf('b'), segments[0]!.name);
    // An address in the configuration that formatting wrote.
    const offset = readFileSync(file).indexOf('127.0.0.1');
    assert.ok(offset > 0);
    flipAt({ file, offset });
    await cluster.startScribe('b');
    await healed('b', 1);
    assert.equal((await cluster.scribeStatus('b'))?.state, 'ok');
    await kill(['c']);
    await checkAll();
    await cluster.startScribe('c');
  });

  test('repairs all scribes when each is damaged at a different entry (S11, R29, P15)', async () => {
    await kill(['a', 'b', 'c', 'w1']);
    await flip('a', 7);
    await flip('b', 9);
    await flip('c', 11);
    await cluster.startAll();
    await Promise.all(['a', 'b', 'c'].map((id) => healed(id, 1)));
    await checkAll();
  });

  test('halts at an entry that no scribe can read, until one copy is readable again (S11, R31)', async () => {
    await kill(['a', 'b', 'c', 'w1']);
    const place = await placeIn('a', 13);
    for (const id of ['a', 'b', 'c']) await flip(id, 13);
    await cluster.startAll();
    const { haltedAt, appliedIndex } = await until('the worker to say that it is halted', async () => {
      const status = await cluster.workerStatus('w1');
      return status !== undefined && status.haltedAt !== null ? status : undefined;
    });
    assert.ok(haltedAt !== null && appliedIndex < haltedAt, 'nothing is skipped');
    const damaged = (await cluster.scribeStatus('a'))?.damaged;
    assert.ok(
      damaged?.some(({ from, to }) => from <= haltedAt && haltedAt <= to),
      JSON.stringify({ damaged, haltedAt }),
    );
    const redis = await RedisClient.connect(cluster.workers[0]!.redis);
    const refusal = await redis.call('SET', 'key', 'value');
    assert.match(String(refusal), new RegExp(`CLUSTERDOWN.*can read entry ${haltedAt}`));
    redis.close();

    await cluster.process('a').killHard();
    flipAt(place);
    await cluster.startScribe('a');
    await checkAll();
    await Promise.all(['b', 'c'].map((id) => healed(id, 1)));
  });
});
