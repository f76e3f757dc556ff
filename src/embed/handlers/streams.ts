/**
 * Serves named logs as Durable Streams from the application's own HTTP server, for `node.streams()`.
 *
 * The request handler and the limits are the same as on a worker's own HTTP port (apps/streams). Only authorization
 * differs: the port checks a token, whereas here the application decides, perhaps based on a cookie. Browsers send
 * cookies even with requests that other sites trigger, so this file guards against cross-site request forgery.
 */
import { NOBODY } from '../../apps/streams/http/access.ts';
import { type Admitted, checkForm, Refusal } from '../../apps/streams/http/admission.ts';
import { Calls, callMetrics } from '../../apps/streams/http/calls.ts';
import type { Exchange, ResponseHeaders } from '../../apps/streams/http/exchange.ts';
import { HTTP_LIMITS } from '../../apps/streams/http/limits.ts';
import type { RequestHead, Responder } from '../../apps/streams/http/listener.ts';
import { nameIn, ROOT } from '../../apps/streams/paths.ts';
import { StreamsHandler } from '../../apps/streams/server.ts';
import type { Alarms } from '../../base/alarms/alarms.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { descriptorBudget } from '../../net/descriptor-budget.ts';
import type { LogService } from '../../node/client/log-service.ts';
import type { Sharded } from '../../node/client/sharded.ts';
import type { Incoming } from './incoming.ts';
import type { StreamAccess, StreamsHandlerOptions } from './options.ts';
import type { StreamsReport } from './requests.ts';

const FORKED_FROM = 'stream-forked-from';
const BAD_NAME = new Refusal(400, 'not executed: a stream name must be 1 to 200 visible ASCII characters');
const FORBIDDEN = new Refusal(403, 'not executed: the application does not allow this request');
const FORGED = new Refusal(
  403,
  'not executed: a page of another origin must send the header X-Requested-With with this request',
);
const STOPPED = new Refusal(503, 'not executed: this node has stopped; try another node');
const BODY_LOST = new Refusal(
  500,
  'not executed: a middleware has already parsed the body; mount the streams before that middleware',
);
const NO_LOGS = new Refusal(
  501,
  'not executed: streams need a node with the role `worker`, and either a typed state machine or scriptorium/logs',
);

/** The logs that one handler serves: those of the node's own machine, of a named machine, or of one shard. */
export interface StreamsSource {
  readonly service: LogService | Sharded<LogService>;
  /** Resolves with whether the state machine has named logs. Waits until a worker of the node runs that machine. */
  hasLogs(signal: AbortSignal): Promise<boolean>;
}

interface Mount {
  readonly source: StreamsSource;
  readonly handler: StreamsHandler;
  hasLogs: boolean;
  asking: Promise<Refusal | null> | null;
}

/**
 * Serves the streams of one node. All handlers that `node.streams()` returns use the same instance, so that they share
 * one set of limits. Handlers for the same logs also share one `StreamsHandler`.
 */
export class MountedStreams {
  readonly #mounts = new Map<StreamsSource['service'], Mount>();
  /** The mount of each admitted request. `authorize` makes a new `caller` object for every request. */
  readonly #mountOf = new WeakMap<Exchange['caller'], Mount>();
  readonly #calls: Calls;
  readonly #ticker: NodeJS.Timeout;
  readonly #closing = new AbortController();

  constructor(alarms: Pick<Alarms, 'raise'>) {
    const limits = { ...HTTP_LIMITS, connections: descriptorBudget('protocol', HTTP_LIMITS.connections) };
    const close = (): void => {
      for (const { handler } of this.#mounts.values()) handler.close();
    };
    this.#calls = new Calls('mount', limits, { handle: (exchange) => this.#handle(exchange), close }, alarms);
    this.#ticker = setInterval(() => this.#calls.dropSlow(), limits.tickMillis).unref();
  }

  #mountFor(source: StreamsSource): Mount {
    const { service } = source;
    let mount = this.#mounts.get(service);
    if (mount === undefined) {
      mount = { source, handler: new StreamsHandler(service), hasLogs: false, asking: null };
      this.#mounts.set(service, mount);
    }
    return mount;
  }

  /** Ends long polls and event streams, and refuses new requests. Resolves when the remaining requests are answered. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#calls.close();
    clearInterval(this.#ticker);
  }

  report(): StreamsReport {
    const status = this.#calls.status();
    return { status, metrics: callMetrics(status) };
  }

  /**
   * Authorizes a request and starts to serve it. `path` is the URL's path without the handler's prefix. If a function
   * in `options` throws, this rejects, and nothing has been executed.
   */
  async serve(incoming: Incoming, path: string, options: StreamsHandlerOptions, source: StreamsSource): Promise<void> {
    const head = { ...incoming.head, path, headers: withOwnSource(incoming.head.headers) };
    let verdict = checkForm(head, this.#calls.limits) ?? (await authorize(head, incoming, options));
    if (!(verdict instanceof Refusal) && incoming.isBodyLost()) {
      // A middleware has parsed the body, so its raw bytes are gone. Serializing the parsed body would not always
      // restore them, because large integers lose digits.
      this.#calls.failed(BODY_LOST.text);
      verdict = BODY_LOST;
    }
    if (!(verdict instanceof Refusal)) this.#mountOf.set(verdict.caller, this.#mountFor(source));
    incoming.connect(this.#calls.begin(head, verdict, withOwnHeaders(incoming.responder)));
  }

  async #handle(exchange: Exchange): Promise<void> {
    const mount = this.#mountOf.get(exchange.caller) as Mount;
    let refusal = this.#calls.isStopping ? STOPPED : null;
    // First make sure that the state machine has named logs. Any other machine would misread the commands of streams.
    while (refusal === null && !mount.hasLogs) {
      mount.asking ??= this.#askForLogs(mount).finally(() => (mount.asking = null));
      refusal = await mount.asking;
      if (exchange.isAborted) return;
    }
    if (refusal === null) return await mount.handler.handle(exchange);
    // A browser should reconnect when this node has stopped. But EventSource gives up after an error status, and
    // reconnects only after status 200. So answer with status 200, and send the refusal as an SSE comment line.
    if (refusal === STOPPED && exchange.method === 'GET' && exchange.header('accept') === 'text/event-stream')
      exchange.respond(200, { ...refusal.headers, 'content-type': 'text/event-stream' }, `: 503 ${refusal.text}\n`);
    else exchange.respond(refusal.status, refusal.headers, refusal.text);
  }

  /**
   * Asks the node whether its state machine has named logs. Returns a refusal if streams cannot be served. Returns null
   * if they can, or if the node is not ready yet; `mount.hasLogs` distinguishes these two cases.
   */
  async #askForLogs(mount: Mount): Promise<Refusal | null> {
    try {
      mount.hasLogs = await mount.source.hasLogs(this.#closing.signal);
      return mount.hasLogs ? null : NO_LOGS;
    } catch (error) {
      if (this.#calls.isStopping) return STOPPED;
      if (!isScriptoriumError(error)) throw error;
      if (error.code === 'BAD_OPTION') return NO_LOGS;
      return error.code === 'DEADLINE_BEFORE_SEND' || error.retriable ? null : STOPPED;
    }
  }
}

/**
 * Removes whatever comes before `/v1/stream/` in the header `stream-forked-from`, which names the source of a fork.
 * If the handler is mounted under `/app`, the client sends a path such as `/app/v1/stream/a`. The handler cannot simply
 * remove its own prefix, because a server or a proxy may hide that prefix from it.
 */
function withOwnSource(headers: RequestHead['headers']): RequestHead['headers'] {
  const source = headers.get(FORKED_FROM);
  return source?.includes(ROOT) ? new Map(headers).set(FORKED_FROM, source.slice(source.indexOf(ROOT))) : headers;
}

async function authorize(
  head: RequestHead,
  { request }: Incoming,
  { read, write = [] }: StreamsHandlerOptions,
): Promise<Admitted | Refusal> {
  const { method, path, query, headers } = head;
  if (method === 'OPTIONS') return { caller: { ...NOBODY }, token: null, query };
  if (mayBeForged(head)) return FORGED;
  const allows = async (access: StreamAccess, name: string): Promise<boolean> =>
    typeof access === 'function' ? (await access(name, request)) === true : access.includes(name);
  const target = nameIn(path);
  if (target === null) return BAD_NAME;
  const source = nameIn(headers.get(FORKED_FROM) ?? '');
  const isRead = method === 'GET' || method === 'HEAD';
  const caller = isRead ? { read: [target], write: [] } : { read: source === null ? [] : [source], write: [target] };
  for (const name of caller.write) if (!(await allows(write, name))) return FORBIDDEN;
  for (const name of caller.read) if (!(await allows(read, name))) return FORBIDDEN;
  return { caller, token: null, query };
}

const FORM_TYPE = /^\s*(text\/plain|application\/x-www-form-urlencoded|multipart\/form-data)/i;

/**
 * Whether the request may be a cross-site request forgery: a POST from a page of another origin, of a kind for which
 * browsers send no CORS preflight.
 */
function mayBeForged({ method, headers }: RequestHead): boolean {
  if (method !== 'POST' || headers.has('x-requested-with') || !FORM_TYPE.test(headers.get('content-type') ?? ''))
    return false;
  const site = headers.get('sec-fetch-site');
  const origin = headers.get('origin');
  if (site !== undefined) return site !== 'same-origin';
  return origin !== undefined && origin.replace(/^https?:\/\//, '') !== headers.get('host');
}

/**
 * Adapts response headers to the application's server:
 * - Removes the CORS headers, because the application sets its own.
 * - Adds `private`, which forbids shared caches.
 * - Adds `no-transform`, which disables compression middleware. Such middleware would delay events, and would turn
 *   ETags into weak ETags, which `If-Match` does not accept.
 */
function ownHeaders(headers: ResponseHeaders): ResponseHeaders {
  return {
    ...Object.fromEntries(Object.entries(headers).filter(([name]) => !name.startsWith('access-control-'))),
    'cross-origin-resource-policy': 'same-origin',
    'cache-control': `private, no-transform, ${headers['cache-control'] ?? 'no-store'}`,
  };
}

const withOwnHeaders = (responder: Responder): Responder => ({
  respond: (status, headers, body, isLast) => responder.respond(status, ownHeaders(headers), body, isLast),
  begin: (status, headers, length) => responder.begin(status, ownHeaders(headers), length),
  write: (chunk) => responder.write(chunk),
  end: () => responder.end(),
  destroy: () => responder.destroy(),
});
