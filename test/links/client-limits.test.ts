/** The limit on what waits to be sent to all clients together. Those on the number of links are tried in certificates.test.ts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClientLimits } from '../../src/links/client-limits.ts';

test('N14: of many clients that do not read, those with most unread bytes are let go until the rest fits', () => {
  const limits = new ClientLimits(1024);
  const ended: number[] = [];
  const enter = (mebibytes: number) => {
    const link = { certified: null, outboxBytes: mebibytes * 1024 * 1024, abort: () => void ended.push(mebibytes) };
    limits.enter(link, 1);
    return link;
  };
  for (let count = 0; count < 16; count += 1) enter(32);
  limits.leave(enter(64));
  limits.sweep();
  assert.deepEqual(ended, []);
  for (const mebibytes of [1, 40, 50]) enter(mebibytes);
  limits.sweep();
  assert.deepEqual(ended, [50, 40, 32]);
});
