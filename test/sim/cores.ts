/**
 * The classes under test, and nothing else of src at run time, with the disks below them: the simulator takes them as a parameter, so that
 * a mutant can stand in for the real ones. Everything the checks compute they compute without code of the core.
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
  /** What runs the scribe's machine on a disk. */
  readonly ScribeDriver: typeof ScribeDriver;
  /** What runs the worker's machine, with proposals and reads. */
  readonly WorkerDriver: typeof WorkerDriver;
  /** What scribes live on, where it is not the disk of disk.ts. */
  readonly newDisk?: (image: Image, tree: LogTree, scribeId: string, storageUuid: string) => ScribeDisk;
}

export const realCores: Cores = { ScribeCore, WorkerCore, ScribeDriver, WorkerDriver };
