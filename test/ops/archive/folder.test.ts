/** A folder as a store, and which URLs are taken. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { closeSync, existsSync, openSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { checkStoreUrl, openStore } from '../../../src/ops/archive/store/open.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { ALL, checkContract } from './store-contract.ts';

const folder = temporaryDirectory();

test('a folder keeps the contract', (context) => checkContract(context, join(folder, 'new', 'archive'), 300));

test('large objects that are written at once are whole, whether or not they end with a block', async () => {
  const store = openStore(join(folder, 'large'));
  const objects = [2 ** 18 - 1, 2 ** 18, 2 ** 21, 2 ** 21 + 1, 5_000_003].map((size) => randomBytes(size));
  await Promise.all(objects.map((bytes) => store.put(`a/${bytes.length}`, [bytes])));
  for (const bytes of objects) assert.ok(readFileSync(join(folder, 'large', `a/${bytes.length}`)).equals(bytes));
});

test('a folder that cannot be used is not taken for an empty one', async () => {
  writeFileSync(join(folder, 'file'), '');
  const store = openStore(join(folder, 'file'));
  await assert.rejects(store.put('a/b', []), { code: 'STORE_FAILED', message: /file\/a\/b: ENOTDIR/ });
  await assert.rejects(store.get('a/b', ALL), { code: 'STORE_FAILED', outcome: 'not-executed' });
  await assert.rejects(store.folders(), { code: 'STORE_FAILED' });
});

test('a folder that vanishes, as an unmounted share does, is away until it is back', async () => {
  const path = join(folder, 'share');
  const store = openStore(path);
  await store.put('a/1', []);
  renameSync(path, `${path}.away`);
  for (const key of ['a/2', 'b/2'])
    await assert.rejects(store.put(key, []), { code: 'STORE_FAILED', message: /ENOENT/ });
  assert.equal(existsSync(path), false);
  renameSync(`${path}.away`, path);
  for (const key of ['a/2', 'b/2']) await store.put(key, []);
});

test('calls to a folder that hangs end by their deadline, and leave threads for the rest of the process', async () => {
  const pipe = join(folder, 'hangs');
  execFileSync('mkfifo', [pipe]); // opening it waits for a writer
  const store = openStore(folder, { timeoutMillis: 20 });
  const hung = { code: 'STORE_FAILED', message: /not done after/ };
  await Promise.all(Array.from({ length: 8 }, () => assert.rejects(store.get('hangs', ALL), hung)));
  const isServed = await Promise.race([stat(folder).then(() => true), pause(10_000, false, { ref: false })]);
  const writer = openSync(pipe, 'r+');
  assert.equal(await openStore(folder).get('missing', ALL), null);
  closeSync(writer);
  assert.ok(isServed);
});

test('a URL has one spelling, and one with a secret is refused without repeating it', () => {
  const taken = ['s3://bucket', 's3://bucket/a/b.c/', 'relative/', 'file:///var/archive/'];
  assert.deepEqual(taken.map(checkStoreUrl), ['s3://bucket', 's3://bucket/a/b.c', resolve('relative'), '/var/archive']);
  const secrets = [
    's3://id:hunter2@bucket/a',
    's3://id:hunter2/x@bucket',
    's3://bucket/a?key=hunter2',
    'https://host/hunter2',
  ];
  for (const url of [...secrets, '', 's3://', 's3:/bucket', 's3://bucket//a', 's3://bucket/../a', 'file:///a%2Fb'])
    assert.throws(() => checkStoreUrl(url), { code: 'BAD_OPTION', message: /^(?!.*hunter2)/ }, url);
});

test('the S3 client is not loaded before a bucket is asked', () => {
  const program = `const { openStore } = await import('${new URL('../../../src/ops/archive/store/open.js', import.meta.url)}');
    openStore('s3://bucket').close();
    await openStore(${JSON.stringify(folder)}).folders();
    const { cache } = (await import('node:module')).createRequire('/');
    console.log(Object.keys(cache).some((path) => path.includes('@aws-sdk')));`;
  assert.equal(execFileSync(process.execPath, ['--input-type=module', '-e', program]).toString(), 'false\n');
});
