/**
 * Converts between the record indexes of a named log and the offsets that HTTP clients see.
 *
 * An offset is `ORIGIN_POSITION`, two numbers of 16 digits. POSITION is twice the number of records before the offset.
 * ORIGIN is the `logId` of the last of those records. That id changes when a stream is deleted and created again, and
 * for records appended after a restore, so an old offset is never mistaken for a place among different records. Origin
 * 0 is valid in every stream. Later ids are higher, so the offsets of a stream sort correctly as text.
 */
import { type Lineage, logIdAt } from '../logs/format/epochs.ts';
import { malformed } from './refusal.ts';

export interface Position {
  /** The index of the first record after the offset. */
  readonly index: number;
  readonly origin: number;
}

/**
 * Each record spans two positions, so that there is a position inside it, from which a read returns the whole record.
 * The protocol's reference server behaves that way because it counts bytes, and the library y-durable-streams relies on
 * it: it adds 1 to an offset, and expects the record that begins at that offset.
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
 * Returns the offset before record `index` of a stream. A restore keeps it valid, unless the restore loses an earlier
 * record.
 */
export const offsetIn = (stream: Lineage, index: number): string => formatOffset(index, logIdAt(stream, index - 1));

/** Parses an offset, or throws a 400 refusal. `what` names the header or parameter in the error message. */
export function parseOffset(text: string, what: string): Position {
  const match = OFFSET.exec(text);
  const origin = Number(match?.[1]);
  const position = Number(match?.[2]);
  if (Number.isSafeInteger(origin) && Number.isSafeInteger(position))
    return { index: Math.floor(position / POSITIONS_PER_RECORD) + 1, origin };
  throw malformed(`${what} is no offset that this server has given out`);
}
