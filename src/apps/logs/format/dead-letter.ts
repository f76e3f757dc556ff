/**
 * A record of a dead-letter log: one line of JSON that says where it came from, and then the bytes of the original. In a
 * JSON stream it is that object alone, whose last member is the original: `json` if it is JSON, and else `base64`.
 */
import { ScriptoriumError } from '../../../base/errors.ts';
import { isJson } from './json.ts';

/** A record that a consumer group has given up. */
export interface DeadLetter {
  /** The name of the log that the record came from. */
  readonly log: string;
  /** The group that gave it up. */
  readonly group: string;
  /** Index of the record in `log`. */
  readonly index: number;
  /** How often it was delivered. */
  readonly deliveries: number;
  /** The original record. */
  readonly bytes: Uint8Array;
}

/** What precedes the original, but for the brace that closes the object. Two names and two numbers fit into the bound. */
const HEAD = /^(\{.*?"deliveries":\d+)(\}\n|,"json":|,"base64":")/;
const MAX_HEAD_BYTES = 1024;

export function encodeDeadLetter({ log, group, index, deliveries, bytes }: DeadLetter, asJson: boolean): Uint8Array {
  const head = JSON.stringify({ log, group, index, deliveries }).slice(0, -1);
  if (!asJson) return Buffer.concat([Buffer.from(`${head}}\n`), bytes]);
  if (isJson(bytes)) return Buffer.concat([Buffer.from(`${head},"json":`), bytes, Buffer.from('}')]);
  return Buffer.from(`${head},"base64":"${Buffer.from(bytes).toString('base64')}"}`);
}

/**
 * Takes a record of a dead-letter log apart. `bytes` may be a view of it.
 * @example for await (const { bytes } of logs.log('failed').read()) console.log(parseDeadLetter(bytes).index);
 * @throws BAD_OPTION if it is another kind of record.
 */
export function parseDeadLetter(record: Uint8Array): DeadLetter {
  try {
    const [all = '', head, joint] = HEAD.exec(Buffer.from(record.subarray(0, MAX_HEAD_BYTES)).toString('latin1')) ?? [];
    const { log, group, index, deliveries } = JSON.parse(`${head}}`);
    if (typeof log !== 'string' || typeof group !== 'string' || ![index, deliveries].every(Number.isSafeInteger))
      throw new Error('its start does not say where it came from');
    const rest = record.subarray(all.length, joint === '}\n' ? undefined : -1);
    const bytes = joint === ',"base64":"' ? Buffer.from(Buffer.from(rest.subarray(0, -1)).toString(), 'base64') : rest;
    return { log, group, index, deliveries, bytes };
  } catch (cause) {
    throw new ScriptoriumError('BAD_OPTION', 'the record is no dead letter', { cause });
  }
}
