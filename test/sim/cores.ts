/**
 * The classes under test. The simulator takes them as a parameter, so that a mutant can replace the real classes. The
 * checks compute their expectations without these classes.
 */

import { ScribeCore } from '../../src/core/scribe/core.ts';
import { WorkerCore } from '../../src/core/worker/core.ts';
import { ScribeDriver } from '../../src/node/scribe/driver.ts';
import { WorkerDriver } from '../../src/node/worker/driver.ts';
import type { Image, ScribeDisk } from './disk.ts';
import type { LogTree } from './log-tree.ts';

export interface Cores {
  readonly ScribeCore: typeof ScribeCore;
  readonly WorkerCore: typeof WorkerCore;
  /** Runs a scribe's core on a disk. */
  readonly ScribeDriver: typeof ScribeDriver;
  /** Runs a worker's core, with proposals and reads. */
  readonly WorkerDriver: typeof WorkerDriver;
  /** Makes a scribe's disk. The default is the model disk of disk.ts. */
  readonly newDisk?: (image: Image, tree: LogTree, scribeId: string, storageUuid: string) => ScribeDisk;
}

export const realCores: Cores = { ScribeCore, WorkerCore, ScribeDriver, WorkerDriver };
