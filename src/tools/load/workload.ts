/** Creates the commands of a load: SET commands for the key-value store, all different, over 10,000 keys. */
import { createCipheriv } from 'node:crypto';
import { encodeCommand } from '../../kv/store/entry-codec.ts';

export const KEYS = 10_000;
const SEQUENCE_DIGITS = 16;

const digits = (value: number, count: number): string => String(value).padStart(count, '0');
export const keyOf = (prefix: string, sequence: number): string => `${prefix}${digits(sequence % KEYS, 4)}`;

/** Writes a decimal number with `count` digits. A string would cost several times as much. */
function writeDigits(bytes: Buffer, value: number, offset: number, count: number): void {
  let rest = value;
  for (let at = offset + count - 1; at >= offset; at -= 1) {
    bytes[at] = 48 + (rest % 10);
    rest = Math.floor(rest / 10);
  }
}

/**
 * Returns the command with this sequence number. `reused` is an earlier command of the same load, whose memory is
 * overwritten. Without it, the command gets memory of its own.
 */
export type Workload = (sequence: number, reused?: Buffer) => Buffer;

/** Creates the words of the command that deletes every key of a load. */
export const removalWords = (prefix: string): Buffer[] => [
  Buffer.from('DEL'),
  ...Array.from({ length: KEYS }, (_, key) => Buffer.from(keyOf(prefix, key))),
];

/** Creates the log entry that deletes every key of a load. */
export const removalOf = (prefix: string): Buffer => encodeCommand(removalWords(prefix));

/** Random bytes are copied from this many different places, so that few values have the same. */
const RANDOM_OFFSETS = 1 << 20;

/** Returns bytes that no disk can compress, always the same: a command must be repeatable, to be looked for later. */
const randomBytes = (length: number): Buffer =>
  createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(length));

export interface WorkloadOptions {
  /** Share of random bytes in each value, from 0 to 1. File systems and disks that compress are fast if it is low. */
  readonly entropy?: number;
  /** Encodes the words of a command. Default: as an entry of the key-value store's log. */
  readonly encode?: (words: readonly Buffer[]) => Buffer;
}

/**
 * Returns a function that makes the SET command for a sequence number, always with the same bytes. Each key starts with
 * `prefix`. Each value has `valueBytes` bytes (at least 16) and starts with the sequence number, so no two are equal.
 */
export function keyValueWorkload(
  valueBytes: number,
  prefix = 'bench:',
  { entropy = 0, encode = encodeCommand }: WorkloadOptions = {},
): Workload {
  const padding = Math.max(0, valueBytes - SEQUENCE_DIGITS);
  const value = `${digits(0, SEQUENCE_DIGITS)}${'.'.repeat(padding)}`;
  // Encoding each command would be slow, so overwrite the digits and the random part of an encoded command.
  const pattern = encode([Buffer.from('SET'), Buffer.from(keyOf(prefix, 0)), Buffer.from(value)]);
  const keyOffset = pattern.indexOf(prefix) + prefix.length;
  const valueOffset = pattern.lastIndexOf(value);
  const randomOffset = valueOffset + SEQUENCE_DIGITS;
  const randomLength = Math.round(padding * entropy);
  const random = randomLength === 0 ? null : randomBytes(RANDOM_OFFSETS + randomLength);
  return (sequence, reused) => {
    const command = reused ?? Buffer.from(pattern);
    writeDigits(command, sequence % KEYS, keyOffset, 4);
    writeDigits(command, sequence, valueOffset, SEQUENCE_DIGITS);
    if (random !== null) {
      const place = (sequence * 4099) % RANDOM_OFFSETS;
      random.copy(command, randomOffset, place, place + randomLength);
    }
    return command;
  };
}

/** Returns the sequence number of a command for the log. Its value stands at its end. */
export function sequenceOf(command: Uint8Array, valueBytes: number): number {
  const start = command.length - valueBytes;
  let sequence = 0;
  for (let at = start; at < start + SEQUENCE_DIGITS; at += 1) sequence = 10 * sequence + (command[at]! - 48);
  return sequence;
}
