/** Tests which cold data blobs a scribe evicts, with fake files. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { silentLogger } from '../../../src/base/log.ts';
import {
  DataBlobRetention,
  type DataBlobRetentionOptions,
} from '../../../src/node/scribe/blobs/data-blob-retention.ts';

test('a scribe evicts only data blobs that its catalog lists as live', async () => {
  // A tool that reads this disk alone, such as an export, learns from the catalog which data blobs are absent.
  const ids = [1, 2, 3, 4];
  const removed: number[] = [];
  const retention = new DataBlobRetention({
    files: {
      ids,
      dataBlobs: ids.map((id) => ({ id, size: 2 ** 20 })),
      catalog: { index: 3, through: 3, live: [1, 3], open: [2] },
      find: () => ({ blocks: 1 }),
      retain() {},
      remove: (id: number) => removed.push(id),
    },
    alarms: new Alarms(silentLogger),
    coldThrough: () => 4,
    loggedColdThrough: () => 4,
    hasTiering: () => true,
  } as unknown as DataBlobRetentionOptions);
  retention.measured(0);
  await retention.evict(ids);
  assert.deepEqual(removed, [1, 3]);
});
