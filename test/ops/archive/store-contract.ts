/** The behaviour that every store of an archive must have, as subtests that run against folders and S3 servers. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import type { TestContext } from 'node:test';
import { openStore } from '../../../src/ops/archive/store/open.ts';
import type { Store } from '../../../src/ops/archive/store/store.ts';

export const ALL = { offset: 0, length: 2 ** 26 };

export async function keysOf(store: Store, folder: string, startAfter?: string): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of store.list(folder, startAfter)) keys.push(key);
  return keys;
}

/** `listedKeys` should be more than the store lists at a time. */
export async function checkContract(context: TestContext, url: string, listedKeys: number): Promise<void> {
  const store = openStore(url);
  const text = async (key: string, range = ALL): Promise<string | null> => {
    const bytes = await store.get(key, range);
    return bytes && Buffer.from(bytes).toString();
  };

  await context.test('a new store is empty', async () => {
    assert.deepEqual([await store.folders(), await keysOf(store, 'a/'), await text('a/b')], [[], [], null]);
    await store.delete(['a/b']);
  });

  await context.test('an object can be read whole or by range, and can be replaced', async () => {
    await store.put('a/b', [Buffer.from('0123'), Buffer.from('456789')]);
    const ranges = [
      ALL,
      { offset: 2, length: 3 },
      { offset: 8, length: 5 },
      { offset: 10, length: 1 },
      { offset: 99, length: 1 },
    ];
    assert.deepEqual(await Promise.all(ranges.map((range) => text('a/b', range))), ['0123456789', '234', '89', '', '']);
    await store.put('a/b', [Buffer.from('new')]);
    assert.deepEqual([await text('a/b'), await store.size('a/b'), await store.size('a/none')], ['new', 3, null]);
    for await (const { key, bytes, writtenMillis } of store.list('a/'))
      assert.deepEqual([key, bytes, Math.abs(writtenMillis - Date.now()) < 3_600_000], ['a/b', 3, true]);
  });

  await context.test('two concurrent writes of a large object leave one version intact', async () => {
    const versions = [randomBytes(9 * 2 ** 20), randomBytes(9 * 2 ** 20)];
    await Promise.all(versions.map((bytes) => store.put('a/large', [bytes])));
    const read = await store.get('a/large', ALL);
    assert.ok(versions.some((bytes) => bytes.equals(read!)));
    assert.deepEqual(await keysOf(store, 'a/'), ['a/b', 'a/large']);
  });

  await context.test('a listing has all keys of one folder after the start key, in order', async () => {
    const keys = Array.from({ length: listedKeys }, (_, number) => `c/log/${String(number).padStart(5, '0')}-x`);
    for (let start = 0; start < keys.length; start += 16)
      await Promise.all(keys.slice(start, start + 16).map((key) => store.put(key, [Buffer.from(key)])));
    for (const key of ['c/log2/other', 'c/log/below/other']) await store.put(key, [Buffer.from(key)]);
    assert.deepEqual(await keysOf(store, 'c/log/'), keys);
    assert.deepEqual(await keysOf(store, 'c/log/', 'c/log/00002'), keys.slice(2));
    assert.deepEqual(await keysOf(store, 'c/log/', keys[2]), keys.slice(3));
    assert.deepEqual(await keysOf(store, 'c/log/', 'c/log/99999'), []);
    assert.deepEqual(await store.folders(), ['a', 'c']);
    await store.delete(keys.slice(1, 40));
    assert.deepEqual(await keysOf(store, 'c/log/'), [keys[0], ...keys.slice(40)]);
    assert.equal(await text(keys[1]!), null);
  });

  await context.test('a call ends when it is aborted, or the store is closed', async () => {
    const bytes = [Buffer.from('never')];
    await assert.rejects(store.put('a/c', bytes, AbortSignal.abort()), { code: 'ABORTED', outcome: 'not-executed' });
    assert.equal(await text('a/c'), null);
    const underWay = store.put('a/c', bytes);
    store.close();
    await assert.rejects(underWay, { code: 'CLOSED', outcome: 'unknown' });
    await assert.rejects(store.get('a/b', ALL), { code: 'CLOSED' });
  });
}
