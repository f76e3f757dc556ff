/** Tests that `createFile` creates a file completely or not at all. */
import assert from 'node:assert/strict';
import { chmodSync, chownSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { createFile } from '../../../src/ops/operator/files/directories.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

const NOBODY = 65_534;
/** A directory with this mode allows new files, but cannot be opened and therefore cannot be synced. */
const WRITE_ONLY = 0o300;

/** Runs `action` as a user other than root, because root ignores permissions. */
async function asNobody(action: () => Promise<void>): Promise<void> {
  const user = process.geteuid?.();
  if (user !== 0) return await action();
  process.seteuid?.(NOBODY);
  await action().finally(() => process.seteuid?.(user));
}

/** Node.js 20 refuses to change its user if it was built with a shared libuv, as it is in conda-forge. */
const skip = await asNobody(async () => {}).then(
  () => false,
  (error: Error) => `this process cannot leave the user root: ${error.message}`,
);

describe('createFile', () => {
  test('removes the file if its directory cannot be synced, so that a retry works', { skip }, async () => {
    const directory = temporaryDirectory();
    const path = join(directory, 'cluster.json');
    if (process.geteuid?.() === 0) chownSync(directory, NOBODY, NOBODY);
    chmodSync(directory, WRITE_ONLY);
    await asNobody(() => assert.rejects(createFile(path, 'text'), { code: 'READ_ONLY' }));
    chmodSync(directory, 0o700);
    assert.deepEqual(readdirSync(directory), []);
    await createFile(path, 'text');
    assert.equal(readFileSync(path, 'utf8'), 'text');
  });

  test('does not overwrite an existing file', async () => {
    const directory = temporaryDirectory();
    const path = join(directory, 'cluster.json');
    await createFile(path, 'text');
    await assert.rejects(createFile(path, 'another'), { code: 'NOT_EMPTY' });
    assert.equal(readFileSync(path, 'utf8'), 'text');
    assert.deepEqual(readdirSync(directory), ['cluster.json']);
  });
});
