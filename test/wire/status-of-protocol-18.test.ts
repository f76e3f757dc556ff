/** Links of protocol 18 carry the status with that protocol's field names. Delete this file with protocol 18. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replyIn } from '../../src/wire/protocols.ts';
import { withCurrentStatusNames } from '../../src/wire/status-of-protocol-18.ts';

const replyWith = (status: unknown) => ({ kind: 'statusReply', request: 1, status }) as const;

const STATUSES = {
  scribe: {
    old: { scribeId: 'a', packs: { held: 2 } },
    current: { scribeId: 'a', dataBlobs: { held: 2 } },
  },
  worker: {
    old: {
      logs: { count: 1, packingError: 'no room', storage: { tailBytes: 5, packs: 2, packBytes: 9 } },
      services: { logs: { lines: [] }, shop: { figures: { packs: 1, stats: 2, figures: 3 } } },
    },
    current: {
      logs: { count: 1, flushError: 'no room', storage: { tailBytes: 5, dataBlobs: 2, dataBlobBytes: 9 } },
      services: { logs: { lines: [] }, shop: { stats: { packs: 1, stats: 2, figures: 3 } } },
    },
  },
};

for (const [role, { old, current }] of Object.entries(STATUSES))
  test(`the status of a ${role} is translated in both directions, and only for protocol 18`, () => {
    const sent = replyWith(structuredClone(current));
    assert.deepEqual(replyIn(18, sent), replyWith(old));
    assert.deepEqual(sent.status, current, 'the server may still use its status');
    assert.deepEqual(withCurrentStatusNames(18, replyWith(old)), replyWith(current));
    assert.equal(replyIn(19, sent), sent);
    assert.deepEqual(withCurrentStatusNames(19, replyWith(old)), replyWith(old));
  });

test('a malformed status passes unchanged', () => {
  for (const status of [null, 7, ['packs'], { logs: null, services: [1] }, { logs: { storage: 'packs' } }])
    assert.deepEqual(withCurrentStatusNames(18, replyWith(status)), replyWith(status));
});
