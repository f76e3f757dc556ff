/**
 * The session header precedes the first command of a client's call. It numbers the call, so that a call that is sent
 * twice takes effect only once. Its format, in little-endian order:
 *
 *   u48 session | u32 key | u48 sequence | u32 (sequence - firstOpen) | u32 count
 */
import { u32At } from '../byte-reader.ts';
import { putU32 } from '../byte-writer.ts';

export const SESSION_HEADER_BYTES = 24;
const TWO_32 = 2 ** 32;

export interface SessionHeader {
  /** Log index of the entry that opened the session, or 0 if this entry opens a new session. */
  readonly session: number;
  /** A random number chosen by the client. It tells apart sessions of different clusters with the same `session`. */
  readonly key: number;
  /** Number of the call in its session, at least 1. */
  readonly sequence: number;
  /** The lowest `sequence` for which the client still awaits an answer. Answers to earlier calls can be forgotten. */
  readonly firstOpen: number;
  /** Number of log entries of the call. */
  readonly count: number;
}

export function writeSessionHeader(bytes: Buffer, offset: number, header: SessionHeader): void {
  writeU48(bytes, offset, header.session);
  putU32(bytes, offset + 6, header.key);
  writeU48(bytes, offset + 10, header.sequence);
  putU32(bytes, offset + 16, header.sequence - header.firstOpen);
  putU32(bytes, offset + 20, header.count);
}

/** Decodes the session header at `offset`. The caller must have checked that the header is complete and valid. */
export function readSessionHeader(bytes: Uint8Array, offset: number): SessionHeader {
  const sequence = u48At(bytes, offset + 10);
  return {
    session: u48At(bytes, offset),
    key: u32At(bytes, offset + 6),
    sequence,
    firstOpen: sequence - u32At(bytes, offset + 16),
    count: u32At(bytes, offset + 20),
  };
}

/**
 * Returns the `count` of the session header at `offset`, or 0 if the header is invalid. In a valid header, `firstOpen`
 * is at least 1, and a call that opens a session has exactly one entry.
 */
export function countInCall(bytes: Uint8Array, offset: number): number {
  const count = u32At(bytes, offset + 20);
  const isPossible = u48At(bytes, offset + 10) > u32At(bytes, offset + 16) && (count === 1 || u48At(bytes, offset) > 0);
  return isPossible ? count : 0;
}

function writeU48(bytes: Buffer, offset: number, value: number): void {
  const high = value < TWO_32 ? 0 : Math.floor(value / TWO_32);
  putU32(bytes, offset, value >>> 0);
  bytes[offset + 4] = high;
  bytes[offset + 5] = high >>> 8;
}

function u48At(bytes: Uint8Array, offset: number): number {
  const high = bytes[offset + 4]! | (bytes[offset + 5]! << 8);
  return high === 0 ? u32At(bytes, offset) : u32At(bytes, offset) + high * TWO_32;
}
