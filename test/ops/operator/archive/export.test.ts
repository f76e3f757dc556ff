/** Tests exports from a real cluster, with file systems that lack features or fail. An export archives one snapshot. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { constants, promises, readFileSync, statSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { createKeyFile } from '../../../../src/ops/archive/key-file.ts';
import { exportSnapshot } from '../../../../src/ops/operator/archive/export.ts';
import { withArchive } from '../../../../src/ops/operator/archive/open.ts';
import { formatScribe } from '../../../../src/ops/operator/files/cluster-file.ts';
import { createFile } from '../../../../src/ops/operator/files/directories.ts';
import { indexJump } from '../../../../src/ops/operator/offline/index-jump.ts';
import { temporaryDirectory } from '../../../harness/temporary.ts';
import { archivedCluster, damage, restore } from './archived.ts';

const { open, rename } = promises;
const refuse = (code: string): Promise<never> => Promise.reject(Object.assign(new Error(code), { code }));

function replaceCalls(context: TestContext, calls: Partial<typeof promises>): void {
  const real = Object.fromEntries(Object.keys(calls).map((name) => [name, Reflect.get(promises, name)]));
  const use = (some: object): void => {
    Object.assign(promises, some);
    syncBuiltinESMExports();
  };
  use(calls);
  context.after(() => use(real));
}

test('an export', async (context) => {
  const { where, write, worker } = await archivedCluster(context);
  const contacts = { ...where, workers: [] };
  await write(randomBytes(200_000).toString('hex'));
  const { id } = await worker.takeSnapshot();
  await write('too late');

  await context.test('needs no hard links, no direct I/O and no fsync of directories', async (inner) => {
    const url = temporaryDirectory();
    replaceCalls(inner, {
      link: () => refuse('EPERM'),
      async open(path, flags, mode) {
        if (!String(path).startsWith(url)) return await open(path, flags, mode);
        if (Number(flags) & constants.O_DIRECT) return await refuse('ENOTSUP');
        const file = await open(path, flags, mode);
        return statSync(path).isDirectory() ? Object.assign(file, { sync: () => refuse('EINVAL') }) : file;
      },
    });
    await exportSnapshot(contacts, url);
    const { cluster } = await withArchive({ url }, restore);
    assert.deepEqual(cluster.restored?.id, id);
    await assert.rejects(formatScribe(cluster, 'a', temporaryDirectory()), { message: /init --from/ });
    await createFile(join(url, 'dump.rdb'), 'a file');
    assert.equal(readFileSync(join(url, 'dump.rdb'), 'utf8'), 'a file');
  });

  await context.test('that is interrupted leaves nothing, so that it can be repeated, but only once', async () => {
    const url = temporaryDirectory();
    const keyFile = join(temporaryDirectory(), 'key');
    await createKeyFile(keyFile);
    await assert.rejects(exportSnapshot(contacts, url, { progress: () => assert.fail('stopped') }), /stopped/);
    await assert.rejects(withArchive({ url }, restore), { code: 'BAD_OPTION' });
    await exportSnapshot(contacts, url, { keyFile });
    await assert.rejects(exportSnapshot(contacts, url), { code: 'NOT_EMPTY' });
    await assert.rejects(withArchive({ url }, restore), { code: 'WRONG_KEY' });
    assert.deepEqual((await withArchive({ url, keyFile }, restore)).warnings, []);
  });

  await context.test('fails if the store returns other bytes than were written', async (inner) => {
    replaceCalls(inner, {
      async rename(from, to) {
        if (String(to).includes('/parts/')) damage(String(from));
        await rename(from, to);
      },
    });
    await assert.rejects(exportSnapshot(contacts, temporaryDirectory()), { code: 'CORRUPT', message: /read back/ });
  });
});

test('a second restore of a backup starts above every index that the first can have reached', () => {
  assert.ok(indexJump(1, 61_000) >= indexJump(1, 1000) + 60 * 1_000_000);
});

test('the index jump for a backup dated 1970 stays small enough for session ids', () => {
  assert.ok(indexJump(1, Date.now()) < 2 ** 47);
});
