/**
 * Validates the buffer that a user passes to `appendEncoded`. It holds many records, each as a little-endian u32 length
 * followed by its bytes. The log uses the same format, so the buffer can be copied as a whole.
 */
import { types } from 'node:util';
import { ScriptoriumError } from '../../base/errors.ts';
import { MAX_ENTRY_BYTES } from '../../core/limits.ts';
import { u32At } from '../byte-reader.ts';
import { ENTRY_HEADER_BYTES } from './entries.ts';

const FORMAT = 'give one Uint8Array with at least one record, each as a u32 length (little-endian) and its bytes';

/** Throws BAD_OPTION unless `records` is a non-empty Uint8Array, and TOO_LARGE if it is longer than `maxBytes`. */
export function checkEncodedSize(records: Uint8Array, maxBytes: number): void {
  if (!types.isUint8Array(records) || records.length === 0)
    throw new ScriptoriumError('BAD_OPTION', `encoded records: ${FORMAT}`);
  if (records.length > maxBytes)
    throw new ScriptoriumError('TOO_LARGE', `${records.length} bytes of records; the limit is ${maxBytes}: split them`);
}

/**
 * Counts the records in the buffer. Throws BAD_OPTION if their lengths do not add up to the buffer's length, and
 * TOO_LARGE for a record above 1 MiB. Empty records are refused too, because the zeros in the unused end of a buffer
 * would be read as empty records.
 */
export function countEncoded(records: Uint8Array): number {
  let count = 0;
  for (let offset = 0; offset < records.length; count++) {
    const left = records.length - offset - ENTRY_HEADER_BYTES;
    const length = left < 0 ? 0 : u32At(records, offset);
    if (length > left)
      throw new ScriptoriumError('BAD_OPTION', `encoded records: the record at byte ${offset} is cut short; ${FORMAT}`);
    if (length === 0)
      throw new ScriptoriumError(
        'BAD_OPTION',
        `encoded records: the record at byte ${offset} is empty; give only the filled part of the buffer`,
      );
    if (length > MAX_ENTRY_BYTES)
      throw new ScriptoriumError('TOO_LARGE', `a record of ${length} bytes; the limit is ${MAX_ENTRY_BYTES}: split it`);
    offset += ENTRY_HEADER_BYTES + length;
  }
  return count;
}
