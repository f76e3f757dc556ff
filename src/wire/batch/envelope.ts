/**
 * The header that every batch of log entries has, whatever its kind. All integers are little-endian.
 *
 *    0 u32 magic "SBAT"   4 u8 version = 1   5 u8 kind   6 u16 flags = 0
 *    8 u64 sublog         16 u64 term        24 u64 firstIndex   32 u64 timestampMillis
 *   40 u32 count ≥ 1     44 u32 sectionBytes   48 u32 CRC32C of the section   52 u32 CRC32C of bytes [0, 52)
 *   56 section: exactly `count` entries, encoded as in entries.ts
 *
 * This file knows nothing of a cluster, so that a `DurableLog` can use it alone. batch.ts has the kinds of batch.
 */
import { ScriptoriumError } from '../../base/errors.ts';
import { assert } from '../../core/assert.ts';
import { u32At } from '../byte-reader.ts';
import { putU32, putU64 } from '../byte-writer.ts';

export const BATCH_HEADER_BYTES = 56;
export const MAGIC = 0x54414253;
export const VERSION = 1;
export const SECTION_CRC_OFFSET = 48;
export const HEADER_CRC_OFFSET = 52;
/**
 * Kinds of batches. A batch header stores its kind as a position in this list, so add new kinds only at the end.
 * Position 7 was in use before release 0.3.0, and 8 is KIND_WITH_BODY, so the next kind must have position 9.
 */
export const KINDS = [
  'noop',
  'command',
  'configuration',
  'skip',
  'codeUpgrade',
  'synthetic',
  'outOfLineValue',
] as const;

/** The stored kind of a batch of commands that has a body (body.ts). */
export const KIND_WITH_BODY = 8;
export const KIND_OFFSET = 5;

export interface BatchHeader {
  readonly kind: (typeof KINDS)[number];
  /** The number of the sublog that the batch belongs to. The default is 0, the only sublog sent over the network. */
  readonly sublog?: number;
  readonly term: number;
  readonly firstIndex: number;
  readonly timestampMillis: number;
  readonly count: number;
}

/**
 * Writes a batch header at `offset`, without its checksums. `byteLength` is the size of the whole batch. Throws a
 * RangeError for a number above 2^53 - 1.
 */
export function writeBatchHeader(
  bytes: Uint8Array,
  offset: number,
  byteLength: number,
  { kind, sublog = 0, term, firstIndex, timestampMillis, count }: BatchHeader,
): void {
  assert(byteLength >= BATCH_HEADER_BYTES && offset + byteLength <= bytes.length, 'a batch lies within its buffer');
  putU32(bytes, offset, MAGIC);
  putU32(bytes, offset + 4, VERSION | (KINDS.indexOf(kind) << 8));
  putU64(bytes, offset + 8, sublog);
  putU64(bytes, offset + 16, term);
  putU64(bytes, offset + 24, firstIndex);
  putU64(bytes, offset + 32, timestampMillis);
  putU32(bytes, offset + 40, count);
  putU32(bytes, offset + 44, byteLength - BATCH_HEADER_BYTES);
}

const u64At = (bytes: Uint8Array, offset: number): number => u32At(bytes, offset) + u32At(bytes, offset + 4) * 2 ** 32;

/**
 * Reads the header at `offset` without verifying a checksum, so use it only for batches that the journal has returned.
 * `end` is the offset behind the batch. Throws BAD_BATCH if no whole batch is there.
 */
export function readBatchHeader(bytes: Uint8Array, offset: number): Required<BatchHeader> & { readonly end: number } {
  if (bytes.length - offset < BATCH_HEADER_BYTES) throw badBatch('its header is truncated');
  const kind = KINDS[bytes[offset + KIND_OFFSET]!];
  if (u32At(bytes, offset) !== MAGIC || kind === undefined) throw badBatch('its magic number or its kind is wrong');
  const end = offset + BATCH_HEADER_BYTES + u32At(bytes, offset + 44);
  if (end > bytes.length) throw badBatch('its section is truncated');
  return {
    kind,
    sublog: u64At(bytes, offset + 8),
    term: u64At(bytes, offset + 16),
    firstIndex: u64At(bytes, offset + 24),
    timestampMillis: u64At(bytes, offset + 32),
    count: u32At(bytes, offset + 40),
    end,
  };
}

export const badBatch = (why: string): ScriptoriumError => new ScriptoriumError('BAD_BATCH', `bad batch: ${why}`);
