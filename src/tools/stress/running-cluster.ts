/**
 * The target of a stress run on an existing cluster (`--cluster`). The run injects no faults, and only records the
 * outages that it observes. The cluster may hold real data, so the run's keys get a unique prefix.
 */
import { KEY_VALUE_STORE } from '../../apps/kv/machine.ts';
import { randomHex } from '../../base/random.ts';
import { type Contacts, findLeader } from '../../ops/operator/control/members.ts';
import type { UserMachine } from '../machine/calls.ts';
import { refuse } from '../machine/calls-module.ts';
import type { Target } from './target.ts';

/**
 * Returns an existing cluster as the target of a run. Rejects with BAD_OPTION unless the cluster's workers run
 * `machine`, which defaults to the key-value store.
 */
export async function joinCluster(
  clusterFile: string | undefined,
  contacts: Contacts,
  tls: string | undefined,
  machine?: UserMachine | null,
): Promise<Target> {
  const { address, status } = await findLeader(contacts);
  if (machine) machine.checkRunsOn(status);
  else if (status.machine !== KEY_VALUE_STORE.name)
    refuse(
      `these workers run ${status.machine}, not the key-value store, so nothing was written; ` +
        'specify their state machine with --machine',
    );
  return {
    clusterFlags: clusterFile === undefined ? ['--peers', contacts.scribes.join()] : ['--cluster', clusterFile],
    workers: [address, ...status.workers.map((worker) => worker.address)],
    access: contacts,
    tls,
    // ../fleet/foreign-data.ts relies on this format to distinguish the keys of stress runs from users' keys.
    prefix: `stress-${randomHex(8)}:`,
    end: async () => {},
  };
}
