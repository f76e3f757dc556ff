/**
 * The format of a dead letter: a record that a consumer group has given up on, as stored in the dead-letter log.
 *
 * A dead letter begins with a JSON object that says where the record came from. It has one of three forms:
 * - `{…}`, a newline, and the original bytes. This is the usual form.
 * - `{…,"json":ORIGINAL}`, if the dead-letter log is a JSON stream, in which each record must be one JSON value.
 * - `{…,"base64":"ORIGINAL"}`, if the dead-letter log is a JSON stream but the original is not JSON.
 */
import { ScriptoriumError } from '../../../base/errors.ts';
import { isJson } from './json.ts';

/** A record that a consumer group has given up on. */
export interface DeadLetter {
  /** The name of the log that the record came from. */
  readonly log: string;
  /** The group that gave up on the record. */
  readonly group: string;
  /** Index of the record in `log`. */
  readonly index: number;
  /** How often it was delivered. */
  readonly deliveries: number;
  /** The original record. */
  readonly bytes: Uint8Array;
}

/**
 * Matches a dead letter up to the original bytes. The first capture is the JSON object as far as `deliveries`. The
 * second is the text between that and the original bytes, which shows in which of the three forms they are stored.
 */
const HEAD = /^(\{.*?"deliveries":\d+)(\}\n|,"json":|,"base64":")/;
/** How much of a record is searched for HEAD. That is enough for two names and two numbers. */
const MAX_HEAD_BYTES = 1024;

/** Encodes a dead letter. `asJson` says that the dead-letter log is a JSON stream. */
export function encodeDeadLetter({ log, group, index, deliveries, bytes }: DeadLetter, asJson: boolean): Uint8Array {
  const head = JSON.stringify({ log, group, index, deliveries }).slice(0, -1);
  if (!asJson) return Buffer.concat([Buffer.from(`${head}}\n`), bytes]);
  if (isJson(bytes)) return Buffer.concat([Buffer.from(`${head},"json":`), bytes, Buffer.from('}')]);
  return Buffer.from(`${head},"base64":"${Buffer.from(bytes).toString('base64')}"}`);
}

/**
 * Parses a record of a dead-letter log. The result's `bytes` may be a view of `record`.
 * @example for await (const { bytes } of logs.log('failed').read()) console.log(parseDeadLetter(bytes).index);
 * @throws BAD_OPTION if the record is not a dead letter.
 */
export function parseDeadLetter(record: Uint8Array): DeadLetter {
  try {
    const [all = '', head, joint] = HEAD.exec(Buffer.from(record.subarray(0, MAX_HEAD_BYTES)).toString('latin1')) ?? [];
    const { log, group, index, deliveries } = JSON.parse(`${head}}`);
    if (typeof log !== 'string' || typeof group !== 'string' || ![index, deliveries].every(Number.isSafeInteger))
      throw new Error('the header does not name a log, group and index');
    const rest = record.subarray(all.length, joint === '}\n' ? undefined : -1);
    const bytes = joint === ',"base64":"' ? Buffer.from(Buffer.from(rest.subarray(0, -1)).toString(), 'base64') : rest;
    return { log, group, index, deliveries, bytes };
  } catch (cause) {
    throw new ScriptoriumError('BAD_OPTION', 'the record is not a dead letter', { cause });
  }
}
