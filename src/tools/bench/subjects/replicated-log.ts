/** A benchmark subject that appends to a replicated log on three nodes, in the process of the node that leads. */
import { NAMED_LOGS } from '../../../apps/logs/module.ts';
import { logTarget } from '../../load/log-target.ts';
import type { Subject } from '../../load/subject.ts';
import { appendWorkload } from '../../load/workload.ts';
import { type OwnClusterOptions, startOwnCluster } from '../target-cluster.ts';
import { Written } from './written.ts';

/** The log drops its older records beyond this size, so that a long load does not fill the disk. */
const KEPT_BYTES = 64 * 2 ** 20;

/** With `verify`, the subject remembers the acknowledged records, so that `readBack` can look for those that are kept. */
export async function replicatedLogSubject(
  options: Omit<OwnClusterOptions, 'mode' | 'machine'>,
  verify = false,
): Promise<Subject> {
  const cluster = await startOwnCluster({ ...options, shards: 1, mode: 'nodes', machine: NAMED_LOGS.module });
  const log = cluster.node!.logs.log('main');
  await log.setRetention({ maxBytes: KEPT_BYTES }).catch((error) => cluster.close().then(() => Promise.reject(error)));
  const written = new Written();
  return {
    mode: 'ReplicatedLog',
    system: cluster,
    target({ batch, blockSize, compressibility }) {
      const record = appendWorkload(blockSize, compressibility);
      const onAcknowledged = written.begin(record);
      return logTarget(log, record, batch, (index, first) => verify && onAcknowledged(index, first, batch));
    },
    async readBack() {
      if (!verify) return null;
      await log.setRetention({});
      return await written.acknowledgements.readBackLog(log, written.command);
    },
    close: () => cluster.close(),
  };
}
