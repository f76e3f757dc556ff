/**
 * Declares the options that shape a load, with the names that fio and wrk2 use. Each option means the same, and has the
 * same limits, in every command that generates a load.
 */
import { MAX_ENTRY_BYTES, MAX_SHARDS } from '../../../core/limits.ts';
import { directoryPath, integer } from '../../options/options.ts';

// The commands differ in their defaults for the next three options, and in whether they accept a list. So each command
// passes these declarations to `integer` or `integers` itself.

export const RATE = {
  description: 'Send this many writes per second, however long the answers take.',
  minimum: 1,
  maximum: 10_000_000,
};

export const BLOCK_SIZE = {
  description: 'Size of each value written, such as 256 or 4k.',
  minimum: 16,
  maximum: MAX_ENTRY_BYTES - 1024,
  unit: 'bytes',
};

export const QUEUE_DEPTH = {
  description: 'Number of calls that may wait for their answers at the same time.',
  minimum: 1,
  maximum: 100_000,
};

export const loadOptions = {
  compressibility: integer({
    description: 'Percentage of each value that a compressing disk can save; the rest is random and never repeats.',
    defaultValue: 0,
    minimum: 0,
    maximum: 100,
    unit: 'percent',
  }),
  shards: integer({
    description:
      'Spread the calls evenly over this many shards of the temporary cluster. With more than 1, the worker has a ' +
      'process of its own.',
    defaultValue: 1,
    minimum: 1,
    maximum: MAX_SHARDS,
  }),
  dir: directoryPath({
    description:
      "Directory on the disk to measure; by default the first of the system's temporary directory, /var/tmp and the " +
      'current directory that is not in memory.',
  }),
};
