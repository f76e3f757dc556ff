/** Tests a node whose directory is deleted while the node rests. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { silentLogger } from '../../../src/base/log.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { LONG_DEADLINE, start } from './rig.ts';

/** Twice the time for which the journal relies on its last look at the directory. */
const REST_MILLIS = 20;

test('S56: a scribe whose directory is gone acknowledges no further command, and its node fails', async () => {
  const directory = join(temporaryDirectory(), 'node');
  const { node } = await start({ directory, logger: silentLogger });
  await node.commands.tick(undefined, LONG_DEADLINE);
  const failed = once(node, 'error');
  // Deleting takes several steps, and could collide with a file that the scribe creates. Renaming is atomic.
  renameSync(directory, `${directory}-gone`);
  rmSync(`${directory}-gone`, { recursive: true, maxRetries: 10 });
  await pause(REST_MILLIS);
  await assert.rejects(node.commands.tick(undefined, LONG_DEADLINE));
  assert.match((await failed)[0].message, /while the journal was open/);
  await node.stop().catch(() => {});
});
