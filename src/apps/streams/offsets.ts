/**
 * Converts between the record indexes of a named log and the offsets that HTTP clients see.
 *
 * An offset has the form `<origin>_<position>`, two numbers of 16 digits:
 * - The position is twice the number of records before the offset (see POSITIONS_PER_RECORD).
 * - The origin is the id of the log epoch that holds the last record before the offset. Every stream accepts origin 0.
 *
 * The origin is needed because record indexes are reused after a restore, and after a stream is deleted and created
 * again. Both events begin an epoch with a new id, so an old offset cannot be mistaken for one among the new records.
 * Later epochs have higher ids, so a stream's offsets sort correctly as text.
 */
import { type Lineage, logIdAt } from '../logs/format/epochs.ts';
import { malformed } from './refusal.ts';

export interface Position {
  /** The index of the first record after the offset. */
  readonly index: number;
  readonly origin: number;
}

/**
 * The library y-durable-streams adds 1 to an offset, reads from there, and expects the record that begins at the
 * original offset. That works with the reference server of the Durable Streams protocol, whose offsets count bytes. To
 * make it work here too, each record spans two positions, and a read from either position returns the whole record.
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
