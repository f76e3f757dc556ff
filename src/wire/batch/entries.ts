/**
 * The format of an entry section, which is the list of log entries in a proposal or a batch. Each entry is a
 * little-endian u32 length followed by that many bytes. The two highest bits of the length are flags that announce
 * optional fields before the command, in this order:
 * - Bit 31: a session header (session-header.ts). The first entry of a client's call has it.
 * - Bit 30: the *place* of the command's out-of-line value: u64 data blob id, u32 offset, u32 length. Only a leader
 *   adds a place. The highest bit of that length says that the leader has written the batch's time into the value.
 */

import { copyInto } from '../../base/bytes.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { assert } from '../../core/assert.ts';
import { MAX_ENTRY_BYTES } from '../../core/limits.ts';
import type { DataBlobRange } from '../../core/types.ts';
import { u32At } from '../byte-reader.ts';
import { putU32, putU64 } from '../byte-writer.ts';
import {
  countInCall,
  readSessionHeader,
  SESSION_HEADER_BYTES,
  type SessionHeader,
  writeSessionHeader,
} from './session-header.ts';

export const ENTRY_HEADER_BYTES = 4;
const HAS_SESSION = 0x8000_0000;
const HAS_OUT_OF_LINE_VALUE = 0x4000_0000;
export const PLACE_BYTES = 16;
const IS_TIMED = 0x8000_0000;
const MAX_UNUSED_BYTES = 4096;
const NO_BYTES: Buffer = Buffer.alloc(0);

/** Where the out-of-line value of a command lies. */
export interface ValuePlace extends DataBlobRange {
  /** True if the leader has written the batch's time into the value. See `BodyPolicy.timeOffset`. */
  readonly isTimed?: boolean;
}

/** Builds an entry section (an encoded list of entries) in a growing buffer. `take` returns it without copying. */
export class EntryWriter {
  readonly #initialBytes: number;
  readonly #headroomBytes: number;
  readonly #allocate: (bytes: number) => Buffer;
  #bytes = NO_BYTES;
  #end: number;
  #count = 0;

  /**
   * @param initialBytes the initial room for entries.
   * @param headroomBytes how many bytes to leave free before the entries, so that a header can be written there.
   */
  constructor(initialBytes = 4096, headroomBytes = 0, allocate: (bytes: number) => Buffer = Buffer.allocUnsafe) {
    this.#allocate = allocate;
    this.#initialBytes = headroomBytes + initialBytes;
    this.#headroomBytes = headroomBytes;
    this.#end = headroomBytes;
  }

  /** Creates a writer that uses `memory` as its first buffer. */
  static into(memory: Buffer, headroomBytes: number): EntryWriter {
    const writer = new EntryWriter(0, headroomBytes);
    writer.#bytes = memory;
    return writer;
  }

  get headroomBytes(): number {
    return this.#headroomBytes;
  }

  get count(): number {
    return this.#count;
  }

  get byteLength(): number {
    return this.#end - this.#headroomBytes;
  }

  /**
   * Encodes one log entry at the end of the buffer. Pass `session` only for the first entry of a client's call. Throws
   * TOO_LARGE if the entry is longer than MAX_ENTRY_BYTES.
   */
  append(entry: Uint8Array, session: SessionHeader | null = null): void {
    if (entry.length > MAX_ENTRY_BYTES) {
      throw new ScriptoriumError('TOO_LARGE', `a command has ${entry.length} bytes; the limit is ${MAX_ENTRY_BYTES}`);
    }
    const head = session === null ? 0 : SESSION_HEADER_BYTES;
    const start = this.#reserve(ENTRY_HEADER_BYTES + head + entry.length);
    this.#bytes.writeUInt32LE(((session === null ? 0 : HAS_SESSION) | (head + entry.length)) >>> 0, start);
    if (session !== null) writeSessionHeader(this.#bytes, start + ENTRY_HEADER_BYTES, session);
    this.#bytes.set(entry, start + ENTRY_HEADER_BYTES + head);
    this.#count += 1;
  }

  /**
   * Appends `count` entries that are already encoded.
   * @param session a header to add to the first entry. If it is given, no entry may have a session header already.
   */
  appendSection(section: Uint8Array, count: number, session: SessionHeader | null = null): void {
    const head = session === null ? 0 : SESSION_HEADER_BYTES;
    const start = this.#reserve(head + section.length);
    copyInto(this.#bytes, start + head, section);
    this.#count += count;
    if (session === null) return;
    putU32(this.#bytes, start, HAS_SESSION + head + u32At(section, 0));
    writeSessionHeader(this.#bytes, start + ENTRY_HEADER_BYTES, session);
  }

  /**
   * Inserts room for a place (see the top of this file) into the last entry. Returns a function that writes the place
   * there once it is known.
   * @param offset where the last entry begins in the section.
   */
  addPlace(offset: number): (place: ValuePlace) => void {
    assert(offset >= 0 && offset + ENTRY_HEADER_BYTES <= this.byteLength, 'a place is added to an existing entry');
    const end = this.#reserve(PLACE_BYTES);
    const entry = this.#headroomBytes + offset;
    const start = commandStart(this.#bytes, entry);
    this.#bytes.copyWithin(start + PLACE_BYTES, start, end);
    putU32(this.#bytes, entry, u32At(this.#bytes, entry) + HAS_OUT_OF_LINE_VALUE + PLACE_BYTES);
    return (place) => putPlace(this.#bytes, start, place);
  }

  /** Returns the encoded entries and their number, and resets the writer. The caller now owns the buffer. */
  take(): { readonly count: number; readonly section: Uint8Array } {
    // The entries may be kept for a long time. If they fill less than half of a large buffer, move them to a smaller
    // one.
    if (this.#bytes.length > Math.max(MAX_UNUSED_BYTES, this.#end * 2)) this.#move(this.#end);
    const taken = { count: this.#count, section: this.#bytes.subarray(this.#headroomBytes, this.#end) };
    this.#bytes = NO_BYTES;
    this.#end = this.#headroomBytes;
    this.#count = 0;
    return taken;
  }

  #reserve(length: number): number {
    const start = this.#end;
    const end = start + length;
    if (end > this.#bytes.length) this.#move(Math.max(end, this.#bytes.length * 2, this.#initialBytes));
    this.#end = end;
    return start;
  }

  #move(size: number): void {
    const moved = this.#allocate(size);
    if (this.byteLength > 0) moved.set(this.#bytes.subarray(this.#headroomBytes, this.#end), this.#headroomBytes);
    this.#bytes = moved;
  }
}

export function putPlace(bytes: Uint8Array, at: number, { dataBlob, offset, length, isTimed }: ValuePlace): void {
  putU64(bytes, at, dataBlob);
  putU32(bytes, at + 8, offset);
  putU32(bytes, at + 12, isTimed === true ? IS_TIMED + length : length);
}

export function placeAt(bytes: Uint8Array, at: number): DataBlobRange {
  const dataBlob = u32At(bytes, at) + u32At(bytes, at + 4) * 2 ** 32;
  return { dataBlob, offset: u32At(bytes, at + 8), length: u32At(bytes, at + 12) };
}

/** Returns the place of the out-of-line value of the entry at `offset`, or undefined if the entry has none. */
export function outOfLineValueAt(section: Uint8Array, offset: number): ValuePlace | undefined {
  if (!hasOutOfLineValue(section, offset)) return undefined;
  const place = placeAt(section, commandStart(section, offset) - PLACE_BYTES);
  if (place.length < IS_TIMED) return place;
  return { dataBlob: place.dataBlob, offset: place.offset, length: place.length - IS_TIMED, isTimed: true };
}

export function encodeEntry(entry: Uint8Array): Uint8Array {
  const writer = new EntryWriter(ENTRY_HEADER_BYTES + entry.length);
  writer.append(entry);
  return writer.take().section;
}

/** Counts the log entries in an encoded list. Returns -1 if the list is malformed or an entry is too large (N05). */
export function countEntries(section: Uint8Array, allowsOutOfLineValues = false): number {
  let offset = 0;
  let count = 0;
  /** The value that `count` will have after the last entry of the current client call. */
  let callEnd = 0;
  while (offset < section.length) {
    const length = entryLength(section, offset);
    if (length < 0 || (!allowsOutOfLineValues && hasOutOfLineValue(section, offset))) return -1;
    if (hasSessionHeader(section, offset)) {
      const inCall = countInCall(section, offset + ENTRY_HEADER_BYTES);
      if (inCall === 0 || count < callEnd) return -1;
      callEnd = count + inCall;
    }
    offset += ENTRY_HEADER_BYTES + length;
    count += 1;
  }
  return count < callEnd ? -1 : count;
}

/** The session header of the entry at `offset`; null if it has none. `countEntries` must have accepted the section. */
export const sessionHeaderAt = (section: Uint8Array, offset: number): SessionHeader | null =>
  hasSessionHeader(section, offset) ? readSessionHeader(section, offset + ENTRY_HEADER_BYTES) : null;

const hasSessionHeader = (section: Uint8Array, offset: number): boolean => section[offset + 3]! >= 0x80;
const hasOutOfLineValue = (section: Uint8Array, offset: number): boolean => (section[offset + 3]! & 0x40) !== 0;
const headBytesAt = (section: Uint8Array, offset: number): number =>
  (hasSessionHeader(section, offset) ? SESSION_HEADER_BYTES : 0) +
  (hasOutOfLineValue(section, offset) ? PLACE_BYTES : 0);

/** Offset of the command in the entry at `offset`, after the length, the session header and the place. */
export const commandStart = (section: Uint8Array, offset: number): number =>
  offset + ENTRY_HEADER_BYTES + headBytesAt(section, offset);

/** Yields the commands of an entry section as views, without session headers. Throws BAD_BATCH if it is malformed. */
export function* iterateEntries(section: Uint8Array): Generator<Uint8Array, void, undefined> {
  let offset = 0;
  while (offset < section.length) {
    const length = entryLength(section, offset);
    if (length < 0) throw new ScriptoriumError('BAD_BATCH', 'an entry extends past the end of its section');
    const start = commandStart(section, offset);
    offset += ENTRY_HEADER_BYTES + length;
    yield section.subarray(start, offset);
  }
}

/**
 * Returns the length of the entry at `offset`, including its session header and place but not its length field. Returns
 * -1 if the entry is incomplete, or if its command is longer than MAX_ENTRY_BYTES.
 */
export function entryLength(section: Uint8Array, offset: number): number {
  if (section.length - offset < ENTRY_HEADER_BYTES) return -1;
  const head = headBytesAt(section, offset);
  const length = u32At(section, offset) & ~(HAS_SESSION | HAS_OUT_OF_LINE_VALUE);
  const fits = length >= head && length <= MAX_ENTRY_BYTES + head;
  return fits && length <= section.length - offset - ENTRY_HEADER_BYTES ? length : -1;
}
