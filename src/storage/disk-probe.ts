/** Measures the speed of durable disk writes. The result helps to choose the write mode and the batch size. */
import { rmSync } from 'node:fs';
import { addon, type NativeDiskProbe } from '../base/addon/addon.ts';
import { promising } from './journal-errors.ts';
import { makeScratchDirectory } from './scratch-directory.ts';

/** Each row is the result of one speed test: `inFlight` parallel writes of `bytes` bytes. `failure`: why it failed. */
export type DiskProbe = NativeDiskProbe;

/** Tests the disk of directory `parent`: 10 to 100,000 `writes` per test. Errors: BAD_OPTION, READ_ONLY, NO_SPACE. */
export async function probeDisk(parent: string, writes = 500): Promise<DiskProbe> {
  const directory = await makeScratchDirectory(parent, 'probe-disk');
  try {
    return await promising(() => addon().probeDisk(directory, writes));
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
