/** Batches that are built where they are sent from: sending one must not change what an earlier frame still holds. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import type { Append } from '../../src/core/messages.ts';
import { BATCH_HEADROOM_BYTES, decodeBatch, encodeBatch, encodeBatchInPlace } from '../../src/wire/batch/batch.ts';
import { EntryWriter, encodeEntry } from '../../src/wire/batch/entries.ts';
import { decodeMessage, encodeMessage } from '../../src/wire/message.ts';
import { MESSAGES } from './samples.ts';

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
