/**
 * Directories that a scribe must not simply go on with: another's, a torn one, a corrupt one. Each is a real one, left behind
 * by kill -9 of a scribe under writes, and the cluster goes on without it.
 */

import assert from 'node:assert/strict';
import { cpSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { succeed } from '../cli/program.ts';
import { startCluster } from '../harness/cluster.ts';
import { RedisClient } from '../harness/redis-client.ts';
import { alter, type Inspection, inspect } from './inspection.ts';
import { assertRefused, snapshot } from './refusals.ts';

const WRITES = 100;
const SECTOR_BYTES = 512;
/** Its block takes more than one sector. */
const LONG_VALUE_BYTES = 6_000;

describe('a cluster one of whose scribes lost its directory', () => {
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

  /** Kills scribe `id`, damages its directory, hands it to `use`, and brings the undamaged one back. */
  const withDamaged = async (
    id: string,
    damage: (found: Inspection) => void,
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

  const caughtUp = (id: string): Promise<true> =>
    until(`${id} to catch up`, async () => {
      const leader = await cluster.workerStatus((await cluster.leader()).id);
      const scribe = await cluster.scribeStatus(id);
      return leader !== undefined && scribe !== undefined && scribe.durableIndex >= leader.tailIndex ? true : undefined;
    });

  before(async () => {
    cluster = await startCluster({ workers: 1, initFlags: ['--segment-mebibytes', '16'] });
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
      const reason = /belongs to scribe b, not to scribe a/;
      await assertRefused(['scribe', '--dir', directoryOf('a')], { exit: 3, code: 'WRONG_IDENTITY', reason });
      assert.deepEqual(snapshot(directoryOf('a')), found);
      await write(WRITES);
    });
    await caughtUp('a');
  });

  test('refuses the directory of another cluster in its place, naming both (S04)', async () => {
    let foreign = '';
    const address = cluster.scribes[0]!.address;
    await withDamaged(
      'a',
      () => rmSync(directoryOf('a'), { recursive: true }),
      async () => {
        const other = join(cluster.directory, 'other');
        await succeed('init', '--dir', other, '--scribe', `a=${address}`);
        cpSync(join(other, 'a'), directoryOf('a'), { recursive: true });
        foreign = (await inspect(directoryOf('a'))).identity.clusterId;
        const own = (await inspect(`${directoryOf('a')}.kept`)).identity.clusterId;
        const reason = new RegExp(`belongs to cluster ${foreign}, not to cluster ${own}`);
        await assertRefused(['scribe', '--dir', directoryOf('a')], { exit: 3, code: 'WRONG_IDENTITY', reason });
        await write(WRITES);
      },
    );
    await caughtUp('a');
  });

  test('refuses a bit flipped in the middle with its position, and changes nothing (S08, S09)', async () => {
    let position: { readonly file: string; readonly offset: number } | undefined;
    const flip = ({ segments, blocks }: Inspection): void => {
      // One that holds something: under load, seals stand between them.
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
      await assertRefused(['scribe', '--dir', directoryOf('b')], { exit: 3, code: 'CORRUPT', reason });
      assert.deepEqual(snapshot(directoryOf('b')), found);
      await write(WRITES);
    });
    await caughtUp('b');
  });

  test('goes on from a torn tail after the power failed everywhere, and gets the rest from the others (S06)', async () => {
    assert.equal(await redis.call('SET', 'long', 'x'.repeat(LONG_VALUE_BYTES)), 'OK');
    const servers = [...cluster.scribes, ...cluster.workers];
    await Promise.all(servers.map(({ id }) => cluster.process(id).killHard()));

    // It failed while a block of many sectors was written: the first got there, the rest and what follows did not.
    const { segments, blocks } = await inspect(directoryOf('c'));
    const block = blocks.findLast(({ contentBytes }) => contentBytes > SECTOR_BYTES)!;
    const last = blocks.at(-1)!;
    const file = join(directoryOf('c'), segments.find(({ number }) => number === block.segment)!.name);
    const from = block.offset + SECTOR_BYTES;
    alter(file, from, last.offset + last.blockBytes - from, (bytes) => bytes.fill(0));
    const { report } = await inspect(directoryOf('c'));
    assert.equal(report.tail, 'torn');
    assert.ok(report.tornBytes > 0);

    await cluster.startAll();
    await caughtUp('c');
    // Now it is one of the two that are needed.
    await cluster.process('a').killHard();
    redis = await RedisClient.connect((await cluster.leader()).redis);
    await write(WRITES);
    assert.equal(await redis.call('STRLEN', 'long'), LONG_VALUE_BYTES);
  });

  test('has lost nothing of what it acknowledged through all this', async () => {
    for (let position = 0; position < written; position += 1)
      assert.equal(await redis.call('GET', `key:${position}`), `value ${position}`);
  });
});

// Disks that rot under a running cluster: a scribe serves around what it cannot read, gets it again from the others, and where
// no scribe has it the cluster stops at that entry and says so.

const VALUE_BYTES = 6_000;
const VALUES = 20;

interface Place {
  readonly file: string;
  readonly offset: number;
}

describe('a cluster whose disks rot', () => {
  let cluster: Cluster;

  const directoryOf = (id: string): string => join(cluster.directory, id);

  /** The file and offset of a byte in the middle of the value of the `position`th long batch. */
  const placeIn = async (id: string, position: number): Promise<Place> => {
    const { segments, blocks } = await inspect(directoryOf(id));
    const block = blocks.filter(({ contentBytes }) => contentBytes > VALUE_BYTES)[position]!;
    const { name } = segments.find(({ number }) => number === block.segment)!;
    return { file: join(directoryOf(id), name), offset: block.offset + (VALUE_BYTES >> 1) };
  };
  /** Doing it again undoes it. */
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
    cluster = await startCluster({ workers: 1, initFlags: ['--segment-mebibytes', '16'] });
    const redis = await RedisClient.connect((await cluster.leader()).redis);
    const value = 'x'.repeat(VALUE_BYTES);
    for (let key = 0; key < VALUES; key += 1) assert.equal(await redis.call('SET', `key:${key}`, value), 'OK');
    redis.close();
  });
  after(async () => {
    await cluster?.end();
  });

  test('repairs what one disk cannot read from another scribe, and is whole afterwards (S08, S09, S11, R29)', async () => {
    await kill(['b']);
    await flip('b', 5);
    await cluster.startScribe('b');
    await healed('b', 1);
    await checkAll();
    await cluster.process('b').killHard();
    // The corrupt block lies where it lay, but no log needs it any more.
    const verified = await scriptorium('verify', '--dir', directoryOf('b'));
    assert.match(verified.stdout, /: clean, 1 damaged blocks .*, repaired: /);
    assert.equal(verified.code, 0);
    await cluster.startScribe('b');
  });

  test('starts a scribe that cannot read who is a member, and makes it one again when it is repaired (S08, R29)', async () => {
    await kill(['b']);
    const { segments } = await inspect(directoryOf('b'));
    const file = join(directoryOf('b'), segments[0]!.name);
    // An address in the configuration that `init` wrote.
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

  test('heals two disks that rot at different places from each other (S11, R29, P15)', async () => {
    await kill(['a', 'b', 'c', 'w1']);
    await flip('a', 7);
    await flip('b', 9);
    await flip('c', 11);
    await cluster.startAll();
    await Promise.all(['a', 'b', 'c'].map((id) => healed(id, 1)));
    await checkAll();
  });

  test('stops at an entry that no disk can read, says so, and goes on when one can (S11, R31)', async () => {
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
