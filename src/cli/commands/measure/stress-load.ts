/** The options of `stress` for its load of records, and the check that the disk has room for that load. */
import { resolve } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import { formatBytes } from '../../../base/format.ts';
import { freeBytes } from '../../../storage/device.ts';
import { makeScratchDirectory } from '../../../storage/scratch-directory.ts';
import { defaultScratchParent } from '../../../tools/cluster/scratch.ts';
import { MAX_BYTES_IN_FLIGHT } from '../../../tools/load/load.ts';
import { meanAppendBytesOf, neededBytesPerScribe, type RecordOptions } from '../../../tools/stress/records/plan.ts';
import { badOption, integer, integers, type Settings } from '../../options/options.ts';
import { BLOCK_SIZE, loadOptions, QUEUE_DEPTH, RATE } from './load-options.ts';

/** Each append has a fixed cost in the client and in every server. Without the largest size, that cost limits the MiB/s. */
const DEFAULT_BLOCK_SIZES = [256, 65_536, 1_048_576];
const DEFAULT_QUEUE_DEPTH = 256;
/** The client holds up to two copies of each append in flight. */
const MAX_QUEUED_BYTES = 1024 ** 3;
/** The disk space of a temporary cluster, in multiples of one scribe's: a fourth scribe may join, and one share stays free. */
const SHARES = 5;

export const recordOptions = {
  rate: integer({
    ...RATE,
    description: 'Records per second, of all sizes together; by default 75 % of the maximum, which is measured first.',
  }),
  blockSize: integers({
    ...BLOCK_SIZE,
    description: `Sizes of the records, which the appends take in turn; by default ${DEFAULT_BLOCK_SIZES.join()}.`,
  }),
  queueDepth: integer({
    ...QUEUE_DEPTH,
    description: `Number of appends that may wait for their answers; by default ${DEFAULT_QUEUE_DEPTH}, or fewer if they are large.`,
  }),
  compressibility: loadOptions.compressibility,
  dir: loadOptions.dir,
};

type RecordSettings = Settings<typeof recordOptions>;

/** Returns the flags that the user has given for the load of records. */
export const recordFlagsOf = ({ rate, blockSize, queueDepth, compressibility }: RecordSettings): string[] => [
  ...(rate === undefined ? [] : [`--rate ${rate}`]),
  ...(blockSize.length === 0 ? [] : [`--block-size ${blockSize.join()}`]),
  ...(queueDepth === undefined ? [] : [`--queue-depth ${queueDepth}`]),
  ...(compressibility === 0 ? [] : [`--compressibility ${compressibility}`]),
];

/**
 * Returns the options of the load, for a disk that has `freeBytes`, and must hold as much as `scribes` scribes. Throws
 * NO_SPACE if that is too little. `name` says which disk it is.
 */
export function recordOptionsOf(
  settings: RecordSettings,
  seed: number,
  disk: { readonly name: string; readonly freeBytes: number; readonly scribes: number },
): RecordOptions {
  const { rate = null, blockSize, compressibility } = settings;
  const blockSizes = blockSize.length === 0 ? DEFAULT_BLOCK_SIZES : blockSize;
  const depthFor = (bytes: number): number => Math.floor(bytes / meanAppendBytesOf({ blockSizes }));
  const { queueDepth = Math.min(DEFAULT_QUEUE_DEPTH, depthFor(MAX_BYTES_IN_FLIGHT)) } = settings;
  if (queueDepth > depthFor(MAX_QUEUED_BYTES))
    throw badOption(
      `--queue-depth ${queueDepth} would keep more than ${formatBytes(MAX_QUEUED_BYTES)} of records in memory; ` +
        `give at most ${depthFor(MAX_QUEUED_BYTES)}`,
    );
  const neededBytes = disk.scribes * neededBytesPerScribe({ blockSizes, rate });
  if (disk.freeBytes < neededBytes) {
    const isRateTooHigh = disk.freeBytes >= disk.scribes * neededBytesPerScribe({ blockSizes, rate: null });
    throw new ScriptoriumError(
      'NO_SPACE',
      `${disk.name} has ${formatBytes(disk.freeBytes)} free, and the load needs ${formatBytes(neededBytes)}, so nothing ` +
        `was written; use a larger disk, or ${isRateTooHigh ? 'a lower --rate' : 'leave the load out with --workloads store'}`,
    );
  }
  return { seed, rate, blockSizes, queueDepth, compressibility, bytesPerScribe: disk.freeBytes / disk.scribes };
}

/** Describes the disk of a temporary cluster. Rejects if no directory can be made there. */
export async function ownDiskOf({ dir }: RecordSettings) {
  const path = resolve(dir ?? defaultScratchParent());
  await (await makeScratchDirectory(path)).remove();
  return { path, name: `--dir ${path}`, freeBytes: (await freeBytes(path)) ?? 0, scribes: SHARES };
}
