/**
 * Renders the admin pages, all of which are read-only:
 * - `/livez` answers 200 as long as the process responds.
 * - `/readyz` answers 200 if the server can do its work, and 503 otherwise.
 * - `/status` is the server's status as JSON (see net/status/status.ts).
 * - `/metrics` is for Prometheus.
 * - `/` is the dashboard, which fetches its data from `/cluster`.
 *
 * This file does not check access. Its callers do: admin-server.ts, and the handler in an application's HTTP server.
 */
import { prometheusContentType, Registry } from 'prom-client';
import type { Metric } from '../../net/status/histogram.ts';
import { type Dashboard, makeDashboard } from '../web/dashboard.ts';
import { collectorOf, merged } from './exposition.ts';
import { processMetrics } from './metrics.ts';
import { type Page, pageOf, plain } from './page.ts';

/** Supplies the data that the pages show. nodes.ts implements it for scribes, workers and nodes. */
export interface Answers {
  /**
   * The `host:port` at which other servers reach this server. Without TLS, the admin server accepts only certain names
   * in a request's `Host` header. The host of this address is one of those names.
   */
  readonly advertised?: string;
  /** Returns the reason why the server cannot do its work, as text; null if it can. */
  whyNotReady(): string | null;
  status(): object;
  /** Returns the server's metrics. The metrics of the process, such as its memory, are added by this file. */
  metrics(): readonly Metric[] | Promise<readonly Metric[]>;
  /** Returns the state of the whole cluster for the dashboard, or null if the server has no cluster yet. */
  cluster(): Promise<object> | null;
}

const json = (value: object): Page => pageOf(200, 'application/json', `${JSON.stringify(value)}\n`);
const notReady = (why: string | null): Page => plain(503, `not ready: ${why}`);

/** Renders metrics in the text format of Prometheus. */
export async function expositionOf(metrics: readonly Metric[]): Promise<string> {
  const registry = new Registry();
  for (const metric of merged(metrics)) {
    const collector = collectorOf(metric, async () => metric.samples);
    // The library's types admit only its own classes, but a registry takes any object with these members.
    registry.registerMetric(collector as never);
  }
  return await registry.metrics();
}

let dashboard: Dashboard | null = null;

/** Returns the response to an HTTP request. It never rejects: an error becomes a response with the status 500. */
export async function pageAt(method: string, path: string, answers: Answers): Promise<Page> {
  if (method !== 'GET' && method !== 'HEAD') return plain(405, 'the method must be GET or HEAD');
  return await render(path, answers).catch((error: unknown) => plain(500, `${error}`));
}

async function render(path: string, answers: Answers): Promise<Page> {
  switch (path) {
    case '/livez':
      return plain(200, 'ok');
    case '/readyz': {
      const why = answers.whyNotReady();
      return why === null ? plain(200, 'ok') : notReady(why);
    }
    case '/status':
      return json(answers.status());
    case '/metrics':
      return pageOf(
        200,
        prometheusContentType,
        await expositionOf([...processMetrics(), ...(await answers.metrics())]),
      );
    case '/cluster': {
      const cluster = answers.cluster();
      return cluster === null ? notReady(answers.whyNotReady()) : json(await cluster);
    }
    case '/':
      dashboard ??= makeDashboard();
      return pageOf(200, 'text/html; charset=utf-8', dashboard.html, {
        'content-security-policy': dashboard.policy,
        'referrer-policy': 'no-referrer',
      });
    default:
      return plain(404, 'no such page; use /livez, /readyz, /status, /metrics, or / for the dashboard');
  }
}
