/**
 * The functions that the HTTP handlers (handlers.ts) call in the node's thread, which runs the scribe and the worker.
 * They render admin pages, read metrics and raise alarms. They are part of `REQUESTS` in ../requests.ts.
 */

import { CommandMetrics } from '../../apps/typed/telemetry/command-metrics.ts';
import type { AlarmKind, AlarmOptions } from '../../base/alarms/alarms.ts';
import { lazily } from '../../base/shortage.ts';
import type { Metric } from '../../net/status/histogram.ts';
import type { ServiceMetric } from '../../net/status/services.ts';
import { withLabels } from '../../ops/admin/exposition.ts';
import type { AdminNode } from '../../ops/admin/nodes.ts';
import type { Answers } from '../../ops/admin/pages.ts';

const importNodes = lazily(() => import('../../ops/admin/nodes.ts'));
const importPages = lazily(() => import('../../ops/admin/pages.ts'));
const importMetrics = lazily(() => import('../../ops/admin/metrics.ts'));

/**
 * The status and metrics of the HTTP streams. The application's thread serves the streams, so that thread sends this
 * report along with its requests.
 */
export interface StreamsReport {
  readonly status: object;
  readonly metrics: readonly ServiceMetric[];
}

type Context = {
  readonly servers: AdminNode;
};

type PageInput = {
  readonly method: string;
  readonly path: string;
  readonly streams: StreamsReport | null;
};

// The sources of extra status and metrics for the admin pages. The only source is `http`, the HTTP streams.
// A thread runs only one node, so module variables are safe here.
const ports = {};
let answers: Answers | null = null;

async function answersOf(servers: AdminNode, streams: StreamsReport | null): Promise<Answers> {
  if (streams !== null)
    Object.assign(ports, { http: { status: () => streams.status, metrics: () => streams.metrics } });
  const { adminOfNode } = await importNodes();
  answers ??= adminOfNode(servers, ports);
  return answers;
}

/**
 * Returns, without samples, the metrics of commands that `own` lacks because their service has not started. A registry
 * shows a new metric only from its second scrape on, so the first errors of a command could otherwise be missing.
 */
function namesOfCommandMetrics(own: readonly Metric[]): readonly Metric[] {
  const empty = new CommandMetrics();
  return [...empty.counters(), ...empty.histograms()]
    .filter(({ name }) => !own.some((metric) => metric.name === name))
    .map((metric) => ({ ...metric, samples: [] }));
}

export const HANDLER_REQUESTS = {
  async importPages(_context: Context, _: null): Promise<void> {
    for (const load of [importNodes, importPages, importMetrics]) await load();
  },

  async page({ servers }: Context, { method, path, streams }: PageInput) {
    const { pageAt } = await importPages();
    return await pageAt(method, path, await answersOf(servers, streams));
  },

  /** Returns the node's metrics. Process metrics are left out, because the application reports them itself. */
  async metrics({ servers }: Context, streams: StreamsReport | null) {
    const { eventLoopMetric } = await importMetrics();
    const own = await (await answersOf(servers, streams)).metrics();
    return withLabels({ node: servers.address }, [eventLoopMetric(), ...own, ...namesOfCommandMetrics(own)]);
  },

  raiseAlarm({ servers }: Context, alarm: [AlarmKind, string, AlarmOptions]): void {
    (servers.worker ?? servers.scribe?.metrics)?.alarms.raise(...alarm);
  },
};

export type HandlerRequests = typeof HANDLER_REQUESTS;
