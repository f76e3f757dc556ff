/**
 * Implements `node.admin()`, `node.streams()` and `node.registerMetrics()`, which plug an embedded node into the
 * application's own HTTP server and metrics registry. This code runs in the application's thread.
 *
 * incoming.ts and node-connection.ts adapt requests from `fetch`-style servers and from `node:http` to one interface.
 * streams.ts serves Durable Streams, and registry.ts serves prom-client. Admin pages and metrics are produced in the
 * node's thread, by requests.ts.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { FAILED_REQUEST, SHOWN_MILLIS } from '../../apps/streams/http/calls.ts';
import { ROOT } from '../../apps/streams/paths.ts';
import { type Alarms, shown } from '../../base/alarms/alarms.ts';
import { checkArgument, withMethods } from '../../base/options.ts';
import { lazily } from '../../base/shortage.ts';
import { isSharded } from '../../node/client/by-shard.ts';
import type { CallOptions, LogService } from '../../node/client/log-service.ts';
import { PAGES, type Page, PROBES, plain } from '../../ops/admin/page.ts';
import type { WorkerRequests } from '../worker-requests.ts';
import { fromFetch, fromNode, type Incoming } from './incoming.ts';
import { NodeConnection } from './node-connection.ts';
import {
  type AdminHandlerOptions,
  checkAdminOptions,
  checkStreamsOptions,
  type HandlerOptions,
  type HttpHandler,
  type MetricsRegistry,
  type StreamsHandlerOptions,
} from './options.ts';
import { Registration } from './registry.ts';
import type { HandlerRequests } from './requests.ts';
import type { MountedStreams, StreamsSource } from './streams.ts';

// These modules are imported as soon as a handler is made. The first request is a bad moment, because it may be part of
// a burst of connections that uses up the descriptors. If the early import is refused, a request tries again.
const importListener = lazily(() => import('../../net/fetch-listener.ts'));
const importStreams = lazily(() => import('./streams.ts'));

const REGISTRY = withMethods('a Registry of prom-client', 'registerMetric', 'getSingleMetric', 'removeSingleMetric');
const SHARD_OF_NODE = withMethods('a machine of `node.machines`, or one of its shards', 'hasLogs');
const NOT_FOUND = plain(
  404,
  'not executed: there is no such path; if there should be, check the options `prefix` and `allow` of the handler',
);
const FORBIDDEN = plain(403, 'this page is served only if the option `allow` accepts the request');
const FAILED = plain(500, "not executed: the request could not be checked; see the server's log");

function send({ head, responder }: Incoming, { code, headers, body }: Page): void {
  responder.respond(code, headers, head.method === 'HEAD' ? null : body, false);
}

/** Returns a listener for `node:http`. */
async function nodeListener(handle: (incoming: Incoming) => void) {
  const { fetchListener } = await importListener();
  return fetchListener(
    (converted, request, response) =>
      new Promise((resolve) => handle(fromNode(converted, resolve, new NodeConnection(request, response)))),
  );
}

type Requests = HandlerRequests & Pick<WorkerRequests, 'hasLogs'>;

/** Runs a function of requests.ts in the node's thread. */
interface Thread {
  request<Name extends keyof Requests>(
    name: Name,
    input: Parameters<Requests[Name]>[1],
    options?: CallOptions,
  ): Promise<Awaited<ReturnType<Requests[Name]>>>;
}

export class Handlers {
  readonly #service: LogService;
  readonly #thread: Thread;
  /**
   * The pages that are being fetched from the node's thread. Identical requests share one fetch, so that frequent
   * health probes cannot flood that thread.
   */
  readonly #pages = new Map<string, Promise<Page>>();
  readonly #registrations = new Set<Registration>();
  #streams: MountedStreams | null = null;
  #isStopping = false;

  constructor(service: LogService, thread: Thread) {
    this.#service = service;
    this.#thread = thread;
  }

  /** Resolves when the requests in flight are answered. */
  async close(): Promise<void> {
    this.#isStopping = true;
    for (const registration of this.#registrations) registration.remove(this.#metrics);
    this.#registrations.clear();
    await this.#streams?.close();
  }

  admin(options: AdminHandlerOptions): HttpHandler {
    checkAdminOptions(options);
    this.#thread.request('importPages', null).catch(() => {});
    const owns = (path: string): boolean => (options.allow === undefined ? PROBES : PAGES).includes(path);
    return this.#handler(options, owns, async (incoming, path) => {
      const isAllowed = async (): Promise<boolean> => (await options.allow?.(incoming.request)) === true;
      const isProbe = PROBES.includes(path);
      if (!isProbe && !(await isAllowed())) return send(incoming, FORBIDDEN);
      const page = await this.#page(incoming.head.method, path);
      // A health probe is answered for everyone, but the text of a failure names the node's peers. So show that text
      // only if `allow` accepts the request. `allow` may throw on a request without credentials, which counts as "no".
      const isHidden = isProbe && page.code >= 500 && !(await isAllowed().catch(() => false));
      send(incoming, isHidden ? plain(page.code, 'not ready') : page);
    });
  }

  #page(method: string, path: string): Promise<Page> {
    if (this.#isStopping && path === '/readyz') return Promise.resolve(plain(503, 'not ready: the node is stopping'));
    const key = `${method} ${path}`;
    const page =
      this.#pages.get(key) ??
      this.#thread
        .request('page', { method, path, streams: PROBES.includes(path) ? null : (this.#streams?.report() ?? null) })
        .catch((error: unknown) => plain(503, `not ready: ${shown(error)}`))
        .finally(() => this.#pages.delete(key));
    this.#pages.set(key, page);
    return page;
  }

  streams(options: StreamsHandlerOptions): HttpHandler {
    checkStreamsOptions(options);
    importStreams().catch(() => {});
    const source = this.#sourceOf(options.machine);
    const owns = (path: string): boolean => path.startsWith(ROOT);
    return this.#handler(options, owns, async (incoming, path) =>
      (this.#streams ?? (await this.#loadStreams())).serve(incoming, path, options, source),
    );
  }

  #sourceOf(service: StreamsHandlerOptions['machine']): StreamsSource {
    if (service === undefined)
      return { service: this.#service, hasLogs: (signal) => this.#thread.request('hasLogs', null, { signal }) };
    const shards = (isSharded(service) ? service.shards : [service]) as readonly (LogService & StreamsSource)[];
    for (const shard of shards) checkArgument('machine', shard, SHARD_OF_NODE);
    // All shards run the same machine, so the first answer counts, and a shard that is down delays no other shard.
    const hasLogs = (signal: AbortSignal): Promise<boolean> =>
      Promise.any(shards.map((shard) => shard.hasLogs(signal))).catch(({ errors }: AggregateError) =>
        Promise.reject(errors[0]),
      );
    return { service, hasLogs };
  }

  async #loadStreams(): Promise<MountedStreams> {
    const { MountedStreams } = await importStreams();
    if (this.#streams !== null) return this.#streams;
    this.#streams = new MountedStreams({ raise: this.#raiseAlarm });
    if (this.#isStopping) await this.#streams.close();
    return this.#streams;
  }

  readonly #raiseAlarm: Alarms['raise'] = (kind, message, options = {}) => {
    const cause = options.cause === undefined ? undefined : shown(options.cause);
    // Ignore a failure: this call fails once the node has stopped, and the alarm no longer matters then.
    this.#thread.request('raiseAlarm', [kind, message, { ...options, cause }]).catch(() => {});
  };

  /** Builds a handler that calls `serve` for each path that `owns` accepts. Both get the path without the prefix. */
  #handler(
    { prefix = '' }: HandlerOptions,
    owns: (path: string) => boolean,
    serve: (incoming: Incoming, path: string) => Promise<void>,
  ): HttpHandler {
    const ownPath = (wholePath: string): string | null => {
      const path = wholePath.slice(prefix.length) || '/';
      return wholePath.startsWith(prefix) && owns(path) ? path : null;
    };
    const failed = (cause: unknown): void =>
      this.#raiseAlarm(FAILED_REQUEST, 'an HTTP request could not be checked', {
        key: 'check',
        cause,
        forMillis: SHOWN_MILLIS,
      });
    const handle = (incoming: Incoming): void => {
      const path = ownPath(incoming.head.path);
      if (path === null) send(incoming, NOT_FOUND);
      else
        serve(incoming, path).catch((cause: unknown) => {
          failed(cause);
          send(incoming, FAILED);
        });
    };
    importListener().catch(() => {});
    let loading: ReturnType<typeof nodeListener> | undefined;
    const handleNode = (request: IncomingMessage, response: ServerResponse, next?: () => void): void => {
      const [path = ''] = (request.url ?? '').split('?', 1);
      if (next !== undefined && ownPath(path) === null) {
        next();
        return;
      }
      loading ??= nodeListener(handle);
      loading
        .then((listener) => listener(request, response))
        .catch((cause: unknown) => {
          loading = undefined;
          failed(cause);
          response.destroy();
        });
    };
    return Object.assign(handleNode, {
      fetch: (request: Request) => new Promise<Response>((resolve) => handle(fromFetch(request, resolve))),
    });
  }

  /**
   * Fetches the node's metrics. A failure gives an empty list, so that the application's own metrics are still served.
   */
  readonly #metrics = () => this.#thread.request('metrics', this.#streams?.report() ?? null).catch(() => []);

  async registerMetrics(registry: MetricsRegistry): Promise<void> {
    checkArgument('registry', registry, REGISTRY);
    if (this.#isStopping) return;
    const registration = Registration.in(registry);
    this.#registrations.add(registration);
    await registration.add(this.#metrics);
  }

  /** Registers any metrics that the node has added since the last scrape, so that the next scrape includes them. */
  refreshMetrics(): void {
    for (const registration of this.#registrations) void registration.add(this.#metrics);
  }
}
