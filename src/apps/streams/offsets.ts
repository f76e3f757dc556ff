/**
 * An offset is `ORIGIN_POSITION`, two numbers of 16 digits: the `logId` of the last record before it, and twice the number of those
 * records. So an offset is not taken for the same place among other records, after a deletion or a restore. Origin 0 fits every
 * stream. Later epochs have higher ids, so the offsets of a stream sort as text.
 */
import { type Lineage, logIdAt } from '../logs/format/epochs.ts';
import { malformed } from './refusal.ts';

export interface Position {
  /** Of the record after it. */
  readonly index: number;
  readonly origin: number;
}

/**
 * The reference server counts bytes, and a read from within a record gets all of that record. y-durable-streams relies on it: it
 * adds 1 to the position of a snapshot, and expects the very next record. So there is a position within each record here too.
 */
const POSITIONS_PER_RECORD = 2;
const OFFSET = /^(\d{16})_(\d{16})$/;
const digits = (value: number): string => String(value).padStart(16, '0');

/** The beginning has no origin, because clients have come to know it as all zeros. */
export const formatOffset = (index: number, origin: number): string =>
  `${digits(index === 1 ? 0 : origin)}_${digits((index - 1) * POSITIONS_PER_RECORD)}`;

/** The offset before the record `index`. No restore changes it, unless it loses a record before that. */
export const offsetIn = (stream: Lineage, index: number): string => formatOffset(index, logIdAt(stream, index - 1));

/** `what` names the header or parameter for the refusal. */
export function parseOffset(text: string, what: string): Position {
  const match = OFFSET.exec(text);
  const origin = Number(match?.[1]);
  const position = Number(match?.[2]);
  if (Number.isSafeInteger(origin) && Number.isSafeInteger(position))
    return { index: Math.floor(position / POSITIONS_PER_RECORD) + 1, origin };
  throw malformed(`${what} is no offset that this server has given out`);
}
