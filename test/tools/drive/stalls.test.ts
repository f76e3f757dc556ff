/** Tests that the burn-in blames the drive only for the drive's own silence. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { Stalls } from '../../../src/tools/drive/stalls.ts';

test('a suspended process does not condemn the drive, but a later silence does', async () => {
  const stalls = new Stalls(0.2);
  const continued = once(process, 'SIGCONT');
  execFileSync('sh', ['-c', `kill -STOP ${process.pid}; sleep 0.3; kill -CONT ${process.pid}`]);
  stalls.answered();
  await continued;
  assert.deepEqual([stalls.isTooLong, stalls.longestSeconds >= 0.3], [false, true]);
  await stalls.tooLong;
  stalls.end();
});
