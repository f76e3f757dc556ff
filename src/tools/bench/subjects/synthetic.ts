/**
 * A benchmark subject that sends synthetic entries to a running cluster. The entries are replicated and fsynced like
 * any others, but no state machine sees them, so they do not change the cluster's state.
 */
import { commandTarget } from '../../load/command-target.ts';
import type { Target } from '../../load/load.ts';
import type { Calls, Subject } from '../../load/subject.ts';
import { appendWorkload } from '../../load/workload.ts';
import type { JoinedCluster } from '../target-cluster.ts';

function syntheticTarget(
  { service: client, keepsSyntheticLoad }: JoinedCluster,
  { batch, blockSize, compressibility }: Calls,
): Target<unknown> {
  const options = keepsSyntheticLoad ? { evenIfFull: true } : undefined;
  const service = {
    propose: (bytes: Uint8Array) => client.proposeSynthetic(bytes, options),
    proposeBatch: (entries: readonly Uint8Array[]) => client.proposeSyntheticBatch(entries, options),
  };
  return commandTarget({ service, command: appendWorkload(blockSize, compressibility), batch });
}

export const syntheticSubject = (cluster: JoinedCluster): Subject => ({
  mode: 'running cluster',
  system: cluster,
  target: (calls) => syntheticTarget(cluster, calls),
  readBack: async () => null,
  close: () => cluster.close(),
});
