/** Tests the file in which a node notes the entry that it is applying. The simulator's `fatalEntry` tests its use. */
import assert from 'node:assert/strict';
import { chmodSync, existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { EntryNotes, ReplayFile, replayPathOf } from '../../../src/node/machine/replay-file.ts';
import { ROOT } from '../../harness/root.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

const WORKER = { clusterId: 'c', address: '[::1]:7120' };

test('an entry in which two starts have ended is fatal, and the file has its golden bytes', () => {
  const directory = temporaryDirectory();
  const endIn = (index: number): number | null => {
    const { order, fatalIndex } = new ReplayFile(replayPathOf({ ...WORKER, directory })!);
    if (order !== undefined) new EntryNotes(order).note(index);
    return fatalIndex;
  };
  assert.deepEqual([6, 6, 7, 7].map(endIn), [null, null, null, null]);
  const golden = readFileSync(join(ROOT, 'test', 'golden', 'disk', 'replaying-v1.hex'), 'ascii').trim();
  assert.equal(readFileSync(join(directory, 'replaying'), 'hex'), golden);
  assert.equal(endIn(7), 7);
});

test('the file stays until the worker has been ready for ten seconds', () => {
  const path = join(temporaryDirectory(), 'replaying');
  const file = new ReplayFile(path);
  const existsAt = (nowMillis: number): boolean => {
    file.ready(nowMillis);
    return existsSync(path);
  };
  assert.deepEqual([50_000, 59_999, 60_000].map(existsAt), [true, true, false]);
});

test('workers without a directory have a file each, in a temporary folder that only their user can write to', () => {
  process.env.RUNTIME_DIRECTORY = temporaryDirectory();
  const owners = [WORKER, { ...WORKER, shard: 1 }, { ...WORKER, clusterId: 'd' }, { ...WORKER, address: '[::1]:7121' }];
  const paths = owners.map((owner) => replayPathOf(owner)!);
  assert.equal(new Set(paths).size, owners.length);
  assert.equal(dirname(dirname(paths[0]!)), process.env.RUNTIME_DIRECTORY);
  chmodSync(dirname(paths[0]!), 0o777);
  assert.equal(replayPathOf(WORKER), null);
});
