/** Filler entries to a running cluster. They are replicated and synced like all others, and no state machine sees them. */
import type { Client } from '../../../client/client.ts';
import { commandTarget } from '../../load/command-target.ts';
import type { Target } from '../../load/load.ts';
import type { Calls, Subject } from '../../load/subject.ts';
import { appendWorkload } from '../../load/workload.ts';
import type { JoinedCluster } from '../target-cluster.ts';

export function fillerTarget(client: Client, { batch, valueBytes, entropy }: Calls): Target<unknown> {
  const service = { propose: client.fill.bind(client), proposeBatch: client.fillBatch.bind(client) };
  return commandTarget({ service, command: appendWorkload(valueBytes, entropy), batch });
}

export const fillerSubject = (cluster: JoinedCluster): Subject => ({
  mode: 'running cluster',
  system: cluster,
  target: (calls) => fillerTarget(cluster.service, calls),
  readBack: async () => null,
  close: () => cluster.close(),
});
