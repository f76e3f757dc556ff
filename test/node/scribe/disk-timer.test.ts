/** Tests `DiskTimer`, which measures the disk of a running scribe, in a real directory. */
import assert from 'node:assert/strict';
import { readdirSync, rmSync } from 'node:fs';
import { test } from 'node:test';
import { DiskTimer } from '../../../src/node/scribe/disk-timer.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

test('concurrent callers share one measurement of the disk, which leaves no file behind', async () => {
  const directory = temporaryDirectory();
  const timer = new DiskTimer(directory);
  const [one, other] = await Promise.all([timer.measure(), timer.measure()]);
  assert.ok(one.p50Micros > 0 && one.maxMicros >= one.p50Micros, JSON.stringify(one));
  assert.deepEqual(other, one);
  assert.deepEqual(readdirSync(directory), []);
});

test('a measurement of the disk fails if the directory is gone', async () => {
  const directory = temporaryDirectory();
  const timer = new DiskTimer(directory);
  await timer.measure();
  rmSync(directory, { recursive: true });
  await assert.rejects(timer.measure(), { name: 'ScriptoriumError' });
});
