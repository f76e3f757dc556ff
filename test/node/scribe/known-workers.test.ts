import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { Troubles } from '../../../src/base/troubles/troubles.ts';
import { KnownWorkers } from '../../../src/node/scribe/known-workers.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

test('addresses of workers that cannot be written are a trouble until they are', async () => {
  const [directory, troubles] = [join(temporaryDirectory(), 'absent'), new Troubles(silentLogger)];
  const known = new KnownWorkers(directory, troubles);
  await known.note(['w1:7120']);
  assert.match(troubles.list()[0]?.detail ?? '', /ENOENT/);
  mkdirSync(directory);
  await known.note(['w1:7120']);
  assert.deepEqual([troubles.list(), new KnownWorkers(directory, troubles).addresses], [[], ['w1:7120']]);
});
