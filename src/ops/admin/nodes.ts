/** What the admin server of a worker or a scribe answers. */

import { membersOf } from '../../core/quorum.ts';
import type { Security } from '../../net/security.ts';
import type { HttpStatus } from '../../net/status/http-status.ts';
import type { ScribeNode } from '../../node/scribe/node.ts';
import type { BareWorker } from '../../node/worker/node.ts';
import type { Overview } from '../operator/monitor/overview.ts';
import { describeOverview } from '../operator/monitor/overview-text.ts';
import type { DashboardData } from '../web/browser/data.ts';
import type { AdminOptions } from './admin-server.ts';
import { cachedOverview } from './cached-overview.ts';
import { httpMetrics, scribeMetrics, workerMetrics } from './metrics.ts';

type Answers = Omit<AdminOptions, 'host' | 'port' | 'security'>;

const addressesOf = (servers: readonly { readonly address: string }[]): readonly string[] =>
  servers.map(({ address }) => address);

const dashboardOf = (overview: () => Promise<Overview>) => async (): Promise<DashboardData> =>
  describeOverview(await overview());

export function adminOfWorker(
  node: BareWorker,
  security: Security,
  http: { status(): HttpStatus } | null = null,
): Answers {
  const overview = cachedOverview(() => {
    const { clusterId, configuration, workers } = node.status();
    return {
      access: { clusterId, security },
      scribes: addressesOf(membersOf(configuration)),
      workers: [node.address, ...addressesOf(workers)],
    };
  });
  return {
    whyNotReady: () => node.whyNotReady(),
    status: () => ({ ...node.status(), ...(http && { http: http.status() }) }),
    metrics: async () => {
      // Only the leader asks the others, so that a scrape of all servers costs one poll, and each alert fires once.
      const findings = node.status().role === 'leader' ? (await overview()).findings : null;
      return (
        workerMetrics(node.status(), node.metrics, security.credentials, findings) +
        (http === null ? '' : httpMetrics(http.status()))
      );
    },
    cluster: dashboardOf(overview),
  };
}

export const adminOfScribe = (node: ScribeNode, security: Security): Answers => ({
  whyNotReady: () => node.status().notReady,
  status: () => node.status(),
  metrics: () => scribeMetrics(node.status(), node.metrics, security.credentials),
  cluster: dashboardOf(
    cachedOverview(() => {
      const { address, configuration, workers } = node.status();
      const scribes = [address, ...addressesOf(membersOf(configuration))];
      return { access: { clusterId: node.clusterId, security }, scribes, workers: addressesOf(workers) };
    }),
  ),
});
