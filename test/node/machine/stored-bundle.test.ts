/**
 * Bundles are stored in logs, snapshots and archives, so every name that a bundle shares with its host is a stored
 * format. test/golden/machines/stored-bundle.json has a bundle that an earlier build made, and what that build got from
 * it. The bundle records the calls that it receives. Never change that file.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { CodeLibrary } from '../../../src/node/machine/programs/library.ts';
import { decodeBundle } from '../../../src/node/machine/programs/stored-bundle.ts';
import { EntryWriter } from '../../../src/wire/batch/entries.ts';
import { ROOT } from '../../harness/root.ts';
import { read, startHost } from './hosts.ts';

const GOLDEN = JSON.parse(readFileSync(join(ROOT, 'test/golden/machines/stored-bundle.json'), 'utf8'));

const batchAt = (firstIndex: number) => ({
  firstIndex,
  term: 3,
  timestampMillis: 1000 + firstIndex,
  count: 1,
  section: null,
  wantsResults: false,
});

test('a stored bundle gets the same calls, and comes to the same state hash, as in the build that made it', async () => {
  const bundle = decodeBundle({ meta: new Uint8Array(0), bytes: Buffer.from(GOLDEN.stored) }, GOLDEN.hash);
  assert.ok(bundle !== null);
  const module = new URL('recorder.js', import.meta.url); // It only names the code: there is no such file.
  const host = await startHost({ module, library: await CodeLibrary.open({ module, bundle }), services: ['recorder'] });
  const commands = new EntryWriter();
  commands.append(Buffer.from('large'));
  commands.addPlace(0)({ dataBlob: 42, offset: 4096, length: 7 });
  commands.append(Buffer.from('small'));
  commands.append(Buffer.from('skipped'));
  await host.apply([
    { ...batchAt(1), opens: 42 },
    { ...batchAt(2), ...commands.take(), skipped: [4] },
    { ...batchAt(5), restored: { lastIndex: 4, holds: true } },
  ]);
  assert.deepEqual(JSON.parse(await read(host)), GOLDEN.calls);
  const { results, digest } = await host.stateHash();
  assert.deepEqual({ results, digest }, GOLDEN.stateHash);
});

test('scriptorium/machine still exports all that a stored bundle may import', async () => {
  const exported = await import('../../../src/machine.ts');
  for (const name of GOLDEN.exports) assert.ok(name in exported, name);
});
