/** Tests, on a manual clock, that a starting worker does not warn of peers that may still be starting. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { unavailableView } from '../../../src/node/worker/health/cluster-view.ts';
import { Readiness } from '../../../src/node/worker/health/readiness.ts';
import { ManualClock } from '../../harness/manual-clock.ts';

test('a starting worker waits 30 seconds before it warns of unreachable scribes', () => {
  const clock = new ManualClock();
  const warnings: string[] = [];
  const scribes = [{ scribeId: 'a', storageUuid: '1', address: 'a:1', isReached: false }];
  const input = { ...unavailableView(new ScriptoriumError('NO_QUORUM', 'no quorum')), scribes, applied: 0 };
  new Readiness(() => input, { ...silentLogger, warn: (_, message) => warnings.push(message) }, clock).start();
  clock.advance(30_000);
  assert.deepEqual(warnings, []);
  clock.advance(2000);
  assert.deepEqual(warnings, ['scribe lost', 'quorum lost']);
});
