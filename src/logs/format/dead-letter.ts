/** A record of a dead-letter log: one line of JSON that says where it came from, and then the bytes of the original. */
import { ScriptoriumError } from '../../errors.ts';

/** A record that a consumer group has given up. */
export interface DeadLetter {
  readonly log: string;
  readonly group: string;
  /** Index of the record in `log`. */
  readonly index: number;
  readonly deliveries: number;
  readonly bytes: Uint8Array;
}

const NEWLINE = 10;

export const encodeDeadLetter = ({ log, group, index, deliveries, bytes }: DeadLetter): Uint8Array =>
  Buffer.concat([Buffer.from(`${JSON.stringify({ log, group, index, deliveries })}\n`), bytes]);

/**
 * Takes a record of a dead-letter log apart. `bytes` is a view of it.
 * @example for await (const { bytes } of logs.log('failed').read()) console.log(parseDeadLetter(bytes).index);
 * @throws BAD_OPTION if it is another kind of record.
 */
export function parseDeadLetter(record: Uint8Array): DeadLetter {
  try {
    const end = record.indexOf(NEWLINE);
    const { log, group, index, deliveries } = JSON.parse(Buffer.from(record.subarray(0, Math.max(0, end))).toString());
    if (typeof log !== 'string' || typeof group !== 'string' || ![index, deliveries].every(Number.isSafeInteger))
      throw new Error('its first line does not say where it came from');
    return { log, group, index, deliveries, bytes: record.subarray(end + 1) };
  } catch (cause) {
    throw new ScriptoriumError('BAD_OPTION', 'the record is no dead letter', { cause });
  }
}
