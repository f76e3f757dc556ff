/** Tests when the drainer ends a connection to the Redis server. e2e/engine/stops.test.ts tests it with a real server. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Drainer } from '../../src/drainer.ts';

for (const mayBeWoken of [false, true])
  test(`a ${mayBeWoken ? 'blocked' : 'plain'} connection is ended only after three round trips, whenever it is added`, async () => {
    for (let addedAt = 1; addedAt <= 8; addedAt++) {
      let pings = 0;
      const pingsBeforeEnd = await new Promise<number>((resolve, reject) => {
        const late = { mayBeWoken, progress: 0, endRequests: () => resolve(pings) };
        // This connection keeps receiving replies, and so keeps the drainer running until the late connection has come.
        const busy = { mayBeWoken, progress: 0, endRequests: () => {} };
        const retry = async (request: Uint8Array): Promise<string> => {
          if (!Buffer.from(request).includes('PING')) return 'OK';
          if (++pings < addedAt) busy.progress++;
          if (pings === addedAt) drainer.add(late);
          return 'PONG';
        };
        const drainer: Drainer = new Drainer({ retry }, reject);
        drainer.add(busy);
      });
      assert.ok(pingsBeforeEnd - addedAt >= 3, `added during round trip ${addedAt}`);
    }
  });
