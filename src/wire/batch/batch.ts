/**
 * Encodes and decodes the kinds of batch that a cluster logs. A batch is encoded once, and all links and disks carry the
 * same bytes. envelope.ts has the layout. Readers reject a batch with a wrong checksum or structure (BAD_BATCH, R29).
 *
 * Three kinds of batches have a special section. A no-op batch stores a single entry, but occupies `count` indexes of the
 * log. A batch of commands may have a body, in the format of body.ts. A bulk batch holds a piece of an out-of-line
 * value, in the format of bulk.ts.
 */

import { crc32c } from '../../base/addon/addon.ts';
import { bufferView } from '../../base/bytes.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { assert } from '../../core/assert.ts';
import { MAX_BATCH_BYTES, MAX_INTEGER } from '../../core/limits.ts';
import {
  type Batch,
  type CodeUpgrade,
  type Configuration,
  type DataBlobRange,
  type EntryId,
  type Index,
  isBulk,
  isLoad,
  lastIndex,
  type ReplayNote,
  type RestoreMark,
} from '../../core/types.ts';
import { ByteReader, badFrame } from '../byte-reader.ts';
import { ByteWriter, putU32 } from '../byte-writer.ts';
import { type Codec, flag, struct, u64 } from '../codec.ts';
import { CONFIGURATION } from '../configuration.ts';
import { MACHINE_CODE, SET } from '../fields.ts';
import { FRAME_HEADROOM_BYTES, offerHeadroom } from '../frame.ts';
import { HEAD_ENTRIES_OFFSET, hasBody, headBytesOf, putHead, readHead } from './body.ts';
import { BULK_HEAD_BYTES, putBulkHead, readBulkHead } from './bulk.ts';
import {
  countEntries,
  ENTRY_HEADER_BYTES,
  type EntryWriter,
  encodeEntry,
  entryLength,
  sessionHeaderAt,
} from './entries.ts';
import {
  BATCH_HEADER_BYTES,
  type BatchHeader,
  badBatch,
  HEADER_CRC_OFFSET,
  KIND_OFFSET,
  KIND_WITH_BODY,
  KINDS,
  MAGIC,
  SECTION_CRC_OFFSET,
  VERSION,
  writeBatchHeader,
} from './envelope.ts';
import { defuseNote, encodeNoteSection, noteIn } from './replay-note.ts';
import { writeSessionHeader } from './session-header.ts';

/** Bytes that an EntryWriter must leave free in front of its entries for `encodeBatchInPlace`. */
export const BATCH_HEADROOM_BYTES = FRAME_HEADROOM_BYTES + BATCH_HEADER_BYTES;
export const MAX_SECTION_BYTES = MAX_BATCH_BYTES - BATCH_HEADER_BYTES;
/** The size of a stub, which is a bulk batch without its content (bulk.ts). Any content begins at this offset. */
const STUB_BYTES = BATCH_HEADER_BYTES + BULK_HEAD_BYTES;
/** Bytes that must be free in front of the content for `encodeBulkInPlace`. */
export const BULK_HEADROOM_BYTES = FRAME_HEADROOM_BYTES + STUB_BYTES;

const SKIP_BYTES = 8;
const EMPTY_ENTRY = encodeEntry(new Uint8Array(0));

/** Input of `encodeBatch`. `section` holds the encoded entries (see entries.ts), in one piece or several. */
export interface BatchParts extends BatchHeader {
  readonly section: Uint8Array | readonly Uint8Array[];
}

export type BatchPlace = Pick<BatchParts, 'term' | 'firstIndex' | 'timestampMillis'>;

/** Encodes a batch in a new buffer. Throws TOO_LARGE if the batch exceeds MAX_BATCH_BYTES. */
export function encodeBatch(parts: BatchParts): Batch {
  const pieces = parts.section instanceof Uint8Array ? [parts.section] : parts.section;
  let sectionBytes = 0;
  for (const piece of pieces) sectionBytes += piece.length;
  checkSectionBytes(sectionBytes);
  const bytes = Buffer.allocUnsafe(BATCH_HEADER_BYTES + sectionBytes);
  let end = BATCH_HEADER_BYTES;
  for (const piece of pieces) {
    bytes.set(piece, end);
    end += piece.length;
  }
  finishBatch(bytes, parts);
  const { kind, term, firstIndex, count, timestampMillis } = parts;
  const batch: Batch = { kind, term, firstIndex, count, timestampMillis, bytes };
  return kind === 'configuration' ? Object.assign(batch, { configuration: readLoggedConfiguration(batch) }) : batch;
}

/**
 * Turns the entries in `writer` into a batch without copying them, by writing the header in front of them. The writer
 * must have been created with BATCH_HEADROOM_BYTES of headroom.
 */
export function encodeBatchInPlace(writer: EntryWriter, place: Omit<BatchHeader, 'sublog' | 'count'>): Batch {
  assert(writer.headroomBytes >= BATCH_HEADROOM_BYTES, 'there is room for the headers in front of the entries');
  const { count, section } = writer.take();
  checkSectionBytes(section.length);
  const start = section.byteOffset - BATCH_HEADER_BYTES;
  const bytes = bufferView(section.buffer, start, BATCH_HEADER_BYTES + section.length);
  const { kind, term, firstIndex, timestampMillis } = place;
  const batch: Batch = { kind, term, firstIndex, count, timestampMillis, bytes };
  if (kind === 'synthetic') defuseNote(section);
  finishBatch(bytes, batch);
  offerHeadroom(bytes);
  return batch;
}

/**
 * Turns `content` into a bulk batch without copying it. The headers overwrite the memory in front of `content`, so
 * BULK_HEADROOM_BYTES must be free there.
 *
 * @param at The batch's term, index and timestamp.
 * @param place Where the content belongs in a data blob.
 */
export function encodeBulkInPlace(at: BatchPlace, place: DataBlobRange, content: Uint8Array): Batch {
  const kind = 'outOfLineValue';
  assert(content.byteOffset >= STUB_BYTES, 'there is room for the headers in front of bulk content');
  const bytes = Buffer.from(
    content.buffer as ArrayBuffer,
    content.byteOffset - STUB_BYTES,
    STUB_BYTES + content.length,
  );
  const batch = withStub(finishBulk({ kind, ...at, count: 1, bytes }, place));
  offerHeadroom(bytes);
  return batch;
}

function finishBulk(batch: Batch, place: DataBlobRange): Batch {
  putBulkHead(batch.bytes.subarray(BATCH_HEADER_BYTES), place);
  finishBatch(batch.bytes, batch);
  return Object.assign(batch, { place });
}

/**
 * Turns `bytes` into a batch of commands with a body, without copying it. `bytes` already holds the entries at the
 * offset HEAD_ENTRIES_OFFSET, and behind them the body with its checksums. For a stub, it ends after the entries.
 */
export function finishWithBody(
  bytes: Uint8Array,
  { term, firstIndex, timestampMillis, count }: Omit<BatchHeader, 'kind'>,
  place: DataBlobRange,
  entriesBytes: number,
): Batch {
  checkSectionBytes(bytes.length - BATCH_HEADER_BYTES);
  putHead(bytes, place, entriesBytes);
  const batch = withBody({ kind: 'command', term, firstIndex, count, timestampMillis, bytes }, place);
  finishBatch(bytes, batch, KIND_WITH_BODY);
  return batch;
}

/** Attaches the place of its body to a batch of commands, and also its stub unless the batch is a stub itself. */
function withBody(batch: Batch, place: DataBlobRange): Batch {
  const { kind, term, firstIndex, count, timestampMillis } = batch;
  const headBytes = headBytesOf(batch.bytes);
  if (batch.bytes.length === headBytes) return Object.assign(batch, { place });
  const bytes = Buffer.allocUnsafe(headBytes);
  bytes.set(batch.bytes.subarray(0, headBytes));
  const stub: Batch = { kind, term, firstIndex, count, timestampMillis, bytes, place };
  finishBatch(bytes, stub, KIND_WITH_BODY);
  return { kind, term, firstIndex, count, timestampMillis, bytes: batch.bytes, place, stub };
}

/** Returns the bytes that a whole batch adds to a data blob, as a view. The batch must have a `place`. */
export function contentOf({ bytes, place, stub }: Batch): Uint8Array {
  const start = stub?.bytes.length ?? bytes.length;
  return bytes.subarray(start, start + place!.length);
}

/** Attaches the stub to a bulk batch, unless the batch is a stub itself. */
const withStub = (batch: Batch): Batch =>
  batch.bytes.length === STUB_BYTES
    ? batch
    : Object.assign(batch, { stub: finishBulk({ ...batch, bytes: Buffer.allocUnsafe(STUB_BYTES) }, batch.place!) });

function checkSectionBytes(bytes: number): void {
  if (bytes <= MAX_SECTION_BYTES) return;
  throw new ScriptoriumError('TOO_LARGE', `a batch section has ${bytes} bytes; the limit is ${MAX_SECTION_BYTES}`);
}

/** Writes the header and both checksums of a batch. `bytes` already holds the section. */
function finishBatch(bytes: Uint8Array, header: BatchHeader, storedKind?: typeof KIND_WITH_BODY): void {
  writeBatchHeader(bytes, 0, bytes.length, header);
  if (storedKind !== undefined) bytes[KIND_OFFSET] = storedKind;
  putU32(bytes, SECTION_CRC_OFFSET, crc32c(bytes, BATCH_HEADER_BYTES, bytes.length));
  putU32(bytes, HEADER_CRC_OFFSET, crc32c(bytes, 0, HEADER_CRC_OFFSET));
}

/** Encodes the no-op batch that a new leader appends first (R11). The batch occupies `count` indexes of the log. */
export const encodeNoopBatch = (place: BatchPlace, count = 1): Batch =>
  encodeBatch({ ...place, kind: 'noop', count, section: EMPTY_ENTRY });

const RESTORE_MARK: Codec<RestoreMark> = struct({ lastIndex: u64, holds: flag });

/**
 * Encodes the entry that marks where a restore started a new cluster. The entry is a no-op that carries `restored` as
 * its content. Scribes and Raft treat it like any other no-op, but state machines are notified of the restore.
 */
export function encodeRestoreMark(place: BatchPlace, restored: RestoreMark): Batch {
  const section = encodeEntry(RESTORE_MARK.encode(restored));
  return Object.assign(encodeBatch({ ...place, kind: 'noop', count: 1, section }), { restored });
}

export const encodeConfigurationBatch = (place: BatchPlace, configuration: Configuration): Batch =>
  encodeBatch({ ...place, kind: 'configuration', count: 1, section: encodeEntry(CONFIGURATION.encode(configuration)) });

/** Encodes a batch that makes all workers skip the entry at `index`. Its only entry holds this index as a u64. */
export function encodeSkipBatch(place: BatchPlace, index: Index): Batch {
  const writer = new ByteWriter(SKIP_BYTES);
  writer.u64(index);
  const section = encodeEntry(writer.written());
  return Object.assign(encodeBatch({ ...place, kind: 'skip', count: 1, section }), { skipped: index });
}

const CODE_UPGRADE: Codec<CodeUpgrade> = struct({
  from: MACHINE_CODE,
  to: MACHINE_CODE,
  replays: SET,
});

/** Encodes a code upgrade. Its only entry names the old and the new module of the state machine. */
export function encodeCodeUpgradeBatch(place: BatchPlace, codeUpgrade: CodeUpgrade): Batch {
  const section = encodeEntry(CODE_UPGRADE.encode(codeUpgrade));
  return Object.assign(encodeBatch({ ...place, kind: 'codeUpgrade', count: 1, section }), { codeUpgrade });
}

/**
 * Encodes a replay note, with which other workers check their own results against the leader's (replay-note.ts).
 *
 * A busy log gets a note every second. With a spread in place of `Object.assign`, Node.js 20 would give these batches ever
 * new hidden classes, and V8 would discard the optimized code of the functions that handle batches.
 */
export function encodeNoteBatch(place: BatchPlace, note: ReplayNote): Batch {
  const section = encodeNoteSection(note);
  return Object.assign(encodeBatch({ ...place, kind: 'synthetic', count: 1, section }), { note });
}

/** Returns the encoded entries of an encoded batch, as a view. */
export const batchSection = (batchBytes: Uint8Array): Uint8Array =>
  hasBody(batchBytes)
    ? batchBytes.subarray(HEAD_ENTRIES_OFFSET, headBytesOf(batchBytes))
    : batchBytes.subarray(BATCH_HEADER_BYTES);

/** Decodes the batch at `offset`. The result contains views of `bytes`. Throws BAD_BATCH if the batch is invalid. */
export function decodeBatch(bytes: Uint8Array, offset = 0): Batch {
  if (bytes.length - offset < BATCH_HEADER_BYTES) throw badBatch('its header is truncated');
  const reader = new ByteReader(bytes, offset, offset + BATCH_HEADER_BYTES);
  if (reader.u32() !== MAGIC) throw badBatch('its magic number is wrong');
  if (reader.u8() !== VERSION) throw badBatch('it is of another version');
  const storedKind = reader.u8();
  const kind = storedKind === KIND_WITH_BODY ? 'command' : KINDS[storedKind];
  if (kind === undefined || reader.u16() !== 0) throw badBatch('its kind or flags are unknown');
  if (integer(reader) !== 0) throw badBatch('its sublog must be 0');
  const term = integer(reader);
  const firstIndex = integer(reader);
  const timestampMillis = integer(reader);
  const count = reader.u32();
  const sectionBytes = reader.u32();
  const sectionCrc = reader.u32();
  if (crc32c(bytes, offset, offset + HEADER_CRC_OFFSET) !== reader.u32()) throw badBatch('its header is damaged');
  if (sectionBytes > MAX_SECTION_BYTES) throw badBatch('it exceeds the size limit');
  const sectionStart = offset + BATCH_HEADER_BYTES;
  const end = sectionStart + sectionBytes;
  if (end > bytes.length) throw badBatch('its section is truncated');
  if (crc32c(bytes, sectionStart, end) !== sectionCrc) throw badBatch('its section is damaged');
  const batch: Batch = { kind, term, firstIndex, count, timestampMillis, bytes: bytes.subarray(offset, end) };
  const bodyPlace = storedKind === KIND_WITH_BODY ? readHead(batch.bytes) : undefined;
  checkSense(batch);
  if (bodyPlace !== undefined) return withBody(batch, bodyPlace);
  if (isBulk(kind))
    return withStub(Object.assign(batch, { place: asBadBatch(() => readBulkHead(batchSection(batch.bytes))) }));
  if (kind === 'noop' && sectionBytes > ENTRY_HEADER_BYTES)
    return Object.assign(batch, { restored: readRestoreMark(batch) });
  const note = kind === 'synthetic' && count === 1 ? noteIn(batchSection(batch.bytes)) : undefined;
  if (note !== undefined) return Object.assign(batch, { note });
  if (kind === 'skip') return Object.assign(batch, { skipped: readSkipped(batch) });
  if (kind === 'codeUpgrade') return Object.assign(batch, { codeUpgrade: readCodeUpgrade(batch) });
  return kind === 'configuration' ? Object.assign(batch, { configuration: readLoggedConfiguration(batch) }) : batch;
}

/** Decodes consecutive batches that together fill `bytes`. The results are views of `bytes`. Throws BAD_BATCH. */
export function decodeBatches(bytes: Uint8Array): Batch[] {
  const batches: Batch[] = [];
  let offset = 0;
  while (offset < bytes.length) {
    const batch = decodeBatch(bytes, offset);
    batches.push(batch);
    offset += batch.bytes.length;
  }
  return batches;
}

/** Throws BAD_BATCH for impossible contents, such as no entries, even if the checksums are right (N05, N20). */
function checkSense(batch: Batch): void {
  if (batch.term === 0 || batch.firstIndex === 0) throw badBatch('its term or first index is 0');
  if (batch.count === 0 || batch.firstIndex > MAX_INTEGER - batch.count)
    throw badBatch('its entry count is 0 or too large');
  const stored = batch.kind === 'noop' ? 1 : batch.count;
  const found = isBulk(batch.kind) ? 1 : countEntries(batchSection(batch.bytes), true);
  if (found !== stored) throw badBatch('its entries do not match its entry count');
  if (!isLoad(batch.kind) && stored !== 1) throw badBatch('a batch of this kind must have exactly one entry');
}

function readRestoreMark(batch: Batch): RestoreMark {
  const mark = asBadBatch(() => RESTORE_MARK.decode(batchSection(batch.bytes).subarray(ENTRY_HEADER_BYTES)));
  if (batch.count !== 1 || mark.lastIndex >= batch.firstIndex) throw badBatch('its restore mark is invalid');
  return mark;
}

function readSkipped(batch: Batch): Index {
  const reader = new ByteReader(batchSection(batch.bytes).subarray(ENTRY_HEADER_BYTES));
  const skipped = integer(reader);
  asBadBatch(() => reader.end());
  if (skipped === 0 || skipped >= batch.firstIndex) throw badBatch('the entry to skip must precede the batch');
  return skipped;
}

function readCodeUpgrade(batch: Batch): CodeUpgrade {
  return asBadBatch(() => CODE_UPGRADE.decode(batchSection(batch.bytes).subarray(ENTRY_HEADER_BYTES)));
}

function readLoggedConfiguration(batch: Batch): Configuration {
  const entry = batchSection(batch.bytes).subarray(ENTRY_HEADER_BYTES);
  return asBadBatch(() => CONFIGURATION.decode(entry));
}

const integer = (reader: ByteReader): number => asBadBatch(() => reader.u64());

function asBadBatch<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (isScriptoriumError(error)) throw badBatch(error.message);
    throw error;
  }
}

/**
 * Checks that `batches` follow the entry `prev` and each other without gaps, and that their terms never decrease (N20).
 * Throws BAD_FRAME otherwise. If `prev` is null, the first batch may begin anywhere. Returns the id of the last entry.
 */
export function checkAdjacent(prev: EntryId | null, batches: readonly Batch[]): EntryId {
  let end = prev;
  for (const batch of batches) {
    if (end !== null && batch.firstIndex !== end.index + 1) throw badFrame('its batches are not consecutive');
    if (end !== null && batch.term < end.term) throw badFrame('the terms of its batches decrease');
    end = { index: lastIndex(batch), term: batch.term };
  }
  return end ?? { index: 0, term: 0 };
}

/**
 * Returns `batch` shortened to end at `index`, which must not be below its first index.
 *
 * A client's call may span several entries, and then has a session header that counts them. If `index` falls inside a
 * call, the call is shortened too, and the count in its header is lowered. Dropping the whole call would lose commands
 * at or before `index`. Shortening it is allowed, because a call is not a transaction: the client may have combined
 * commands from unrelated callers in it. A body stays whole, with the values of the dropped commands.
 */
export function cutBatch(batch: Batch, index: Index): Batch {
  if (lastIndex(batch) <= index) return batch;
  const count = index - batch.firstIndex + 1;
  if (batch.kind === 'noop') return encodeNoopBatch(batch, count);
  const section = Buffer.from(batchSection(batch.bytes));
  let end = 0;
  for (let left = count; left > 0; left--) {
    const call = sessionHeaderAt(section, end);
    if (call !== null && call.count > left)
      writeSessionHeader(section, end + ENTRY_HEADER_BYTES, { ...call, count: left });
    end += ENTRY_HEADER_BYTES + entryLength(section, end);
  }
  const entries = section.subarray(0, end);
  if (batch.place === undefined) return encodeBatch({ ...batch, count, section: entries });
  const { bytes } = batch;
  const parts = [bytes.subarray(0, HEAD_ENTRIES_OFFSET), entries, bytes.subarray(headBytesOf(bytes))];
  return finishWithBody(Buffer.concat(parts), { ...batch, count }, batch.place, end);
}
