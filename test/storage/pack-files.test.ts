/** The files of packs are written as committed, and no wrong bit in them goes unnoticed. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { constants, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { type FileHandle, open as openFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import {
  decodeCatalogFile,
  PackFiles,
  packFileName,
  sizeInFile,
  trailerOffset,
} from '../../src/storage/packs/pack-files.ts';
import { checkPiece, MAX_PACK_BYTES, PACK_BLOCK_BYTES, piecesOf } from '../../src/wire/pack.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { bitFlips, prefixes } from '../wire/frames.ts';

const NAME = { clusterId: '00112233445566778899aabbccddeeff', id: 41 };
const CATALOG = { index: 90, through: 77, live: [41, 80] };
const TRAILER_BYTES = 44;

const golden = (name: string): Buffer =>
  Buffer.from(readFileSync(join(ROOT, 'test', 'golden', 'disk', name), 'ascii').replaceAll(/\s/g, ''), 'hex');
const pieces = (bytes: Uint8Array) => [...piecesOf(NAME, [bytes])].map((piece) => checkPiece(NAME, piece));

async function stored() {
  const scratch = temporaryDirectory();
  const open = (clusterId = NAME.clusterId) => PackFiles.open(scratch, clusterId);
  const files = await open();
  await files.store(NAME.id, pieces(Buffer.from('records')));
  const folder = join(scratch, 'packs');
  return { files, open, folder, path: join(folder, packFileName(NAME.id)) };
}

test('a pack and a catalog are written and read as committed', async () => {
  const { files, open, folder, path } = await stored();
  await files.retain(CATALOG);
  assert.deepEqual(readFileSync(path), golden('pack-v1.hex'));
  assert.deepEqual(readFileSync(join(folder, 'CATALOG')), golden('catalog-v1.hex'));
  const again = await open();
  assert.deepEqual(again.catalog, CATALOG);
  assert.deepEqual(checkPiece(NAME, await again.read(NAME.id, 0, 1)).data, Buffer.from('records'));
});

test("a pack that is cut, changed in one bit or another cluster's is damaged", async () => {
  const { open, path } = await stored();
  await assert.rejects((await open('ab'.repeat(16))).read(NAME.id, 0, 1), { code: 'CORRUPT' });
  const good = readFileSync(path);
  const flipped = [...bitFlips(good)].filter(({ bit }) => bit % 7 === 0).map(({ bytes }) => Buffer.from(bytes));
  for (const bytes of [...prefixes(good), ...flipped]) {
    writeFileSync(path, bytes);
    const files = await open();
    await assert.rejects(files.verify(NAME.id), { code: 'CORRUPT' });
    assert.equal(files.find(NAME.id)?.isDamaged, true);
  }
});

test('a damaged or foreign catalog counts as none, so it deletes nothing', () => {
  const good = golden('catalog-v1.hex');
  assert.equal(decodeCatalogFile('ab'.repeat(16), good), null);
  for (const { bytes } of bitFlips(good)) assert.equal(decodeCatalogFile(NAME.clusterId, bytes), null);
  for (const bytes of prefixes(good)) assert.equal(decodeCatalogFile(NAME.clusterId, bytes), null);
});

test('a pack that lacks a piece leaves nothing behind, and the earlier copy as it was', async () => {
  const { files, folder, path } = await stored();
  const [first, , third] = pieces(Buffer.alloc(1_200_000));
  for (const some of [[first!], [first!, third!]])
    await assert.rejects(files.store(NAME.id, some), { code: 'CORRUPT' });
  assert.deepEqual(readdirSync(folder), [packFileName(NAME.id)]);
  assert.deepEqual(readFileSync(path), golden('pack-v1.hex'));
});

test('the size of a pack follows from that of its file', () => {
  for (const size of [1, PACK_BLOCK_BYTES - 1, PACK_BLOCK_BYTES, PACK_BLOCK_BYTES + 1, MAX_PACK_BYTES])
    assert.equal(sizeInFile(trailerOffset(size) + TRAILER_BYTES), size);
});

for (const sectorBytes of [16 * 1024, 2 ** 30])
  test(`a pack is stored and read where direct I/O wants multiples of ${sectorBytes} bytes`, async (context) => {
    const { files, path } = await stored();
    const handle = await openFile(path);
    const prototype = Object.getPrototypeOf(handle);
    await handle.close();
    for (const name of ['read', 'write']) {
      const real = prototype[name];
      context.mock.method(
        prototype,
        name,
        async function (this: FileHandle, ...given: [Uint8Array, number, number, number]) {
          const flags = Number.parseInt(
            /flags:\s*(\d+)/.exec(readFileSync(`/proc/self/fdinfo/${this.fd}`, 'latin1'))![1]!,
            8,
          );
          if ((flags & constants.O_DIRECT) !== 0 && (given[2] | given[3]) % sectorBytes !== 0)
            throw Object.assign(new Error('misaligned'), { code: 'EINVAL' });
          return await real.apply(this, given);
        },
      );
    }
    const bytes = randomBytes(1_200_001);
    await files.store(NAME.id, pieces(bytes));
    assert.ok(bytes.equals(checkPiece(NAME, await files.read(NAME.id, 0, 128)).data));
    await files.verify(NAME.id);
  });
