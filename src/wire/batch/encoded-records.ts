/**
 * Validates the buffer that a user passes to `appendEncoded`. The buffer holds many records, each as a little-endian
 * u32 length followed by the record's bytes. The log uses the same format, so the buffer can be copied as a whole.
 */
import { types } from 'node:util';
import { ScriptoriumError } from '../../base/errors.ts';
import { MAX_ENTRY_BYTES } from '../../core/limits.ts';
import { u32At } from '../byte-reader.ts';
import { ENTRY_HEADER_BYTES } from './entries.ts';

const FORMAT =
  'the buffer must be a Uint8Array of one or more records, each a little-endian u32 length followed by its bytes';

/** Throws BAD_OPTION unless `records` is a non-empty Uint8Array, and TOO_LARGE if it is longer than `maxBytes`. */
export function checkEncodedSize(records: Uint8Array, maxBytes: number): void {
  if (!types.isUint8Array(records) || records.length === 0)
    throw new ScriptoriumError('BAD_OPTION', `encoded records: ${FORMAT}`);
  if (records.length > maxBytes)
    throw new ScriptoriumError(
      'TOO_LARGE',
      `the records total ${records.length} bytes, but the limit is ${maxBytes}; split them into several calls`,
    );
}

/**
 * Counts the records in the buffer. Throws BAD_OPTION if their lengths do not add up to the buffer's length, and
 * TOO_LARGE for a record above 1 MiB.
 *
 * An empty record is also refused with BAD_OPTION. This catches a buffer that is only partly filled: the zeros at its
 * end would look like empty records.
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
        `encoded records: the record at byte ${offset} is empty; pass only the filled part of the buffer`,
      );
    if (length > MAX_ENTRY_BYTES)
      throw new ScriptoriumError(
        'TOO_LARGE',
        `a record has ${length} bytes, but the limit is ${MAX_ENTRY_BYTES}; split it`,
      );
    offset += ENTRY_HEADER_BYTES + length;
  }
  return count;
}
