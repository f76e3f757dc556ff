/** Scribes, by default three, in a temporary directory, and a worker in the process of the test. */

import { tmpdir } from 'node:os';
import { reservePortBlock } from '../../../src/net/free-ports.ts';
import {
  type OwnClusterOptions,
  startOwnCluster,
  type TargetCluster,
} from '../../../src/tools/bench/target-cluster.ts';

export const startEmbeddedCluster = async (
  options: Partial<Pick<OwnClusterOptions, 'snapshotLogBytes' | 'machine' | 'scribes'>> = {},
): Promise<TargetCluster> =>
  await startOwnCluster({
    mode: 'embedded',
    parentDirectory: tmpdir(),
    scribes: 3,
    basePort: await reservePortBlock(),
    allowBuffered: true,
    transport: 'auto',
    ...options,
  });
