/** Filler entries to a running cluster. They are replicated and synced like all others, and no state machine sees them. */
import { commandTarget } from '../../load/command-target.ts';
import type { Target } from '../../load/load.ts';
import type { Calls, Subject } from '../../load/subject.ts';
import { appendWorkload } from '../../load/workload.ts';
import type { JoinedCluster } from '../target-cluster.ts';

export function fillerTarget(
  { service: client, keepsFiller }: JoinedCluster,
  { batch, valueBytes, entropy }: Calls,
): Target<unknown> {
  const options = keepsFiller ? { evenIfFull: true } : undefined;
  const service = {
    propose: (bytes: Uint8Array) => client.fill(bytes, options),
    proposeBatch: (entries: readonly Uint8Array[]) => client.fillBatch(entries, options),
  };
  return commandTarget({ service, command: appendWorkload(valueBytes, entropy), batch });
}

export const fillerSubject = (cluster: JoinedCluster): Subject => ({
  mode: 'running cluster',
  system: cluster,
  target: (calls) => fillerTarget(cluster, calls),
  readBack: async () => null,
  close: () => cluster.close(),
});
