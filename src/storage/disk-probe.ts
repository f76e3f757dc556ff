import { addon, type NativeDiskProbe } from '../base/addon/addon.ts';
import { promising } from './journal-errors.ts';
import { makeScratchDirectory } from './scratch-directory.ts';

/** Each row is the result of one speed test: `inFlight` parallel writes of `bytes` bytes. `failure`: why it failed. */
export type DiskProbe = NativeDiskProbe;

/** Tests the disk of directory `parent`: 10 to 100,000 `writes` per test. Errors: BAD_OPTION, READ_ONLY, NO_SPACE. */
export async function probeDisk(parent: string, writes = 500): Promise<DiskProbe> {
  await using directory = await makeScratchDirectory(parent, 'probe-disk');
  return await promising(() => addon().probeDisk(directory.path, writes));
}
