/** Measuring the disk of a running scribe. */
import assert from 'node:assert/strict';
import { readdirSync, rmSync } from 'node:fs';
import { test } from 'node:test';
import { DiskTimer } from '../../../src/node/scribe/disk-timer.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

test('whoever asks at the same time gets one measurement, and nothing is left on the disk', async () => {
  const directory = temporaryDirectory();
  const timer = new DiskTimer(directory);
  const [one, other] = await Promise.all([timer.measure(), timer.measure()]);
  assert.ok(one.p50Micros > 0 && one.maxMicros >= one.p50Micros, JSON.stringify(one));
  assert.deepEqual(other, one);
  assert.deepEqual(readdirSync(directory), []);
  rmSync(directory, { recursive: true });
  await assert.rejects(timer.measure(), { name: 'ScriptoriumError' });
});
