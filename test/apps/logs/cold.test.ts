/** Packs that are only in the archive: when they leave the scribes, and what readers and the packer do without them. */
import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import { Evictor } from '../../../src/apps/logs/server/tiers/evictor.ts';
import { Victims } from '../../../src/apps/logs/server/tiers/packer.ts';
import { TieredPacks } from '../../../src/apps/logs/server/tiers/tiered-packs.ts';
import { silentLogger } from '../../../src/base/log.ts';
import type { ColdTier } from '../../../src/service.ts';
import { MemoryPacks } from './memory-packs.ts';
import { PackedLogs } from './packed-logs.ts';

const PACK_BYTES = 4096;
const packing = { packBytes: PACK_BYTES, packMillis: 1000 };

class MemoryArchive implements ColdTier {
  readonly url = 's3://bucket';
  readonly stored = new Map<number, Buffer>();
  through = 0;
  /** Awaited before each read. */
  disturb: () => Promise<void> | void = () => {};

  async read(id: number, offset: number, length: number): Promise<Uint8Array | null> {
    await this.disturb();
    return this.stored.get(id)?.subarray(offset, offset + length) ?? null;
  }

  async evict(through: number): Promise<void> {
    this.through = through;
  }
}

const away = (): never => assert.fail('the store is away');
const forEver = (): Promise<void> => new Promise(() => {});

/** A log in so many packs. */
async function filled(context: TestContext, packs: number): Promise<PackedLogs> {
  const it = new PackedLogs(context, PACK_BYTES);
  while (it.catalog.packs.length < packs) {
    await it.logs.log('old').appendBatch(Array(32).fill(Buffer.alloc(116)));
    await it.pass(200);
  }
  return it;
}

describe('eviction', () => {
  test('takes the oldest packs above half of the space, and none that the archive lacks', async (context) => {
    const it = await filled(context, 10);
    const { live } = it.catalog;
    const archive = new MemoryArchive();
    let space = 21 * PACK_BYTES;
    const host = { readApplied: it.ask, isLeader: () => true, packing, logger: silentLogger };
    const evictor = new Evictor({ ...host, coldTier: () => archive, packSpace: async () => space });
    for (const id of live) if (id !== live[3]) archive.stored.set(id, it.packs.stored.get(id)!);
    await it.pass(5000);
    assert.equal(archive.through, 0);

    space = 10 * PACK_BYTES;
    await it.pass(5000);
    assert.equal(archive.through, live[2]);

    archive.stored.set(live[3]!, it.packs.stored.get(live[3]!)!);
    archive.disturb = away;
    await it.pass(5000);
    assert.deepEqual([archive.through, evictor.error], [live[2], 'the store is away']);

    archive.disturb = () => {};
    await it.pass(5000);
    assert.deepEqual([archive.through, evictor.error], [live[5], null]);
  });

  test('a cold pack is emptied only when little of it is used', () => {
    const packs = [0.5, 0.2, 0.5].map((share, at) => ({ id: at + 1, bytes: 4000, usedBytes: 4000 * share }));
    assert.deepEqual(new Victims(packing).choose(packs, 0), [1, 2, 3]);
    assert.deepEqual(new Victims(packing).choose(packs, 2), [3]);
    assert.deepEqual(new Victims(packing).choose([{ id: 1, bytes: 4000, usedBytes: 100 }], 2), [1]);
  });

  test('tails are packed while a trim waits for the archive', async (context) => {
    const it = await filled(context, 2);
    it.cold = Object.assign(new MemoryArchive(), { through: it.catalog.through });
    let reads = 0;
    it.packs.disturb = (call) => (call === 'read' && ++reads > 0 ? forEver() : undefined);
    await it.logs.log('old').truncatePrefix(1);
    await it.pass(2000);
    assert.equal(reads, 1);
    for (let round = 0; round < 5; round++) {
      await it.logs.log('new').appendBatch(Array(32).fill(Buffer.alloc(116)));
      await it.pass(200);
      assert.equal(it.catalog.tailBytes, 0);
    }
  });
});

describe('a read of a pack', () => {
  const setUp = () => {
    const [scribes, archive] = [new MemoryPacks(), new MemoryArchive()];
    archive.stored.set(1, Buffer.from('cold')).set(2, Buffer.from('newly cold'));
    archive.through = 1;
    return { scribes, archive, packs: new TieredPacks(scribes, () => archive) };
  };

  test('finds it in the archive, also before this worker knows that it has left the scribes', async () => {
    const { scribes, packs } = setUp();
    assert.equal(String(await packs.read(1, 1, 3)), 'old');
    assert.equal(scribes.calls, 0);
    assert.equal(String(await packs.read(2, 0, 3)), 'new');
    await assert.rejects(packs.read(3, 0, 1), { code: 'RANGE_GONE' });
  });

  test('may be retried if the store is away or looks empty', async () => {
    const { archive, packs } = setUp();
    const retryable = { code: 'UNREACHABLE', outcome: 'not-executed', message: /s3:\/\/bucket/ };
    archive.stored.clear();
    await assert.rejects(packs.read(1, 0, 1), retryable);
    archive.disturb = away;
    for (const id of [1, 2]) await assert.rejects(packs.read(id, 0, 1), retryable);
    archive.disturb = forEver;
    void packs.read(1, 0, 1);
    await assert.rejects(packs.read(1, 0, 1), retryable, 'only one reader waits for a store that has failed');
  });
});
