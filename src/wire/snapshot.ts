/**
 * Binary format of a snapshot's manifest, which describes the snapshot. Links and disks carry the same bytes:
 *
 *    u8 version = 1; u64 index and u64 term of the last log entry that the snapshot replaces; u64 timestampMillis;
 *    u64 index and u64 term of the newest configuration, then the configuration (see configuration.ts);
 *    u16 length, name of the state machine in UTF-8; u8 isSwapped, and if it is 1 the module (see machine-code.ts); u32 blocks; u64 bytes; 32 bytes digest
 */
import type { MachineCode, SnapshotBase } from '../core/types.ts';
import { readCode, writeCode } from './batch/machine-code.ts';
import { ByteReader, badFrame } from './byte-reader.ts';
import { ByteWriter } from './byte-writer.ts';
import { readConfiguration, writeConfiguration } from './configuration.ts';
import { readEntryId, writeEntryId } from './fields.ts';

/** Maximum size of one block of a snapshot in bytes. */
export const SNAPSHOT_BLOCK_BYTES = 256 * 1024;

/** Maximum number of requests for blocks that one link to a scribe may have unanswered. */
export const MAX_BLOCK_REQUESTS = 32;

/** The manifest of a snapshot: which log entries it replaces, and what its blocks must add up to. */
export interface Snapshot extends SnapshotBase {
  /** Name of the state machine that made it, as in `status`. */
  readonly machine: string;
  /** The module that made it, if the log names one. Only this one may go on. Null if state machines were never swapped. */
  readonly code: MachineCode | null;
  /** Number of blocks, each of at most SNAPSHOT_BLOCK_BYTES. */
  readonly blocks: number;
  /** Total size of all blocks in bytes. */
  readonly bytes: number;
  /** SHA-256 of the SHA-256s of all blocks, as 64 hex digits. */
  readonly digest: string;
}

const VERSION = 1;
const MAX_MACHINE_BYTES = 1024;
const HALF_DIGEST = 32;

export function encodeSnapshot(snapshot: Snapshot): Uint8Array {
  const { id, timestampMillis, configuration, machine, code, blocks, bytes, digest } = snapshot;
  const writer = new ByteWriter(1024);
  writer.u8(VERSION);
  writeEntryId(writer, id);
  writer.u64(timestampMillis);
  writeEntryId(writer, configuration.id);
  writeConfiguration(writer, configuration.configuration);
  writer.prose(machine, MAX_MACHINE_BYTES);
  writer.u8(code === null ? 0 : 1);
  if (code !== null) writeCode(writer, code);
  writer.u32(blocks);
  writer.u64(bytes);
  writer.hex128(digest.slice(0, HALF_DIGEST));
  writer.hex128(digest.slice(HALF_DIGEST));
  return writer.written();
}

/** Decodes a manifest. Throws BAD_FRAME unless the bytes are exactly one manifest that can be true (N20). */
export function decodeSnapshot(encoded: Uint8Array): Snapshot {
  const reader = new ByteReader(encoded);
  if (reader.u8() !== VERSION) throw badFrame('a snapshot of another version');
  const id = readEntryId(reader);
  const timestampMillis = reader.u64();
  const configuration = { id: readEntryId(reader), configuration: readConfiguration(reader, false) };
  const machine = reader.prose(MAX_MACHINE_BYTES);
  const code = reader.flag() ? readCode(reader) : null;
  const blocks = reader.u32();
  const bytes = reader.u64();
  const digest = reader.hex128() + reader.hex128();
  reader.end();
  if (id.index === 0 || configuration.id.index > id.index) throw badFrame('a snapshot of entries that it cannot have');
  if (bytes > blocks * SNAPSHOT_BLOCK_BYTES) throw badFrame('a snapshot with more bytes than its blocks can hold');
  return { id, timestampMillis, configuration, machine, code, blocks, bytes, digest };
}
