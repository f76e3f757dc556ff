/** Tests that a scribe begins to rewrite a kept segment only with room that no other scribe on its disk can take (S27). */
import assert from 'node:assert/strict';
import { statSync } from 'node:fs';
import { test } from 'node:test';
import { BlobKeeper } from '../../../src/node/scribe/blobs/keeper.ts';
import { BlobFolder } from '../../../src/storage/blobs/folder.ts';
import { BLOB_BLOCK_BYTES } from '../../../src/wire/blob.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

const BLOB_BYTES = 64 * BLOB_BLOCK_BYTES;

/** Returns a keeper with two wasteful segments, of three data blobs and of two, on a disk with this much free space. */
function keeperWith(freeBytes: number) {
  const folder = new BlobFolder(temporaryDirectory(), 'c'.repeat(32));
  const victims = () => [
    [1, 2, 3],
    [4, 5],
  ];
  const files = { folder, kept: { victims }, find: () => ({ isWhole: true, bytes: BLOB_BYTES }) };
  const options = { labels: { files }, freeBytes: async () => freeBytes };
  return { folder, keeper: new BlobKeeper(options as never, { isNearlyFull: true } as never) };
}

test('the first segment that fits is chosen, and its room is then in the reserve file', async () => {
  const { folder, keeper } = keeperWith(2.5 * BLOB_BYTES);
  assert.deepEqual(await keeper.nextToRewrite(), [4, 5]);
  assert.equal(statSync(folder.pathOf('RESERVE')).size, 2 * BLOB_BYTES);
});

test('no segment is chosen if only a part of each fits', async () => {
  assert.deepEqual(await keeperWith(1.5 * BLOB_BYTES).keeper.nextToRewrite(), []);
});
