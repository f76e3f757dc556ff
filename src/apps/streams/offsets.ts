/**
 * Converts between the record indexes of a named log and the offsets that HTTP clients see.
 *
 * An offset has the form `ORIGIN_POSITION`, two numbers of 16 digits. POSITION is twice the number of records before
 * the offset. ORIGIN is the `logId` of the last record before the offset. Records get a new `logId` after a stream is
 * deleted and created again, and after a restore. So an old offset is never applied to different records that have the
 * same indexes. Origin 0 is valid in every stream. Later ids are higher, so a stream's offsets sort correctly as text.
 */
import { type Lineage, logIdAt } from '../logs/format/epochs.ts';
import { malformed } from './refusal.ts';

export interface Position {
  /** The index of the first record after the offset. */
  readonly index: number;
  readonly origin: number;
}

/**
 * Each record spans two positions, so that there is a position inside the record. A read from there returns the whole
 * record. The reference server of the Durable Streams protocol behaves that way, because its offsets count bytes. The
 * library y-durable-streams relies on this: it reads from an offset plus 1, and expects the record at that offset.
 */
const POSITIONS_PER_RECORD = 2;
const OFFSET = /^(\d{16})_(\d{16})$/;
const digits = (value: number): string => String(value).padStart(16, '0');

/**
 * Formats the offset before record `index`. The start of a stream always gets origin 0, because clients expect it to be
 * all zeros.
 */
export const formatOffset = (index: number, origin: number): string =>
  `${digits(index === 1 ? 0 : origin)}_${digits((index - 1) * POSITIONS_PER_RECORD)}`;

/**
 * Returns the offset before record `index` of a stream. The offset stays valid after a restore, unless the restore
 * loses a record before `index`.
 */
export const offsetIn = (stream: Lineage, index: number): string => formatOffset(index, logIdAt(stream, index - 1));

/** Parses an offset, or throws a 400 refusal. `what` names the header or parameter in the error message. */
export function parseOffset(text: string, what: string): Position {
  const match = OFFSET.exec(text);
  const origin = Number(match?.[1]);
  const position = Number(match?.[2]);
  if (Number.isSafeInteger(origin) && Number.isSafeInteger(position))
    return { index: Math.floor(position / POSITIONS_PER_RECORD) + 1, origin };
  throw malformed(`${what} is not an offset that this server has issued`);
}
