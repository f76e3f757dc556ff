/** Tests the ports that `freePorts` picks for the servers of tests and of `stress`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { freePorts } from '../../src/net/free-ports.ts';

// Node.js 20 fails with "bad port" at 10080, as the Fetch standard demands. A healthy server there would seem dead.
test('fetch does not block any of the lowest ports that freePorts picks', async () => {
  Object.defineProperty(process, 'pid', { value: 0 }); // The pid selects the block of ports that is tried first.
  for (const port of await freePorts(100))
    await assert.rejects(fetch(`http://127.0.0.1:${port}`), ({ cause }: Error) => {
      assert.match(String(cause), /ECONNREFUSED/, `${port}: ${cause}`);
      return true;
    });
});
