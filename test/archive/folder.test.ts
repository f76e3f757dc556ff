/** A folder as a store, and which URLs are taken. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { after, test } from 'node:test';
import { checkStoreUrl, openStore } from '../../src/archive/store/open.ts';
import { ALL, checkContract } from './store-contract.ts';

const folder = mkdtempSync(join(tmpdir(), 'scriptorium-store-'));
after(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));

test('a folder keeps the contract', (context) => checkContract(context, join(folder, 'new', 'archive'), 300));

test('a folder that cannot be used is not taken for an empty one', async () => {
  writeFileSync(join(folder, 'file'), '');
  const store = openStore(join(folder, 'file'));
  await assert.rejects(store.put('a/b', []), { code: 'STORE_FAILED', message: /file\/a\/b: ENOTDIR/ });
  await assert.rejects(store.get('a/b', ALL), { code: 'STORE_FAILED', outcome: 'not-executed' });
  await assert.rejects(store.folders(), { code: 'STORE_FAILED' });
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
  const program = `const { openStore } = await import('${new URL('../../src/archive/store/open.js', import.meta.url)}');
    openStore('s3://bucket').close();
    await openStore(${JSON.stringify(folder)}).folders();
    const { cache } = (await import('node:module')).createRequire('/');
    console.log(Object.keys(cache).some((path) => path.includes('@aws-sdk')));`;
  assert.equal(execFileSync(process.execPath, ['--input-type=module', '-e', program]).toString(), 'false\n');
});
