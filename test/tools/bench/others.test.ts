/** Tests the other stores that `bench` measures for comparison, and how their results are shown. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { test } from 'node:test';
import { Unavailable } from '../../../bench/others/store.ts';
import { openOther } from '../../../bench/others/stores.ts';
import { resultsTable } from '../../../src/tools/bench/run-table.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { madeUpRun, madeUpStep } from './made-up-run.ts';

const folder = temporaryDirectory();

for (const name of ['lmdb', 'level'] as const)
  test(`${name} takes single entries and batches, and its files are removed`, async () => {
    const subject = await openOther(name, folder);
    for (const batch of [1, 10]) {
      const target = subject.target({ batch, blockSize: 64, compressibility: 0 });
      await target.caller()(0, performance.now());
    }
    await subject.close();
    assert.deepEqual(readdirSync(folder), []);
  });

test('opening a store that is not installed fails with Unavailable and leaves no files', async () => {
  const { PATH } = process.env;
  process.env.PATH = folder;
  try {
    await assert.rejects(openOther('redis', folder), Unavailable);
  } finally {
    process.env.PATH = PATH;
  }
  assert.deepEqual(readdirSync(folder), []);
});

test('the table shows each other store below the same load, with a ratio', async () => {
  const one = { queueDepth: 1, callsPerSecond: 100, millis: [1] };
  const many = { queueDepth: 64, callsPerSecond: 300, millis: [1] };
  const other = madeUpStep({ ...many, callsPerSecond: 100 });
  const run = { ...(await madeUpRun(one, many)), others: [{ ...other, load: { ...other.load, mode: 'lmdb' } }] };
  assert.deepEqual(
    resultsTable(run).rows.map(([name]) => name),
    ['queue depth 1', 'queue depth 64', '  lmdb'],
  );
  assert.equal(resultsTable(run).note, 'queue depth 64: the rate is 3.00 × lmdb.');
});
