/**
 * An offset is `RECORDS_ORIGIN`, two numbers of 16 digits: how many records lie before it, and the `logId` of the last of them. So an
 * offset is not taken for the same place among other records, after a deletion or a restore. Origin 0 fits every stream.
 */
import { type Lineage, logIdAt } from '../logs/format/epochs.ts';
import { malformed } from './refusal.ts';

export interface Position {
  /** Of the record after it. */
  readonly index: number;
  readonly origin: number;
}

const OFFSET = /^(\d{16})_(\d{16})$/;
const digits = (value: number): string => String(value).padStart(16, '0');

/** The beginning has no origin, because clients have come to know it as all zeros. */
export const formatOffset = (index: number, origin: number): string =>
  `${digits(index - 1)}_${digits(index === 1 ? 0 : origin)}`;

/** The offset before the record `index`. No restore changes it, unless it loses a record before that. */
export const offsetIn = (stream: Lineage, index: number): string => formatOffset(index, logIdAt(stream, index - 1));

/** `what` names the header or parameter for the refusal. */
export function parseOffset(text: string, what: string): Position {
  const match = OFFSET.exec(text);
  const position = { index: Number(match?.[1]) + 1, origin: Number(match?.[2]) };
  if (Number.isSafeInteger(position.index) && Number.isSafeInteger(position.origin)) return position;
  throw malformed(`${what} is no offset that this server has given out`);
}
