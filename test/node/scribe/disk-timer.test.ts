/** Measuring the disk of a running scribe. */
import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { DiskTimer } from '../../../src/node/scribe/disk-timer.ts';

test('whoever asks at the same time gets one measurement, and nothing is left on the disk', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'scriptorium-timer-'));
  const timer = new DiskTimer(directory);
  const [one, other] = await Promise.all([timer.measure(), timer.measure()]);
  assert.ok(one.p50Micros > 0 && one.maxMicros >= one.p50Micros, JSON.stringify(one));
  assert.deepEqual(other, one);
  assert.deepEqual(readdirSync(directory), []);
  rmSync(directory, { recursive: true });
  await assert.rejects(timer.measure(), { name: 'ScriptoriumError' });
});
