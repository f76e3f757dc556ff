/**
 * The bytes of timers. Numbers are little-endian; a text is a u32 count of bytes and UTF-16LE, which keeps every string as it is.
 *
 *     Fire command:   u8 201. Its result: u64 the entry's timestamp, u64 when the next timer is due (0 without one).
 *     Snapshot head:  u8 version 1, u64 timers ever set, u64 of those failed, u64 of those pending, u64 of those suspected.
 *     Further pieces: pending timers in firing order, each u64 due time, u64 sequence, text command, u8 has an id, [text id],
 *                     u32 length, input.
 */
import { ByteReader, ByteWriter } from '../../../service.ts';
import type { Timer } from './queue.ts';

/** The kind of a command that only brings the time into the log. It does no harm if it comes early or twice. */
export const FIRE_TIMERS = 201;

const VERSION = 1;

export interface Fired {
  readonly nowMillis: number;
  readonly nextMillis: number | null;
}

export interface Head {
  readonly set: number;
  readonly failed: number;
  readonly pending: number;
  readonly suspects: number;
}

export function encodeFired({ nowMillis, nextMillis }: Fired): Uint8Array {
  const writer = new ByteWriter(16);
  writer.u64(nowMillis);
  writer.u64(nextMillis ?? 0);
  return writer.written();
}

export function decodeFired(bytes: Uint8Array): Fired {
  const reader = new ByteReader(bytes);
  return { nowMillis: reader.u64(), nextMillis: reader.u64() || null };
}

export function encodeHead({ set, failed, pending, suspects }: Head): Uint8Array {
  const writer = new ByteWriter(33);
  writer.u8(VERSION);
  for (const count of [set, failed, pending, suspects]) writer.u64(count);
  return writer.written();
}

export function decodeHead(bytes: Uint8Array): Head {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  if (version !== VERSION) throw new Error(`the snapshot has timers of format ${version}; upgrade scriptorium`);
  return { set: reader.u64(), failed: reader.u64(), pending: reader.u64(), suspects: reader.u64() };
}

export function writeTimer(writer: ByteWriter, { dueMillis, sequence, command, id, input }: Timer): void {
  writer.u64(dueMillis);
  writer.u64(sequence);
  writeBytes(writer, Buffer.from(command, 'utf16le'));
  writer.u8(Number(id !== null));
  if (id !== null) writeBytes(writer, Buffer.from(id, 'utf16le'));
  writeBytes(writer, input);
}

export const readTimer = (reader: ByteReader): Timer => ({
  dueMillis: reader.u64(),
  sequence: reader.u64(),
  command: readText(reader),
  id: reader.flag() ? readText(reader) : null,
  input: reader.raw(reader.u32()),
});

function writeBytes(writer: ByteWriter, bytes: Uint8Array): void {
  writer.u32(bytes.length);
  writer.raw(bytes);
}

const readText = (reader: ByteReader): string => Buffer.from(reader.raw(reader.u32())).toString('utf16le');
