/** Tests with a real cluster that the change feed and `replay` read from the archive what the scribes have dropped. */

import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { test } from 'node:test';
import { Archive } from '../../../../src/ops/archive/archive.ts';
import { openStore } from '../../../../src/ops/archive/store/open.ts';
import { historyOfOneCode } from '../../../../src/ops/operator/archive/history.ts';
import { type CommittedOptions, committedCommands } from '../../../../src/ops/operator/control/committed-commands.ts';
import type { History } from '../../../../src/ops/operator/control/history.ts';
import { withClusterHistory } from '../../../../src/ops/operator/control/log-source.ts';
import { replay } from '../../../../src/ops/operator/control/replay.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { makeCluster } from '../../../harness/formatted.ts';
import { temporaryDirectory } from '../../../harness/temporary.ts';
import { listingOf } from '../../archive/listing.ts';
import { damage, FORMAT, filesOf, LIST, newCluster, startCluster } from './archived.ts';

test('readers of a cluster that has dropped its log', async (context) => {
  const cluster = await newCluster();
  const root = temporaryDirectory();
  const url = temporaryDirectory();
  await makeCluster(root, cluster, FORMAT);
  const { where, scribe, worker, write } = await startCluster(context, cluster, root, { archive: { url } });
  const archive = new Archive(openStore(url), cluster.clusterId);
  const archived = (index: number) =>
    until('the archive', async () => (await listingOf(archive)).segments.find(({ lastIndex }) => lastIndex >= index));
  const a = await write('a');
  await archived(a);
  const b = await write('b');
  await archived(b);
  const { id } = await worker.takeSnapshot({ compact: true });
  await until('the log to be dropped', () => scribe.status().logStart.index === id.index || undefined);
  await write('c');

  const read = async (options: Partial<CommittedOptions>): Promise<string> => {
    let seen = '';
    for await (const { command } of committedCommands({ ...where, ...options })) seen += Buffer.from(command);
    return seen;
  };
  const replayed = async (history: History): Promise<number[]> => {
    const { restoredIndex, commands } = await replay(history, LIST, null);
    return [restoredIndex, commands];
  };

  await context.test('start in the archive and continue on the scribes', async () => {
    assert.deepEqual(
      [await read({ from: 1 }), await read({ from: b }), await read({ since: 0 })],
      ['abc', 'bc', 'abc'],
    );
    assert.equal(await read({}), 'c');
    // The entry that opens the session counts too.
    assert.deepEqual(await withClusterHistory(where, where.scribes, replayed), [0, 4]);
    assert.deepEqual(await replayed(await historyOfOneCode(archive, { index: a })), [0, 2]);
  });

  await context.test('never skip damage or a hole in the archive silently', async () => {
    const holder = await archived(b);
    const path = filesOf(archive, 'log').find((one) => one.includes(`${holder.lastIndex}`.padStart(16, '0')))!;
    for (const injectFault of [damage, rmSync]) {
      injectFault(path);
      await assert.rejects(read({ from: 1 }), { code: 'RANGE_GONE', message: /archive does not help/ });
      const states: number[] = [];
      assert.equal(await read({ from: 1, onSnapshot: ({ index }) => void states.push(index) }), 'ac');
      assert.deepEqual(states, [id.index]);
      assert.deepEqual(await withClusterHistory(where, where.scribes, replayed), [id.index, 1]);
    }
  });
});
