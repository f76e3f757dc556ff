/** Tests the translation of those fields of a status that release 0.3.0 sends under other names. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCurrentStatusNames } from '../../src/wire/status-names.ts';

const replyWith = (status: unknown) => ({ kind: 'statusReply', request: 1, status }) as const;

const STATUSES = {
  scribe: {
    wire: { scribeId: 'a', packs: { held: 2 } },
    code: { scribeId: 'a', dataBlobs: { held: 2 } },
  },
  worker: {
    wire: {
      logs: { count: 1, packingError: 'no room', storage: { tailBytes: 5, packs: 2, packBytes: 9 } },
      archive: { progress: { scrub: { mended: 1, lostPacks: 2 } } },
      services: { logs: { lines: [] }, shop: { figures: { packs: 1, stats: 2, figures: 3 } } },
    },
    code: {
      logs: { count: 1, flushError: 'no room', storage: { tailBytes: 5, dataBlobs: 2, dataBlobBytes: 9 } },
      archive: { progress: { scrub: { repaired: 1, lostDataBlobs: 2 } } },
      services: { logs: { lines: [] }, shop: { stats: { packs: 1, stats: 2, figures: 3 } } },
    },
  },
};

for (const [role, { wire, code }] of Object.entries(STATUSES))
  test(`the status of a ${role} is understood under both names`, () => {
    assert.deepEqual(withCurrentStatusNames(replyWith(code)), replyWith(code));
    assert.deepEqual(withCurrentStatusNames(replyWith(wire)), replyWith(code));
  });

test('a malformed status passes unchanged', () => {
  for (const status of [null, 7, ['packs'], { logs: null, services: [1] }, { logs: { storage: 'packs' } }])
    assert.deepEqual(withCurrentStatusNames(replyWith(status)), replyWith(status));
});
