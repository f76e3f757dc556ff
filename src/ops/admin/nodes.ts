/**
 * Supplies the data of the admin pages (the interface `Answers` of pages.ts) for a worker, for a scribe, and for a node
 * that runs both.
 */

import { systemClock } from '../../base/clock.ts';
import { membersOf } from '../../core/quorum.ts';
import type { Security } from '../../net/security.ts';
import type { Metric } from '../../net/status/histogram.ts';
import type { ServiceMetric } from '../../net/status/services.ts';
import type { ScribeNode } from '../../node/scribe/node.ts';
import type { WorkerNode } from '../../node/worker/node.ts';
import { type ClusterContacts, ClusterWatch, roundsOf } from '../operator/monitor/cluster-status.ts';
import { type Overview, overviewOf } from '../operator/monitor/overview.ts';
import { describeOverview } from '../operator/monitor/overview-text.ts';
import type { DashboardData } from '../web/browser/data.ts';
import { merged, withLabels } from './exposition.ts';
import { ofShard, quotaMetrics, readiness, scribeMetrics, workerMetrics } from './metrics.ts';
import type { Answers } from './pages.ts';

const addressesOf = (servers: readonly { readonly address: string }[]): readonly string[] =>
  servers.map(({ address }) => address);

const dashboardOf = (overview: () => Promise<Overview>) => async (): Promise<DashboardData> =>
  describeOverview(await overview());

/**
 * An additional port of the worker's process, such as an HTTP port for clients, that has its own status and metrics.
 * The port must stay open while the worker rebuilds its state. It therefore cannot be one of the worker's services,
 * which restart at each rebuild.
 */
export interface ReportingPort {
  status(): object;
  metrics(): readonly ServiceMetric[];
}

/** Returns the admin data of a worker. `/status` also shows the status of each of `ports`, under its key. */
export function adminOfWorker(
  node: WorkerNode,
  security: Security,
  ports: Readonly<Record<string, ReportingPort>> = {},
): Answers {
  const overview = cachedOverview(() => {
    const { clusterId, shard, configuration, workers } = node.status();
    return {
      access: { clusterId, shard, security },
      scribes: addressesOf(membersOf(configuration)),
      workers: [node.address, ...addressesOf(workers)],
    };
  });
  return {
    advertised: node.address,
    whyNotReady: () => node.whyNotReady(),
    status: () => ({
      ...node.status(),
      ...Object.fromEntries(Object.entries(ports).map(([name, port]) => [name, port.status()])),
    }),
    metrics: async () => {
      // Only the leader polls the cluster for alarms. A scrape of all servers thus costs one poll, and Prometheus sees
      // each alarm only once.
      const seen = node.status().role === 'leader' ? await overview() : null;
      const health = seen && { failureTolerance: seen.failureTolerance, raised: seen.alarms, kinds: node.alarms.kinds };
      const ofServices = [...Object.values(ports).flatMap((port) => port.metrics()), ...node.serviceMetrics()];
      return workerMetrics(node.status(), node.metrics, security.credentials, health, ofServices);
    },
    cluster: dashboardOf(overview),
  };
}

/** What the admin pages need of the named machines that a process serves (embed/machines/served-machines.ts). */
export interface AdminMachines {
  /** Each shard that the process is meant to serve, and why it cannot do so now. */
  readonly states: readonly { readonly label: string; readonly notReady: string | null }[];
  whyNotReady(): string | null;
  reports(name: 'metrics'): Promise<readonly { readonly label: string; readonly report: readonly Metric[] }[]>;
}

/** Adds the workers of named machines to the admin data of their process. Without such machines, nothing is added. */
export function withMachines(answers: Answers, machines: AdminMachines | undefined): Answers {
  if (machines === undefined) return answers;
  return {
    ...answers,
    whyNotReady: () => answers.whyNotReady() ?? machines.whyNotReady(),
    status: () => ({ ...answers.status(), shards: machines.states }),
    async metrics() {
      const [own, reports] = await Promise.all([answers.metrics(), machines.reports('metrics')]);
      // A worker whose thread is down or hangs reports nothing, and must still show as not ready.
      const ofShards = machines.states.map(({ label, notReady }) => {
        const silent = withLabels({ role: 'worker' }, [readiness(notReady ?? 'its thread does not answer')]);
        return ofShard(label, reports.find((one) => one.label === label)?.report ?? silent);
      });
      return merged(own, ...ofShards);
    },
  };
}

function metricsOfScribe(node: ScribeNode, { credentials }: Security): readonly Metric[] {
  const own = scribeMetrics(node.status(), node.metrics, credentials);
  const ofShards = node
    .shardStatuses()
    .map(({ label, status }) =>
      ofShard(label, [...scribeMetrics(status, node.metrics, null), ...quotaMetrics(status)]),
    );
  return ofShards.length === 0 ? own : merged(own, ...ofShards);
}

export const adminOfScribe = (node: ScribeNode, security: Security): Answers => ({
  advertised: node.status().address,
  whyNotReady: () => node.status().notReady,
  status: () => node.status(),
  metrics: () => metricsOfScribe(node, security),
  cluster: dashboardOf(
    cachedOverview(() => {
      const { address, configuration, workers } = node.status();
      const scribes = [address, ...addressesOf(membersOf(configuration))];
      return { access: { clusterId: node.clusterId, security }, scribes, workers: addressesOf(workers) };
    }),
  ),
});

/**
 * What the admin pages need of a node. `scribe` and `worker` are null until they have started, and stay null if the
 * node does not have that role.
 */
export interface AdminNode {
  readonly address: string;
  readonly scribe: ScribeNode | null;
  readonly worker: WorkerNode | null;
  readonly machines?: AdminMachines | undefined;
  whyNotReady(): string | null;
}

/**
 * Returns the admin data of a node. The pages already work while the node waits for its peers. `ports` is passed on to
 * `adminOfWorker`.
 */
export function adminOfNode(node: AdminNode, ports: Readonly<Record<string, ReportingPort>> = {}): Answers {
  const ofScribe = perServer((scribe: ScribeNode) => adminOfScribe(scribe, scribe.security));
  const ofWorker = perServer((worker: WorkerNode) => adminOfWorker(worker, worker.security, ports));
  const answers: Answers = {
    advertised: node.address,
    whyNotReady: () => node.whyNotReady(),
    status: () => ({
      notReady: node.whyNotReady(),
      scribe: ofScribe(node.scribe)?.status() ?? null,
      worker: ofWorker(node.worker)?.status() ?? null,
    }),
    metrics: async () =>
      merged(
        withLabels({ role: 'node' }, [readiness(node.whyNotReady())]),
        (await ofScribe(node.scribe)?.metrics()) ?? [],
        (await ofWorker(node.worker)?.metrics()) ?? [],
      ),
    cluster: () => (ofScribe(node.scribe) ?? ofWorker(node.worker))?.cluster() ?? null,
  };
  return withMachines(answers, node.machines);
}

/** Returns the admin data of a node that runs only a scribe. A node that joins anew gets a new scribe. */
export function adminOfScribeNode(node: AdminNode): Answers {
  const ofScribe = perServer((scribe: ScribeNode) => adminOfScribe(scribe, scribe.security));
  return {
    advertised: node.address,
    whyNotReady: () => node.whyNotReady(),
    status: () => ofScribe(node.scribe)?.status() ?? { notReady: node.whyNotReady() },
    metrics: async () => (await ofScribe(node.scribe)?.metrics()) ?? [],
    cluster: () => ofScribe(node.scribe)?.cluster() ?? null,
  };
}

/** Memoizes `make` for each server, so that all requests share one `Answers` and its cached overview of the cluster. */
function perServer<Server extends object>(make: (server: Server) => Answers) {
  const made = new WeakMap<Server, Answers>();
  return (server: Server | null): Answers | undefined => {
    if (server === null) return undefined;
    if (!made.has(server)) made.set(server, make(server));
    return made.get(server);
  };
}

/** A server that has not answered a poll within this time is shown as unreachable. */
const ANSWER_MILLIS = 800;
/** The result of a poll is reused for this long, or for a multiple of it if there are many shards to poll. */
const FRESH_MILLIS = 900;

/**
 * Returns a function that gets an overview of the whole cluster. It polls the servers about once a second at most,
 * however many browsers call it. `contacts` returns the addresses that are known at the time of a poll.
 */
function cachedOverview(contacts: () => ClusterContacts): () => Promise<Overview> {
  const watch = new ClusterWatch(ANSWER_MILLIS);
  let newest: Promise<Overview> | null = null;
  let askedAt = 0;
  let freshMillis = FRESH_MILLIS;
  const poll = async (): Promise<Overview> => {
    const status = await watch.poll(contacts());
    freshMillis = FRESH_MILLIS * roundsOf(status);
    return overviewOf(status);
  };
  return () => {
    if (newest === null || systemClock.now() - askedAt > freshMillis) {
      askedAt = systemClock.now();
      newest = poll();
    }
    return newest;
  };
}
