/** Tests the guard that keeps a benchmark from filling a disk. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ScriptoriumError } from '../../../src/base/errors.ts';
import { SpaceWatch } from '../../../src/tools/load/space.ts';
import { mountMemory } from '../../harness/mount.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

test('a disk with less than the reserve ends the load', async (context) => {
  const small = temporaryDirectory();
  if (!mountMemory(context, small, 512 * 2 ** 20)) return;
  const error = await new Promise<ScriptoriumError>((resolve) => new SpaceWatch(small, resolve));
  assert.equal(error.code, 'NO_SPACE');
  assert.match(error.message, /only 512\.0 MiB of disk space were left/);
});
