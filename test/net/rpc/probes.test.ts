/** Tests how a benchmark validates the resource usage that a server reports. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { askUsage } from '../../../src/net/rpc/probes.ts';
import { processTimes } from '../../../src/net/status/threads.ts';

const USAGE = { ...processTimes(), stages: { fsync: { 200: 3 } }, written: { bytes: 1, syncs: 1 } };

const ask = (status: object) => askUsage({ address: '', call: async () => ({ kind: 'statusReply', status }) as never });

test('a usage report counts as no answer if a statistic is not a number', async () => {
  assert.deepEqual(await ask(USAGE), USAGE);
  for (const wrong of [
    { nowMillis: null },
    { processors: { totalMillis: 1 } },
    { threads: [null] },
    { threads: [{ id: 1, name: 'event loop', runMillis: 'long', waitMillis: 0 }] },
    { stages: null },
    { stages: { fsync: { slow: 3 } } },
    { stages: { fsync: { 200: {} } } },
    { written: { bytes: [] } },
    { throttledMillis: 'never' },
  ])
    assert.equal(await ask({ ...USAGE, ...wrong }), null, JSON.stringify(wrong));
});
