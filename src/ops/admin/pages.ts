/**
 * The admin pages: `/livez` (the process answers), `/readyz` (200 if the server can do its work, else 503), `/status` (JSON, as in
 * net/status/status.ts), `/metrics` (for Prometheus), and the dashboard at `/`, which gets its data from `/cluster`. All of them
 * are read-only. Who may see them is up to the admin port, or to the handler in an application's server.
 */
import { prometheusContentType, Registry } from 'prom-client';
import { type Dashboard, makeDashboard } from '../web/dashboard.ts';
import { collectorOf, type Metric, merged } from './exposition.ts';
import { processMetrics } from './metrics.ts';
import { type Page, pageOf, plain } from './page.ts';

export interface Answers {
  /** `host:port` at which others reach the server. Without TLS, requests to its admin port may use this host name too. */
  readonly advertised?: string;
  /** Returns the reason why the server cannot do its work, as text; null if it can. */
  whyNotReady(): string | null;
  status(): object;
  /** Without those of the process. */
  metrics(): readonly Metric[] | Promise<readonly Metric[]>;
  /** Returns the state of the whole cluster, for the dashboard. Null: the server knows no cluster yet. */
  cluster(): Promise<object> | null;
}

const json = (value: object): Page => pageOf(200, 'application/json', `${JSON.stringify(value)}\n`);
const notReady = (why: string | null): Page => plain(503, `not ready: ${why}`);

/** The text that Prometheus reads. */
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

/** Never rejects. */
export async function pageAt(method: string, path: string, answers: Answers): Promise<Page> {
  if (method !== 'GET' && method !== 'HEAD') return plain(405, 'only GET');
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
      return plain(404, 'there is /livez, /readyz, /status, /metrics and the dashboard at /');
  }
}
