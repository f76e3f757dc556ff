/** Tests how a scribe saves the addresses of the workers that it knows, in a real directory. */
import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { KnownWorkers } from '../../../src/node/scribe/known-workers.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

test("a scribe raises an alarm for as long as it cannot save the workers' addresses", async () => {
  const directory = join(temporaryDirectory(), 'absent');
  const alarms = new Alarms(silentLogger);
  const known = new KnownWorkers(directory, alarms);
  await known.note(['w1:7120']);
  assert.match(alarms.list()[0]?.detail ?? '', /ENOENT/);
  mkdirSync(directory);
  await known.note(['w1:7120']);
  assert.deepEqual([alarms.list(), new KnownWorkers(directory, alarms).addresses], [[], ['w1:7120']]);
});
