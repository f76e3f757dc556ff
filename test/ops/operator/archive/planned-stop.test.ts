/** Tests how the leader of a real cluster gives up its archive at a planned stop. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../../../src/base/log.ts';
import { Client } from '../../../../src/node/client/client.ts';
import { Archive } from '../../../../src/ops/archive/archive.ts';
import { archiveStats } from '../../../../src/ops/archive/service/status.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { makeCluster } from '../../../harness/formatted.ts';
import { temporaryDirectory } from '../../../harness/temporary.ts';
import { FORMAT, newCluster, startCluster } from './archived.ts';

test('a write that arrives while the leader releases the writer lock raises no alarm', async (context) => {
  const cluster = await newCluster();
  const root = temporaryDirectory();
  await makeCluster(root, cluster, FORMAT);
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_fields: object, message: string) => void warnings.push(message) };
  const { worker, write } = await startCluster(context, cluster, root, {
    archive: { url: temporaryDirectory() },
    logger,
  });
  const index = await write('first');
  await until('the archive', () => (archiveStats(worker.status())?.progress?.index ?? 0) >= index || undefined);
  await using client = await Client.connect({ workers: [worker.address] });

  // The store never answers the release, so the leader goes on committing until its time for the flush is over.
  const release = context.mock.method(Archive.prototype, 'putWriterLock', () => {
    client.propose(Buffer.from('late')).catch(() => {});
    return new Promise<void>(() => {});
  });
  await worker.stop();
  assert.deepEqual(release.mock.calls[0]?.arguments, ['']);
  assert.ok(!warnings.includes('archiving fails'), warnings.join());
});
