/** Tests a local folder as the store of an archive, and the validation of store URLs. */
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

test('a folder fulfils the store contract', (context) => checkContract(context, join(folder, 'new', 'archive'), 300));

test('large objects are intact after concurrent writes, whether or not they end on a block boundary', async () => {
  const store = openStore(join(folder, 'large'));
  const objects = [2 ** 18 - 1, 2 ** 18, 2 ** 21, 2 ** 21 + 1, 5_000_003].map((size) => randomBytes(size));
  await Promise.all(objects.map((bytes) => store.put(`a/${bytes.length}`, [bytes])));
  for (const bytes of objects) assert.ok(readFileSync(join(folder, 'large', `a/${bytes.length}`)).equals(bytes));
});

test('an unusable folder fails with STORE_FAILED instead of appearing empty', async () => {
  writeFileSync(join(folder, 'file'), '');
  const store = openStore(join(folder, 'file'));
  await assert.rejects(store.put('a/b', []), { code: 'STORE_FAILED', message: /file\/a\/b: ENOTDIR/ });
  await assert.rejects(store.get('a/b', ALL), { code: 'STORE_FAILED', outcome: 'not-executed' });
  await assert.rejects(store.folders(), { code: 'STORE_FAILED' });
});

test('writes fail instead of recreating a folder that has vanished, as an unmounted share does', async () => {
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

test("calls to a hanging folder time out without using up the process's thread pool", async () => {
  const pipe = join(folder, 'hangs');
  execFileSync('mkfifo', [pipe]); // Opening a FIFO blocks until it has a writer.
  const store = openStore(folder, { timeoutMillis: 20 });
  const hung = { code: 'STORE_FAILED', message: /timed out after/ };
  await Promise.all(Array.from({ length: 8 }, () => assert.rejects(store.get('hangs', ALL), hung)));
  const isServed = await Promise.race([stat(folder).then(() => true), pause(10_000, false, { ref: false })]);
  const writer = openSync(pipe, 'r+');
  assert.equal(await openStore(folder).get('missing', ALL), null);
  closeSync(writer);
  assert.ok(isServed);
});

test('a store URL is normalised to one spelling', () => {
  const taken = ['s3://bucket', 's3://bucket/a/b.c/', 'relative/', 'file:///var/archive/'];
  assert.deepEqual(taken.map(checkStoreUrl), ['s3://bucket', 's3://bucket/a/b.c', resolve('relative'), '/var/archive']);
});

test('an invalid store URL is refused without repeating a secret in it', () => {
  const secrets = [
    's3://id:hunter2@bucket/a',
    's3://id:hunter2/x@bucket',
    's3://bucket/a?key=hunter2',
    'https://host/hunter2',
  ];
  for (const url of [...secrets, '', 's3://', 's3:/bucket', 's3://bucket//a', 's3://bucket/../a', 'file:///a%2Fb'])
    assert.throws(() => checkStoreUrl(url), { code: 'BAD_OPTION', message: /^(?!.*hunter2)/ }, url);
});

test('the S3 client is not loaded before the first request to a bucket', () => {
  const program = `const { openStore } = await import('${new URL('../../../src/ops/archive/store/open.js', import.meta.url)}');
    openStore('s3://bucket').close();
    await openStore(${JSON.stringify(folder)}).folders();
    const { cache } = (await import('node:module')).createRequire('/');
    console.log(Object.keys(cache).some((path) => path.includes('@aws-sdk')));`;
  assert.equal(execFileSync(process.execPath, ['--input-type=module', '-e', program]).toString(), 'false\n');
});
