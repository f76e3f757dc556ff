/** Tests batches with a body: their round trip, their heads, and cut, corrupted and forged bytes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32c } from '../../src/base/addon/addon.ts';
import { isStub } from '../../src/core/types.ts';
import {
  BULK_HEADROOM_BYTES,
  batchSection,
  contentOf,
  cutBatch,
  decodeBatch,
  encodeBulkInPlace,
} from '../../src/wire/batch/batch.ts';
import { headBytesOf } from '../../src/wire/batch/body.ts';
import { ENTRY_HEADER_BYTES, entryLength, outOfLineValueAt } from '../../src/wire/batch/entries.ts';
import { fc } from '../harness/property.ts';
import { bitFlips, forgeBatch, prefixes } from './frames.ts';
import { batchWithBody } from './samples.ts';

const BAD_BATCH = { code: 'BAD_BATCH' };
const AT = { term: 3, firstIndex: 10, timestampMillis: 0x0102 };
const SMALL = batchWithBody(AT, 9, 100, Buffer.alloc(20, 1), Buffer.alloc(30, 2));

test('each command finds its value in the body, with the time of the batch, and the head has all commands', () => {
  const sizes = fc.array(fc.integer({ min: 12, max: 9000 }), { minLength: 1, maxLength: 40 });
  fc.assert(
    fc.property(sizes, fc.nat(100_000), (lengths, offset) => {
      const values = lengths.map((length, position) => Buffer.alloc(length, position + 1));
      const batch = decodeBatch(batchWithBody(AT, 9, offset, ...values).bytes);
      const head = decodeBatch(batch.stub!.bytes);
      assert.deepEqual([isStub(batch), isStub(head), head.place], [false, true, batch.place]);
      const section = batchSection(head.bytes);
      assert.deepEqual(section, batchSection(batch.bytes));
      let at = 0;
      for (const value of values) {
        const place = outOfLineValueAt(section, at)!;
        value.writeBigUInt64LE(BigInt(AT.timestampMillis), 4);
        assert.deepEqual([place.dataBlob, place.isTimed], [9, true]);
        assert.ok(
          value.equals(
            contentOf(batch)
              .subarray(place.offset - offset)
              .subarray(0, place.length),
          ),
        );
        at += ENTRY_HEADER_BYTES + entryLength(section, at);
      }
      assert.equal(at, section.length);
    }),
  );
});

test('a bulk batch is encoded alike in memory that has held a batch with a body', () => {
  const end = BULK_HEADROOM_BYTES;
  const seal = (memory: Buffer) => encodeBulkInPlace(AT, { dataBlob: 0, offset: 0, length: 0 }, memory.subarray(end));
  const clean = seal(Buffer.alloc(end));
  const used = Buffer.alloc(end);
  used.set(SMALL.bytes.subarray(0, clean.bytes.length), end - clean.bytes.length);
  assert.deepEqual(seal(used).bytes, clean.bytes);
});

test('a batch or a head that is cut, or has any one bit wrong, is refused', () => {
  for (const { bytes } of [SMALL, SMALL.stub!]) {
    for (const prefix of prefixes(bytes)) assert.throws(() => decodeBatch(prefix), BAD_BATCH);
    for (const flipped of bitFlips(bytes)) assert.throws(() => decodeBatch(flipped.bytes), BAD_BATCH);
  }
});

test('a head with right checksums is refused or consistent, whatever its fields say', () => {
  const headBytes = headBytesOf(SMALL.bytes);
  const changes = fc.array(fc.tuple(fc.integer({ min: 60, max: headBytes - 1 }), fc.nat(255)), {
    minLength: 1,
    maxLength: 4,
  });
  fc.assert(
    fc.property(changes, (bytes) => {
      const forged = forgeBatch(SMALL.bytes, (batch) => {
        for (const [at, value] of bytes) batch[at] = value;
        batch.writeUInt32LE(crc32c(batch, 60, Math.min(batch.length, headBytesOf(batch))), 56);
      });
      let batch: ReturnType<typeof decodeBatch>;
      try {
        batch = decodeBatch(forged);
      } catch (error) {
        return assert.equal((error as { code?: string }).code, 'BAD_BATCH');
      }
      assert.ok(isStub(batch) || contentOf(batch).length === batch.place!.length);
    }),
    { numRuns: 5000 },
  );
});

test('a batch that is cut between its commands keeps its whole body', () => {
  const cut = decodeBatch(cutBatch(SMALL, AT.firstIndex).bytes);
  assert.deepEqual([cut.count, cut.place, contentOf(cut)], [1, SMALL.place, contentOf(SMALL)]);
});
