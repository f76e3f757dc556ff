/** The ports that tests and `stress` give to their servers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { freePorts } from '../../src/net/free-ports.ts';

// Node.js 20 fails with "bad port" at 10080, as the Fetch standard demands. A healthy server there would seem dead.
test('fetch refuses none of the lowest ports', async () => {
  Object.defineProperty(process, 'pid', { value: 0 }); // it chooses the first block that is tried
  for (const port of await freePorts(100))
    await assert.rejects(fetch(`http://127.0.0.1:${port}`), ({ cause }: Error) => {
      assert.match(String(cause), /ECONNREFUSED/, `${port}: ${cause}`);
      return true;
    });
});
