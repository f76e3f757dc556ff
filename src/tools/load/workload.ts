/**
 * Creates the commands of a benchmark load: plain values, or SET commands that spread such values over 10,000 keys.
 * Each command is derived from its sequence number, so it can be recreated later and compared with the stored entry.
 */
import { randomInt } from 'node:crypto';
import { encodeCommand } from '../../apps/kv/format.ts';
import { Values, writeDigits } from './values.ts';

export const KEYS = 10_000;

/** True for the workloads that mainly read. `read` is the part of a search that reads its own log back. */
export const isReading = (workload: string): boolean => ['read', 'get', 'scan'].includes(workload);

const digits = (value: number, count: number): string => String(value).padStart(count, '0');
export const keyOf = (prefix: string, sequence: number): string => `${prefix}${digits(sequence % KEYS, 4)}`;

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

export interface WorkloadOptions {
  /** The percentage of each value that a compressor can remove. Default: 0. */
  readonly compressibility?: number;
  /** Encodes the words of a command. Default: as an entry of the key-value store's log. */
  readonly encode?: (words: readonly Buffer[]) => Buffer;
}

/** Every load counts from 0. So each workload has a seed of its own, or it would repeat the values of the one before. */
const freshValues = (blockSize: number, compressibility: number): Values =>
  new Values({ seed: randomInt(2 ** 47), blockSize, compressibility });

/** Makes a plain value of `blockSize` bytes (at least 16) for each sequence number. */
export function appendWorkload(blockSize: number, compressibility = 0): Workload {
  const values = freshValues(blockSize, compressibility);
  return (sequence, reused) => values.make(sequence, reused);
}

/** Makes a SET command for each sequence number. Its key starts with `prefix`, and its value with that number. */
export function keyValueWorkload(
  blockSize: number,
  prefix = 'bench:',
  { compressibility = 0, encode = encodeCommand }: WorkloadOptions = {},
): Workload {
  const values = freshValues(blockSize, compressibility);
  const value = values.make(0);
  // Encoding each command would be slow. So encode one command as a pattern, and make the others by overwriting its key
  // number, its sequence number and its random bytes.
  const pattern = encode([Buffer.from('SET'), Buffer.from(keyOf(prefix, 0)), value]);
  const keyOffset = pattern.indexOf(prefix) + prefix.length;
  const valueOffset = pattern.lastIndexOf(value);
  return (sequence, reused) => {
    const command = values.make(sequence, reused ?? Buffer.from(pattern), valueOffset);
    writeDigits(command, sequence % KEYS, keyOffset, 4);
    return command;
  };
}
