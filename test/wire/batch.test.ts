/**
 * Tests the encoding of batches and their entries, with random round trips and with cut, corrupted and forged bytes.
 */

import assert from 'node:assert/strict';
import { describe, it, test } from 'node:test';
import { crc32c } from '../../src/base/addon/addon.ts';
import { MAX_BATCH_BYTES, MAX_ENTRY_BYTES, MAX_INTEGER, MAX_SCRIBES } from '../../src/core/limits.ts';
import type { Append } from '../../src/core/messages.ts';
import {
  BATCH_HEADROOM_BYTES,
  batchSection,
  decodeBatch,
  decodeBatches,
  encodeBatch,
  encodeBatchInPlace,
  encodeConfigurationBatch,
  encodeRestoreMark,
  MAX_SECTION_BYTES,
} from '../../src/wire/batch/batch.ts';
import { BatchCursor } from '../../src/wire/batch/batch-cursor.ts';
import { BatchStage, SPLIT_BYTES, unfinishedFromOf } from '../../src/wire/batch/batch-stage.ts';
import { countEntries, EntryWriter, encodeEntry, iterateEntries } from '../../src/wire/batch/entries.ts';
import { BATCH_HEADER_BYTES } from '../../src/wire/batch/envelope.ts';
import { decodeMessage, encodeMessage } from '../../src/wire/message.ts';
import { fc } from '../harness/property.ts';
import { batch, bytes } from './arbitraries.ts';
import { bitFlips, forgeBatch, prefixes } from './frames.ts';
import { BATCHES, MESSAGES } from './samples.ts';

const BAD_BATCH = { code: 'BAD_BATCH' };
const place = { term: 3, firstIndex: 10, timestampMillis: 5 };

describe('batch codec', () => {
  it('the checksum is CRC32C', () => assert.equal(crc32c(Buffer.from('123456789')), 0xe3069283));

  it('a batch decodes to what was encoded, at any offset', () => {
    fc.assert(
      fc.property(batch, fc.nat(20), (built, offset) => {
        assert.deepEqual(decodeBatch(Buffer.concat([Buffer.alloc(offset), built.bytes]), offset), built);
      }),
      { numRuns: 1000 },
    );
  });

  it('concatenated batches decode in order, without a copy', () => {
    fc.assert(
      fc.property(fc.array(batch, { maxLength: 5 }), (built) => {
        const joined = Buffer.concat(built.map((each) => each.bytes));
        const decoded = decodeBatches(joined);
        assert.deepEqual(decoded, built);
        for (const each of decoded) assert.equal(each.bytes.buffer, joined.buffer);
      }),
    );
  });

  it('a section given in pieces encodes like the same section given whole', () => {
    const pieces = ['a', 'bb', ''].map((text) => encodeEntry(Buffer.from(text)));
    const joined = encodeBatch({ ...place, kind: 'command', count: 3, section: pieces });
    const whole = encodeBatch({ ...place, kind: 'command', count: 3, section: Buffer.concat(pieces) });
    assert.deepEqual(joined, whole);
    assert.deepEqual(
      [...iterateEntries(batchSection(joined.bytes))].map((entry) => Buffer.from(entry).toString()),
      ['a', 'bb', ''],
    );
  });

  it('N02: a batch cut at any byte is refused', () => {
    for (const { bytes: whole } of Object.values(BATCHES)) {
      for (const prefix of prefixes(whole)) {
        assert.throws(() => decodeBatch(prefix), BAD_BATCH);
        if (prefix.length > 0) assert.throws(() => decodeBatches(prefix), BAD_BATCH);
      }
    }
  });

  it('N04: a batch with any one bit wrong is refused', () => {
    for (const { bytes: whole } of Object.values(BATCHES)) {
      for (const { bytes: flipped, bit } of bitFlips(whole)) {
        assert.throws(() => decodeBatch(flipped), BAD_BATCH, `bit ${bit} went unnoticed`);
      }
    }
  });

  const forged: [string, (bytes: Buffer) => void][] = [
    ['another magic', (bytes) => bytes.writeUInt32LE(0x54414254, 0)],
    ['another version', (bytes) => bytes.writeUInt8(2, 4)],
    ['an unknown kind', (bytes) => bytes.writeUInt8(6, 5)],
    ['flags', (bytes) => bytes.writeUInt16LE(1, 6)],
    ['another sublog', (bytes) => bytes.writeUInt32LE(1, 8)],
    ['a sublog of 2^53', (bytes) => bytes.writeBigUInt64LE(2n ** 53n, 8)],
    ['term 0', (bytes) => bytes.writeBigUInt64LE(0n, 16)],
    ['a term of 2^53', (bytes) => bytes.writeBigUInt64LE(2n ** 53n, 16)],
    ['first index 0', (bytes) => bytes.writeBigUInt64LE(0n, 24)],
    ['a first index of 2^63', (bytes) => bytes.writeBigUInt64LE(2n ** 63n, 24)],
    ['entries beyond 2^53', (bytes) => bytes.writeBigUInt64LE(BigInt(MAX_INTEGER) - 1n, 24)],
    ['a timestamp of 2^64-1', (bytes) => bytes.writeBigUInt64LE(2n ** 64n - 1n, 32)],
    ['no entries', (bytes) => bytes.writeUInt32LE(0, 40)],
    ['one entry fewer than it holds', (bytes) => bytes.writeUInt32LE(2, 40)],
    ['one entry more than it holds', (bytes) => bytes.writeUInt32LE(4, 40)],
    ['2^32-1 entries', (bytes) => bytes.writeUInt32LE(2 ** 32 - 1, 40)],
    ['a section beyond its bytes', (bytes) => bytes.writeUInt32LE(bytes.length, 44)],
    ['a section of 2^32-1', (bytes) => bytes.writeUInt32LE(2 ** 32 - 1, 44)],
    ['an entry beyond its section', (bytes) => bytes.writeUInt32LE(1000, BATCH_HEADER_BYTES)],
    ['an entry of 2^32-1', (bytes) => bytes.writeUInt32LE(2 ** 32 - 1, BATCH_HEADER_BYTES)],
  ];
  for (const [what, change] of forged) {
    it(`N03 N05 N20: ${what} is refused though the checksums match`, () => {
      assert.throws(() => decodeBatch(forgeBatch(BATCHES.command.bytes, change)), BAD_BATCH);
    });
  }

  it('N05: a malformed no-op or restore mark is refused', () => {
    const two = Buffer.concat([encodeEntry(new Uint8Array(0)), encodeEntry(new Uint8Array(0))]);
    const forgeries = [
      encodeBatch({ ...place, kind: 'noop', count: 2, section: two }),
      encodeBatch({ ...place, kind: 'noop', count: 1, section: encodeEntry(Buffer.from('x')) }),
      encodeRestoreMark(place, { lastIndex: place.firstIndex, holds: false }),
    ];
    for (const { bytes: forgery } of forgeries) assert.throws(() => decodeBatch(forgery), BAD_BATCH);
  });

  it('N05: a configuration batch whose entry is no configuration is refused', () => {
    const asConfiguration = (entries: Uint8Array) =>
      decodeBatch(
        forgeBatch(encodeBatch({ ...place, kind: 'command', count: 1, section: entries }).bytes, (all) =>
          all.writeUInt8(2, 5),
        ),
      );
    for (const text of ['', '{}', '\u0001\u0000', '\u0002\u0001', '\u0001\u0010']) {
      assert.throws(() => asConfiguration(encodeEntry(Buffer.from(text, 'latin1'))), BAD_BATCH);
    }
  });

  it('a configuration of more scribes than the limit is refused', () => {
    const scribes = Array.from({ length: MAX_SCRIBES + 1 }, (_, number) => ({
      scribeId: `s${number}`,
      storageUuid: number.toString(16).padStart(32, '0'),
      address: `127.0.0.1:${number}`,
    }));
    assert.throws(() => encodeConfigurationBatch(place, { scribes }), BAD_BATCH);
    assert.equal(
      encodeConfigurationBatch(place, { scribes: scribes.slice(1) }).configuration?.scribes.length,
      MAX_SCRIBES,
    );
  });

  it('a batch may have exactly the maximum size, and one byte more throws TOO_LARGE', () => {
    const writer = new EntryWriter();
    for (let entry = 0; entry < 3; entry += 1) writer.append(new Uint8Array(MAX_ENTRY_BYTES));
    writer.append(new Uint8Array(MAX_SECTION_BYTES - writer.byteLength - 4));
    const { count, section } = writer.take();
    const built = encodeBatch({ ...place, kind: 'command', count, section });
    assert.equal(built.bytes.length, MAX_BATCH_BYTES);
    assert.deepEqual(decodeBatch(built.bytes), built);
    const entries = [section, new Uint8Array(1)];
    assert.throws(() => encodeBatch({ ...place, kind: 'command', count, section: entries }), { code: 'TOO_LARGE' });
  });
});

describe('entry section', () => {
  it("holds the appended entries, whatever the initial size of the writer's buffer", () => {
    fc.assert(
      fc.property(fc.array(bytes, { maxLength: 8 }), fc.integer({ min: 4, max: 100 }), (entries, initialBytes) => {
        const writer = new EntryWriter(initialBytes);
        for (const entry of entries) writer.append(entry);
        const { count, section } = writer.take();
        assert.equal(count, entries.length);
        assert.equal(countEntries(section), count);
        assert.deepEqual(
          [...iterateEntries(section)].map((entry) => Uint8Array.from(entry)),
          entries,
        );
      }),
    );
  });

  it('stays unchanged after it is taken, even when it is appended to the next section', () => {
    const writer = new EntryWriter(8);
    writer.append(Buffer.from('first'));
    const first = writer.take();
    const copy = Buffer.from(first.section);
    writer.append(Buffer.from('x'));
    writer.appendSection(first.section, first.count);
    const second = writer.take();
    assert.deepEqual(Buffer.from(first.section), copy);
    assert.equal(second.count, 2);
    assert.equal(countEntries(second.section), 2);
    assert.deepEqual(writer.take(), { count: 0, section: Buffer.alloc(0) });
  });

  it('N05: is never read past its end, whatever bytes it holds', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 64 }), (raw) => {
        const count = countEntries(raw);
        if (count < 0) assert.throws(() => [...iterateEntries(raw)], BAD_BATCH);
        else assert.equal([...iterateEntries(raw)].length, count);
      }),
      { numRuns: 2000 },
    );
  });

  it('refuses an oversized entry, both when writing and when reading', () => {
    const writer = new EntryWriter();
    assert.throws(() => writer.append(new Uint8Array(MAX_ENTRY_BYTES + 1)), { code: 'TOO_LARGE' });
    const section = Buffer.alloc(4 + MAX_ENTRY_BYTES + 1);
    section.writeUInt32LE(MAX_ENTRY_BYTES + 1, 0);
    assert.equal(countEntries(section), -1);
  });
});

// `BatchStage` builds batches in reused memory, and `BatchCursor` walks their entries. Both must agree with the codec.

const entry = fc.oneof(fc.uint8Array({ maxLength: 40 }), fc.uint8Array({ minLength: 4000, maxLength: 9000 }));
const batches = fc.array(fc.array(entry, { minLength: 1, maxLength: 8 }), { minLength: 1, maxLength: 4 });

test('a reused stage splits appends into small batches, which say where an append goes on', () => {
  const stage = new BatchStage();
  fc.assert(
    fc.property(batches, fc.integer({ min: 1, max: 2 ** 40 }), fc.boolean(), (appends, firstIndex, isEncoded) => {
      stage.clear();
      stage.begin(0, 7, firstIndex);
      for (const entries of appends)
        if (isEncoded) stage.addSection(Buffer.concat(entries.map(encodeEntry)));
        else for (const [position, each] of entries.entries()) stage.add(each, position);
      stage.close();
      const positions = appends.flatMap((entries) => entries.map((_, position) => position));
      const found: Uint8Array[] = [];
      for (const { kind, term, firstIndex: first, bytes } of decodeBatches(seal(stage))) {
        assert.deepEqual([kind, term, first], ['command', 7, firstIndex + found.length]);
        found.push(...iterateEntries(batchSection(bytes)));
        assert.ok(bytes.length <= SPLIT_BYTES);
        const unfinished = positions[found.length] ?? 0;
        assert.equal(unfinishedFromOf(bytes), unfinished && firstIndex + found.length - unfinished);
      }
      assert.deepEqual(found, appends.flat());
    }),
    { numRuns: 300 },
  );
});

/** Returns a copy of the staged bytes, with the checksums that the native journal would add. */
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

test('a cursor yields the entries of concatenated batches with their indexes', () => {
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
      while (cursor.next()) found.push([cursor.index, new Uint8Array(cursor.keep())]);
      assert.deepEqual(found, expected);
    }),
  );
});

test('N05: a cursor throws BAD_BATCH on a truncated batch or a wrong magic number', () => {
  const whole = build([new Uint8Array(20), new Uint8Array(0), new Uint8Array(7)], 1);
  const walk = (bytes: Uint8Array): void => {
    const cursor = new BatchCursor(bytes);
    while (cursor.next());
  };
  walk(whole);
  for (const cut of prefixes(whole)) if (cut.length > 0) assert.throws(() => walk(cut), { code: 'BAD_BATCH' });
  whole[0] = 0;
  assert.throws(() => walk(whole), { code: 'BAD_BATCH' });
});

// A batch can be built in the buffer from which it is sent. Sending it again must not change an earlier frame.

const PLACE = { kind: 'command', term: MESSAGES.append.term, firstIndex: 8, timestampMillis: 5 } as const;
const PREVIOUS = { index: 7, term: 1 };
const entries = fc.array(fc.uint8Array({ maxLength: 9000 }), { minLength: 1, maxLength: 6 });

test('a batch built in place has the same bytes as a copied batch, for any initial buffer size', () => {
  fc.assert(
    fc.property(entries, fc.nat(40_000), (given, initialBytes) => {
      const writer = new EntryWriter(initialBytes, BATCH_HEADROOM_BYTES);
      for (const entry of given) writer.append(entry);
      const batch = encodeBatchInPlace(writer, PLACE);
      const entries = Buffer.concat(given.map(encodeEntry));
      assert.deepEqual(
        Buffer.from(batch.bytes),
        encodeBatch({ ...PLACE, count: given.length, section: entries }).bytes,
      );
      assert.deepEqual(decodeBatch(batch.bytes), batch);
      assert.equal(writer.byteLength, 0);
    }),
  );
});

test('the first frame of a batch shares its buffer, and a second frame does not overwrite the first', () => {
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

test("a client's synthetic load cannot pass for a state hash", () => {
  const genuine = BATCHES['note-state-hash'];
  const writer = new EntryWriter(0, BATCH_HEADROOM_BYTES);
  for (const entry of iterateEntries(batchSection(genuine.bytes))) writer.append(entry);
  assert.equal(decodeBatch(encodeBatchInPlace(writer, genuine).bytes).note, undefined);
});
