/** Building batches in memory that is used again, and walking their entries, against the codec that links use. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { crc32c } from '../../src/base/addon/addon.ts';
import type { Append } from '../../src/core/messages.ts';
import type { Batch } from '../../src/core/types.ts';
import {
  BATCH_HEADROOM_BYTES,
  BatchCursor,
  batchBody,
  decodeBatch,
  decodeBatches,
  encodeBatch,
  encodeBatchInPlace,
} from '../../src/wire/batch/batch.ts';
import { BatchStage } from '../../src/wire/batch/batch-stage.ts';
import { EntryWriter, encodeEntry, iterateEntries } from '../../src/wire/batch/entries.ts';
import { decodeMessage, encodeMessage } from '../../src/wire/message.ts';
import { prefixes } from './frames.ts';
import { MESSAGES } from './samples.ts';

const entry = fc.oneof(fc.uint8Array({ maxLength: 40 }), fc.uint8Array({ minLength: 4000, maxLength: 9000 }));
const batches = fc.array(fc.array(entry, { minLength: 1, maxLength: 8 }), { minLength: 1, maxLength: 4 });

test('staged batches are ones that the codec knows once they are sealed, whatever the stage held before', () => {
  const stage = new BatchStage();
  fc.assert(
    fc.property(batches, fc.integer({ min: 1, max: 2 ** 40 }), (given, firstIndex) => {
      stage.clear();
      for (const [at, entries] of given.entries()) {
        stage.begin(0, at + 1, firstIndex + at);
        for (const each of entries) stage.add(each);
      }
      stage.close();
      const decoded = decodeBatches(seal(stage));
      assert.deepEqual(
        decoded.map(({ kind, term, firstIndex: first, count }) => [kind, term, first, count]),
        given.map((entries, at) => ['command', at + 1, firstIndex + at, entries.length]),
      );
      for (const [at, entries] of given.entries()) {
        assert.deepEqual([...iterateEntries(batchBody((decoded[at] as Batch).bytes))], entries);
      }
    }),
    { numRuns: 300 },
  );
});

/** A copy of what is staged with the checksums that the engine writes. */
function seal(stage: BatchStage): Uint8Array {
  const bytes = stage.bytes.slice(0, stage.byteLength);
  const view = new DataView(bytes.buffer);
  for (let at = 0; at < bytes.length; ) {
    const end = at + 56 + view.getUint32(at + 44, true);
    view.setUint32(at + 48, crc32c(bytes, at + 56, end), true);
    view.setUint32(at + 52, crc32c(bytes, at, at + 52), true);
    at = end;
  }
  return bytes;
}

function build(entries: readonly Uint8Array[], firstIndex: number): Buffer {
  const stage = new BatchStage();
  stage.begin(9, 1, firstIndex);
  for (const each of entries) stage.add(each);
  stage.close();
  return Buffer.from(seal(stage));
}

test('a cursor gives the entries of batches back to back with their indexes', () => {
  fc.assert(
    fc.property(batches, (given) => {
      let index = 2 ** 33;
      const expected: [number, Uint8Array][] = [];
      const bytes = Buffer.concat(
        given.map((entries) => {
          const firstIndex = index;
          for (const each of entries) expected.push([index++, each]);
          return build(entries, firstIndex);
        }),
      );
      const cursor = new BatchCursor(new Uint8Array(bytes));
      const found: [number, Uint8Array][] = [];
      for (let next = cursor.next(); next !== null; next = cursor.next()) found.push([cursor.index, next]);
      assert.deepEqual(found, expected);
    }),
  );
});

test('N05: a cursor over bytes that were cut or are no batch throws BAD_BATCH and reads past nothing', () => {
  const whole = build([new Uint8Array(20), new Uint8Array(0), new Uint8Array(7)], 1);
  const walk = (bytes: Uint8Array): void => {
    const cursor = new BatchCursor(bytes);
    while (cursor.next() !== null);
  };
  walk(whole);
  for (const cut of prefixes(whole)) if (cut.length > 0) assert.throws(() => walk(cut), { code: 'BAD_BATCH' });
  whole[0] = 0;
  assert.throws(() => walk(whole), { code: 'BAD_BATCH' });
});

// Batches that are built where they are sent from: sending one must not change what an earlier frame still holds.

const PLACE = { kind: 'command', term: MESSAGES.append.term, firstIndex: 8, timestampMillis: 5 } as const;
const PREVIOUS = { index: 7, term: 1 };
const entries = fc.array(fc.uint8Array({ maxLength: 9000 }), { minLength: 1, maxLength: 6 });

test('a batch built in place has the bytes of one that was copied together, whatever its buffer began with', () => {
  fc.assert(
    fc.property(entries, fc.nat(40_000), (given, initialBytes) => {
      const writer = new EntryWriter(initialBytes, BATCH_HEADROOM_BYTES);
      for (const entry of given) writer.append(entry);
      const batch = encodeBatchInPlace(writer, PLACE);
      const body = Buffer.concat(given.map(encodeEntry));
      assert.deepEqual(Buffer.from(batch.bytes), encodeBatch({ ...PLACE, count: given.length, body }).bytes);
      assert.deepEqual(decodeBatch(batch.bytes), batch);
      assert.equal(writer.byteLength, 0);
    }),
  );
});

test('the first frame of a batch takes no copy, and a second frame leaves it as it was', () => {
  const writer = new EntryWriter(0, BATCH_HEADROOM_BYTES);
  writer.append(Buffer.from('written once'));
  const batch = encodeBatchInPlace(writer, PLACE);
  const sent = (commit: number): Append => ({ ...MESSAGES.append, prev: PREVIOUS, batches: [batch], commit });
  const first = encodeMessage(sent(3));
  const second = encodeMessage(sent(7)); // the first may still wait in the queue of a slow link
  assert.equal(first.buffer, batch.bytes.buffer);
  assert.deepEqual(decodeMessage(first), sent(3));
  assert.deepEqual(decodeMessage(second), sent(7));
});

test('a small section does not keep the large buffer that it was written into', () => {
  const writer = new EntryWriter(1_000_000);
  writer.append(Buffer.from('small'));
  assert.ok(writer.take().section.buffer.byteLength < 100_000);
});
