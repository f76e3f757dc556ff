/**
 * Creates the commands of a benchmark load: plain values, or SET commands that spread such values over 10,000 keys.
 * Each command is derived from its sequence number, so it can be recreated later and compared with the stored entry.
 */
import { createCipheriv } from 'node:crypto';
import { encodeCommand } from '../../apps/kv/format.ts';

export const KEYS = 10_000;
const SEQUENCE_DIGITS = 16;
const HALF_DIGITS = SEQUENCE_DIGITS / 2;
const HALF_RANGE = 10 ** HALF_DIGITS;

const digits = (value: number, count: number): string => String(value).padStart(count, '0');
export const keyOf = (prefix: string, sequence: number): string => `${prefix}${digits(sequence % KEYS, 4)}`;

/** Writes a number below 2^31 as `count` decimal digits. Using strings or floating point is several times slower. */
function writeDigits(bytes: Buffer, value: number, offset: number, count: number): void {
  let rest = value | 0;
  for (let at = offset + count - 1; at >= offset; at -= 1) {
    bytes[at] = 48 + (rest % 10);
    rest = (rest / 10) | 0;
  }
}

/**
 * Returns the command with this sequence number. To save an allocation, pass an earlier command of the same load as
 * `reused`: it is overwritten and returned. Without `reused`, the command gets memory of its own.
 */
export type Workload = (sequence: number, reused?: Buffer) => Buffer;

/** Returns the words of a DEL command that deletes every key of a load. */
export const removalWords = (prefix: string): Buffer[] => [
  Buffer.from('DEL'),
  ...Array.from({ length: KEYS }, (_, key) => Buffer.from(keyOf(prefix, key))),
];

/** Creates the log entry that deletes every key of a load. */
export const removalOf = (prefix: string): Buffer => encodeCommand(removalWords(prefix));

/**
 * Random bytes are generated only once, into one buffer. RANDOM_PARTS slices are cut from that buffer, at offsets below
 * RANDOM_OFFSETS. Each value gets one of these slices as its random part.
 */
const RANDOM_PARTS = 4096;
const RANDOM_OFFSETS = 1 << 20;

/** Returns incompressible bytes. They are the same at every call, so that commands can be recreated for checking. */
const randomBytes = (length: number): Buffer =>
  createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(length));

export interface WorkloadOptions {
  /**
   * The share of random bytes in each value, from 0 to 1. The rest is filler that compresses well. A low share thus
   * flatters a disk that compresses its data.
   */
  readonly compressibility?: number;
  /** Encodes the words of a command. Default: as an entry of the key-value store's log. */
  readonly encode?: (words: readonly Buffer[]) => Buffer;
}

function randomParts(length: number): Buffer[] {
  const random = randomBytes(RANDOM_OFFSETS + length);
  return Array.from({ length: RANDOM_PARTS }, (_, part) => {
    const start = (part * 4099) % RANDOM_OFFSETS;
    return random.subarray(start, start + length);
  });
}

const blankValue = (blockSize: number): Buffer => Buffer.from(digits(0, SEQUENCE_DIGITS).padEnd(blockSize, '.'));

/**
 * Returns a workload that copies `pattern`, an encoded command whose value starts at `offset`. In each copy, the value
 * begins with the sequence number. Of the value's remaining bytes, the fraction `compressibility` is random.
 */
function valuesIn(pattern: Buffer, offset: number, blockSize: number, compressibility: number): Workload {
  const randomLength = Math.round(Math.max(0, blockSize - SEQUENCE_DIGITS) * (1 - compressibility / 100));
  const parts = randomLength === 0 ? null : randomParts(randomLength);
  return (sequence, reused) => {
    const command = reused ?? Buffer.from(pattern);
    const high = Math.floor(sequence / HALF_RANGE);
    writeDigits(command, high, offset, HALF_DIGITS);
    writeDigits(command, sequence - high * HALF_RANGE, offset + HALF_DIGITS, HALF_DIGITS);
    if (parts !== null) command.set(parts[sequence & (RANDOM_PARTS - 1)]!, offset + SEQUENCE_DIGITS);
    return command;
  };
}

/**
 * Returns a function that makes the value for a sequence number, always with the same bytes. Each value has
 * `blockSize` bytes (at least 16) and starts with the sequence number, so no two are equal.
 */
export const appendWorkload = (blockSize: number, compressibility = 0): Workload =>
  valuesIn(blankValue(blockSize), 0, blockSize, compressibility);

/** Makes a SET command for each sequence number. Its key starts with `prefix`, and its value with that number. */
export function keyValueWorkload(
  blockSize: number,
  prefix = 'bench:',
  { compressibility = 0, encode = encodeCommand }: WorkloadOptions = {},
): Workload {
  const value = blankValue(blockSize);
  // Encoding each command would be slow. So encode one command as a pattern, and make the others by overwriting its key
  // number, its sequence number and its random bytes.
  const pattern = encode([Buffer.from('SET'), Buffer.from(keyOf(prefix, 0)), value]);
  const keyOffset = pattern.indexOf(prefix) + prefix.length;
  const withValue = valuesIn(pattern, pattern.lastIndexOf(value), blockSize, compressibility);
  return (sequence, reused) => {
    const command = withValue(sequence, reused);
    writeDigits(command, sequence % KEYS, keyOffset, 4);
    return command;
  };
}

/** Reads the sequence number from a log entry. The value must be the last `blockSize` bytes of the entry. */
export function sequenceOf(command: Uint8Array, blockSize: number): number {
  const start = command.length - blockSize;
  let sequence = 0;
  for (let at = start; at < start + SEQUENCE_DIGITS; at += 1) sequence = 10 * sequence + (command[at]! - 48);
  return sequence;
}
