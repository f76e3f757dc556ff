/** Tests the benchmark's driver for etcd against a real etcd: puts are stored, and unanswered calls fail. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startEtcd } from '../../../bench/others/etcd.ts';
import { missing } from '../../harness/missing.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

const base64 = (text: string): string => Buffer.from(text).toString('base64');

test('etcd stores single puts and batches', { skip: missing('etcd') }, async () => {
  const folder = temporaryDirectory();
  const etcd = await startEtcd(folder);
  const put = (first: number, batch: number, blockSize: number): Promise<unknown> =>
    etcd.target({ batch, blockSize, compressibility: 100 }).caller()(first, performance.now());
  try {
    await put(0, 1, 20_000);
    await put(1, 2, 16);
    await assert.rejects(put(3, 10, 1_000_000), { code: 'COMMAND_FAILED' }); // more than a request may have
    const range = JSON.stringify({ key: base64('bench:'), range_end: base64('bench;') });
    const response = await fetch(`${etcd.url}/v3/kv/range`, { method: 'POST', body: range });
    const { kvs } = (await response.json()) as { kvs: { key: string; value: string }[] };
    assert.deepEqual(
      kvs.map(({ key, value }) => [key, value]),
      [
        ['bench:0000', '0000000000000000'.padEnd(20_000, '\0')],
        ['bench:0001', '0000000000000001'],
        ['bench:0002', '0000000000000002'],
      ].map((pair) => pair.map(base64)),
    );
  } finally {
    await etcd.close();
  }
  await assert.rejects(put(0, 1, 16), { code: 'COMMAND_FAILED' });
});
