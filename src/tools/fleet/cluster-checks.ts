/**
 * Checks a running cluster for the `fleet` commands. This code runs on one of the cluster's hosts, in agent-main.ts.
 * The current directory is the fleet's folder on that host, which holds `cluster.json` and the certificates in `tls`.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { KEY_VALUE_STORE } from '../../apps/kv/machine.ts';
import { openSecurity } from '../../net/security.ts';
import { askForCluster } from '../../ops/bootstrap/reach-cluster.ts';
import { type Contacts, findLeader } from '../../ops/operator/control/members.ts';
import { type ClusterFile, contactsOf, readClusterFile } from '../../ops/operator/files/cluster-file.ts';
import { checkHealth } from '../../ops/operator/health/checker.ts';
import { ClusterWatch } from '../../ops/operator/monitor/cluster-status.ts';
import { foreignData } from './foreign-data.ts';

const POLL_MILLIS = 400;

async function contactsWith(workers: readonly string[]): Promise<Contacts> {
  const file = await readClusterFile('cluster.json');
  const { security } = await openSecurity('tls');
  return { clusterId: file.clusterId, security, scribes: contactsOf(file), workers };
}

/** Waits until the peers have formed a cluster, and describes it. Resolves to null if they have not after `waitMillis`. */
export async function clusterOf(peers: readonly string[], waitMillis: number): Promise<ClusterFile | null> {
  const { security } = await openSecurity('tls');
  for (const end = performance.now() + waitMillis; performance.now() < end; await pause(POLL_MILLIS)) {
    const found = await askForCluster(peers, security).catch(() => null);
    if (found !== null) return found.file;
  }
  return null;
}

/**
 * Waits until the cluster has no serious alarm and all workers answer, and then resolves to null. If problems remain
 * after `waitMillis`, resolves to a description of the first one.
 */
export async function whyNotHealthy(workers: readonly string[], waitMillis: number): Promise<string | null> {
  const access = await contactsWith(workers);
  const watch = new ClusterWatch();
  const end = performance.now() + waitMillis;
  for (;;) {
    const cluster = await watch.poll({ access, scribes: access.scribes, workers });
    const wrong = checkHealth({ cluster }).filter(({ severity }) => severity === 'bad');
    const silent = cluster.unreachableWorkers.map((address) => `the worker at ${address} does not answer`);
    const [why = null] = [...wrong.map(({ subject, message }) => `${subject}: ${message}`), ...silent];
    if (why === null || performance.now() >= end) return why;
    await pause(POLL_MILLIS);
  }
}

/**
 * Describes the user data in the cluster, or returns null if it has none. Only the key-value store can be inspected, so
 * any other state machine is assumed to hold data.
 */
export async function contentsOf(workers: readonly string[]): Promise<string | null> {
  const { address, status } = await findLeader(await contactsWith(workers));
  if (status.machine !== KEY_VALUE_STORE.name) return `the state of ${status.machine}`;
  return await foreignData([address], 'tls');
}
