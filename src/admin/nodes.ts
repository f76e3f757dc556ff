/** What the admin server of a worker or a scribe answers. */

import { membersOf } from '../core/quorum.ts';
import type { Security } from '../net/security.ts';
import type { ScribeNode } from '../scribe/node.ts';
import type { ScribeStatus } from '../status/status.ts';
import type { WorkerNode } from '../worker/node.ts';
import type { AdminOptions } from './admin-server.ts';
import { cachedOverview } from './cached-overview.ts';
import { scribeMetrics, workerMetrics } from './metrics.ts';

type Answers = Omit<AdminOptions, 'host' | 'port' | 'security'>;

const addressesOf = (servers: readonly { readonly address: string }[]): readonly string[] =>
  servers.map(({ address }) => address);

export const adminOfWorker = (node: WorkerNode, security: Security): Answers => ({
  whyNotReady: () => node.whyNotReady(),
  status: () => node.status(),
  metrics: () => workerMetrics(node.status(), node.metrics, security.credentials),
  cluster: cachedOverview(() => {
    const { clusterId, configuration, workers } = node.status();
    return {
      access: { clusterId, security },
      scribes: addressesOf(membersOf(configuration)),
      workers: [node.address, ...addressesOf(workers)],
    };
  }),
});

const whyNotReady = ({ state, noSpace }: ScribeStatus): string | null =>
  state !== 'ok' ? `this scribe is ${state}` : noSpace ? 'its disk is full' : null;

export const adminOfScribe = (node: ScribeNode, security: Security): Answers => ({
  whyNotReady: () => whyNotReady(node.status()),
  status: () => node.status(),
  metrics: () => scribeMetrics(node.status(), node.metrics, security.credentials),
  cluster: cachedOverview(() => {
    const { address, configuration, workers } = node.status();
    const scribes = [address, ...addressesOf(membersOf(configuration))];
    return { access: { clusterId: node.clusterId, security }, scribes, workers: addressesOf(workers) };
  }),
});
