/** Tests with real scribes that `readClusterLog` yields each committed entry once when scribes lag, hang or stop. */

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type Batch, ORIGIN } from '../../../src/core/types.ts';
import { readClusterLog } from '../../../src/net/rpc/log-reader.ts';
import { JournalStore } from '../../../src/node/scribe/log-store.ts';
import { createRig } from '../../harness/cluster.ts';
import { makeBatch, TestJournal } from '../../storage/temporary.ts';

const upTo = (last: number): number[] => Array.from({ length: last }, (_, at) => at + 1);

/** Prepares scribes without starting them. Scribe `i` has the entries up to `lasts[i]`, all known to be committed. */
async function prepare(context: TestContext, lasts: readonly number[]) {
  const rig = await createRig(context, { scribes: lasts.length });
  await rig.format();
  for (const [at, last] of lasts.entries()) {
    const { journal } = await TestJournal.open(rig.pathOf(`s${at}`));
    for (let index = 2; index <= last; index++) journal.append(makeBatch({ term: 2, firstIndex: index }));
    journal.saveCommitHint(0, { index: last, term: 2 });
    await journal.close();
  }
  const { clusterId, scribes: addresses } = rig.contacts;
  return { access: { clusterId }, addresses, start: (at: number) => rig.startScribe(at) };
}

async function indexes(batches: AsyncIterable<Batch>, each = async (_index: number): Promise<unknown> => null) {
  const found: number[] = [];
  for await (const { firstIndex } of batches) {
    found.push(firstIndex);
    await each(firstIndex);
  }
  return found;
}

test('a reader switches from a lagging scribe to a member whose address it was not given', async (context) => {
  const { access, addresses, start } = await prepare(context, [4, 9]);
  await start(0);
  const batches = readClusterLog(access, addresses.slice(0, 1), ORIGIN, { until: 9 });
  assert.deepEqual(await indexes(batches, async (index) => index === 4 && start(1)), upTo(9));
});

test('a reader switches to another scribe when a disk read hangs', async (context) => {
  const { access, addresses, start } = await prepare(context, [9, 8]);
  await Promise.all([start(0), start(1)]);
  const read = context.mock.method(JournalStore.prototype, 'read');
  read.mock.mockImplementationOnce(() => {});
  assert.deepEqual(await indexes(readClusterLog(access, addresses, ORIGIN, { until: 8 })), upTo(8));
  assert.ok(read.mock.callCount() > 1);
});

test('a reader with no end index keeps reading while scribes start and stop, until it is aborted', async (context) => {
  const { access, addresses, start } = await prepare(context, [4, 9]);
  await assert.rejects(indexes(readClusterLog(access, addresses)), { code: 'UNREACHABLE' });
  const ending = new AbortController();
  const end = { until: Number.POSITIVE_INFINITY, signal: ending.signal };
  const found = indexes(readClusterLog(access, addresses, ORIGIN, end), async (index) => {
    if (index === 4) await (await first).stop().then(() => start(1));
    if (index === 9) ending.abort();
  });
  const first = start(0);
  assert.deepEqual(await found, upTo(9));
});

test('a reader with the wrong cluster id fails with WRONG_CLUSTER instead of waiting', async (context) => {
  const { addresses, start } = await prepare(context, [4]);
  await start(0);
  const batches = readClusterLog({ clusterId: 'c1'.repeat(16) }, addresses, ORIGIN, {
    until: Number.POSITIVE_INFINITY,
  });
  await assert.rejects(indexes(batches), { code: 'WRONG_CLUSTER' });
});
