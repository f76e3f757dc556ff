/** What the workloads of named logs write. Its text follows from its name, so a reader can tell if a byte has changed. */
import { createHash } from 'node:crypto';

const MAX_TEXT_BYTES = 1024;
/** One message in 64 is so much longer, and travels as an out-of-line value. */
const OUT_OF_LINE_BYTES = 16 * 1024;

export interface Message {
  readonly producer: number;
  /** Each producer counts from 1. */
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
