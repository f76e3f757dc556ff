/** A benchmark subject that appends to a replicated log on three nodes, in the process of the node that leads. */
import { NAMED_LOGS } from '../../../apps/logs/module.ts';
import { logTarget } from '../../load/log-target.ts';
import type { Subject } from '../../load/subject.ts';
import { appendWorkload } from '../../load/workload.ts';
import { type OwnClusterOptions, startOwnCluster } from '../target-cluster.ts';

/** The log drops its older records beyond this size, so that a long load does not fill the disk. */
const KEPT_BYTES = 64 * 2 ** 20;

export async function replicatedLogSubject(options: Omit<OwnClusterOptions, 'mode' | 'machine'>): Promise<Subject> {
  const cluster = await startOwnCluster({ ...options, shards: 1, mode: 'nodes', machine: NAMED_LOGS.module });
  const log = cluster.node!.logs.log('main');
  await log.setRetention({ maxBytes: KEPT_BYTES }).catch((error) => cluster.close().then(() => Promise.reject(error)));
  return {
    mode: 'ReplicatedLog',
    system: cluster,
    target: ({ batch, blockSize, compressibility }) =>
      logTarget(log, appendWorkload(blockSize, compressibility), batch),
    readBack: async () => null,
    close: () => cluster.close(),
  };
}
