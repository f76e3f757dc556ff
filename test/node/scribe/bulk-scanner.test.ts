/** Tests, on a real journal, which out-of-line values join data blobs, and when the values no longer need the log. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { BulkScanner } from '../../../src/node/scribe/blobs/bulk-scanner.ts';
import { JournalStore } from '../../../src/node/scribe/log-store.ts';
import { BlobFiles } from '../../../src/storage/blobs/blob-files.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { BULK_HEADROOM_BYTES, encodeBulkInPlace } from '../../../src/wire/batch/batch.ts';
import { BLOB_BLOCK_BYTES, encodePieces, pieceIn, toggleSaltOfParts } from '../../../src/wire/blob.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { freshJournal, IDENTITY, makeBatch, TestJournal } from '../../storage/temporary.ts';

/** Each out-of-line value has a data blob of its own, whose id is its index. */
function outOfLineValueAt(index: number): Uint8Array {
  const pieces = encodePieces([Buffer.alloc(BLOB_BLOCK_BYTES, index)]);
  const content = Buffer.concat([Buffer.alloc(BULK_HEADROOM_BYTES), ...pieces]).subarray(BULK_HEADROOM_BYTES);
  toggleSaltOfParts(pieceIn(content).sums, { dataBlob: index, offset: 0 });
  const at = { term: 1, firstIndex: index, timestampMillis: 1 };
  return encodeBulkInPlace(at, { dataBlob: index, offset: 0, length: BLOB_BLOCK_BYTES }, content).bytes;
}

async function threeValues(context: TestContext, batchAt = outOfLineValueAt) {
  const directory = temporaryDirectory();
  const { journal: writer } = await freshJournal(directory);
  for (const index of [1, 2, 3]) writer.append(batchAt(index));
  await writer.close(); // Otherwise reads would come from the journal's memory.
  const opened = await TestJournal.open(directory);
  const { journal } = opened;
  context.after(() => journal.close());
  const open = () => BlobFiles.open(directory, IDENTITY.clusterId);
  const files = await open();
  const scanner = new BulkScanner({
    entries: new JournalStore(journal, 0),
    files,
    committedOnDisk: () => 3,
    refreshDurableTail: () => 3,
    isDurable: () => true,
    wants: () => true,
  });
  /** The data blobs that a restart finds without the log. */
  const saved = async () => (await open()).ids.toSorted();
  return { directory, opened, journal, files, scanner, saved };
}

test('the scanner ignores out-of-line values that it has skipped, though the journal has them', async (context) => {
  const { scanner, files } = await threeValues(context);
  await scanner.scan(1);
  scanner.skipTo(2);
  await scanner.scan();
  assert.deepEqual(files.ids, [1, 3]);
});

test('an out-of-line value with a damaged stub needs the log until the stub is repaired', async (context) => {
  const { opened, journal, files, scanner, saved } = await threeValues(context);
  const { segment, position } = journal.findBulk(0, 2, 2, 1)[0]!;
  const [path] = files.kept.pathsOf(segment);
  const bytes = readFileSync(path).subarray(0, position + (await journal.readStubs(0, 1, 1)).length);
  writeFileSync(path, bytes.fill(0, position), { flag: 'r+' });
  await scanner.scan();
  await assert.rejects(scanner.keep(), { code: 'CORRUPT' });
  assert.deepEqual([scanner.needsLog(3), await saved()], [true, [1, 3]]);
  await opened.durable(journal.repair(outOfLineValueAt(2)));
  await scanner.keep();
  assert.deepEqual([scanner.needsLog(3), await saved()], [false, [1, 2, 3]]);
  const { data } = pieceIn(await files.read([{ id: 2, block: 0, blocks: 1 }]).finally(() => files.close()));
  assert.ok(Buffer.alloc(BLOB_BLOCK_BYTES, 2).equals(data));
});

test('out-of-line values need the log until a retry succeeds in saving their index', async (context) => {
  const { directory, scanner, saved } = await threeValues(context);
  const obstacle = join(directory, 'blobs', '0000000000000001.index');
  mkdirSync(obstacle, { recursive: true });
  await scanner.scan();
  await scanner.keepIfDue(); // nothing is due yet
  await assert.rejects(scanner.keep(), /is a directory/);
  assert.ok(scanner.needsLog(3));
  rmdirSync(obstacle);
  await scanner.keepIfDue();
  assert.deepEqual([scanner.needsLog(3), await saved()], [false, [1, 2, 3]]);
});

test('out-of-line values stay readable when compaction moves their batches, also after a restart', async (context) => {
  const { directory, opened, journal, files, scanner } = await threeValues(context);
  const valuesIn = async (from: BlobFiles) =>
    pieceIn(await from.read([1, 2, 3].map((id) => ({ id, block: 0, blocks: 1 }))).finally(() => from.close())).data;
  const expected = Buffer.concat([1, 2, 3].map((id) => Buffer.alloc(BLOB_BLOCK_BYTES, id)));
  await scanner.scan(2);
  await scanner.keep();
  // Another shard fills two segments and is deleted, which leaves only these values in the old segments.
  for (let index = 1; journal.stats().blockBytes < 2.2 * journal.stats().segmentBytes; index++)
    await opened.durable(journal.append(makeBatch({ firstIndex: index, entryBytes: 2 ** 20 }), 9));
  await opened.durable(journal.deleteSublog(9));
  const [firstSegment] = files.kept.pathsOf(1);
  await until('the first segment is released', () => !existsSync(firstSegment) || undefined);
  assert.deepEqual(journal.sublogs(), [0]);
  await scanner.scan();
  await scanner.sweep();
  assert.ok(expected.equals(await valuesIn(files)));

  // After a restart, the scan finds the new places. The old segment is then no longer needed.
  const reopened = await BlobFiles.open(directory, IDENTITY.clusterId);
  const facts = { committedOnDisk: () => 3, refreshDurableTail: () => 3, isDurable: () => true, wants: () => true };
  const rescanner = new BulkScanner({ entries: new JournalStore(journal, 0), files: reopened, ...facts });
  await rescanner.scan();
  await rescanner.sweep();
  assert.deepEqual(files.kept.pathsOf(1).filter(existsSync), []);
  assert.ok(expected.equals(await valuesIn(reopened)));
});
