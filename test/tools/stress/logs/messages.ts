/**
 * The messages that the stress workloads write to named logs. A message's text is derived from its log, its producer
 * and its number, so a reader can recompute the text and detect any changed byte.
 */
import { createHash } from 'node:crypto';

const MAX_TEXT_BYTES = 1024;
/** One message in 64 is longer by this many bytes, so that it is sent as an out-of-line value. */
const OUT_OF_LINE_BYTES = 16 * 1024;

export interface Message {
  readonly producer: number;
  /** Each producer numbers its messages from 1. */
  readonly number: number;
  readonly text: string;
}

export function messageOf(log: string, producer: number, number: number): Message {
  const hash = createHash('sha256').update(`${log} ${producer} ${number}`).digest();
  return {
    producer,
    number,
    text: ''.padEnd(
      (hash.readUInt16LE() % MAX_TEXT_BYTES) + (hash[2]! < 4 ? OUT_OF_LINE_BYTES : 0),
      hash.toString('base64'),
    ),
  };
}
