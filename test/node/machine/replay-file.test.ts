/** Tests the file in which a node notes the entry that it is applying. The simulator's `fatalEntry` tests its use. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { EntryNotes, ReplayFile } from '../../../src/node/machine/replay-file.ts';
import { ROOT } from '../../harness/root.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

test('an entry in which two starts have ended is fatal, and the file has its golden bytes', () => {
  const directory = temporaryDirectory();
  const endIn = (index: number): number | null => {
    const { order, fatalIndex } = new ReplayFile(directory);
    if (order !== undefined) new EntryNotes(order).note(index);
    return fatalIndex;
  };
  assert.deepEqual([6, 6, 7, 7].map(endIn), [null, null, null, null]);
  const golden = readFileSync(join(ROOT, 'test', 'golden', 'disk', 'replaying-v1.hex'), 'ascii').trim();
  assert.equal(readFileSync(join(directory, 'replaying'), 'hex'), golden);
  assert.equal(endIn(7), 7);
});
