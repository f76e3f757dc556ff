/** What the agent on a host finds out about the running cluster. The current directory is the fleet's folder there. */

import { setTimeout as pause } from 'node:timers/promises';
import { KEY_VALUE_STORE } from '../../apps/kv/machine.ts';
import { scribeStatus } from '../../net/rpc/status-queries.ts';
import { openSecurity } from '../../net/security.ts';
import { type Contacts, findLeader } from '../../ops/operator/control/members.ts';
import { contactsOf, readClusterFile } from '../../ops/operator/files/cluster-file.ts';
import { checkHealth } from '../../ops/operator/health/checker.ts';
import { ClusterWatch } from '../../ops/operator/monitor/cluster-status.ts';
import { until } from '../cluster/until.ts';
import { foreignData } from './foreign-data.ts';

const POLL_MILLIS = 400;
const START_MILLIS = 30_000;

async function contactsWith(workers: readonly string[]): Promise<Contacts> {
  const file = await readClusterFile('cluster.json');
  const { security } = await openSecurity('tls');
  return { clusterId: file.clusterId, security, scribes: contactsOf(file), workers };
}

export async function untilAnswers(address: string): Promise<null> {
  const access = await contactsWith([]);
  await until(`an answer of ${address}`, async () => (await scribeStatus(address, access)) ?? undefined, START_MILLIS);
  return null;
}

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

/** Only of the key-value store can it be told that it is empty. */
export async function contentsOf(workers: readonly string[]): Promise<string | null> {
  const { address, status } = await findLeader(await contactsWith(workers));
  if (status.machine !== KEY_VALUE_STORE.name) return `the state of ${status.machine}`;
  return await foreignData([address], 'tls');
}
