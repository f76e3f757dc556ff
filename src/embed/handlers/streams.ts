/**
 * Durable Streams in the application's server: the handler and the bounds of the HTTP port, behind another admission. There, a
 * request carries a token. Here the application decides, perhaps by a cookie, which browsers also send for the pages of others.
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
import type { Incoming } from './incoming.ts';
import type { StreamAccess, StreamsHandlerOptions } from './options.ts';
import type { StreamsReport } from './requests.ts';

const FORKED_FROM = 'stream-forked-from';
const BAD_NAME = new Refusal(400, 'not executed: a name has 1 to 200 visible ASCII characters');
const FORBIDDEN = new Refusal(403, 'not executed: the application does not allow this request');
const FORGED = new Refusal(
  403,
  'not executed: a page of another origin must send the header X-Requested-With with this',
);
const STOPPED = new Refusal(503, 'not executed: this node has stopped; try another');
const BODY_LOST = new Refusal(500, 'not executed: a middleware has parsed the body; mount the streams before it');
const NO_LOGS = new Refusal(
  501,
  'not executed: streams need the role worker, and a state machine with named logs (scriptorium/logs, or a typed one)',
);

export interface StreamsHost extends Pick<Alarms, 'raise'> {
  readonly service: LogService;
  /** Whether the state machine has named logs. Waits for the worker, like any call. */
  hasLogs(signal: AbortSignal): Promise<boolean>;
}

/** One for a node, so that all its handlers share their bounds and their waiting reads. */
export class MountedStreams {
  readonly #host: StreamsHost;
  readonly #handler: StreamsHandler;
  readonly #calls: Calls;
  readonly #ticker: NodeJS.Timeout;
  readonly #closing = new AbortController();
  #hasLogs = false;
  #asking: Promise<Refusal | null> | null = null;

  constructor(host: StreamsHost) {
    const limits = { ...HTTP_LIMITS, connections: descriptorBudget('protocol', HTTP_LIMITS.connections) };
    this.#host = host;
    this.#handler = new StreamsHandler(host.service);
    const handler = { handle: (exchange: Exchange) => this.#handle(exchange), close: () => this.#handler.close() };
    this.#calls = new Calls('mount', limits, handler, host);
    this.#ticker = setInterval(() => this.#calls.dropSlow(), limits.tickMillis).unref();
  }

  /** Ends the live reads, refuses new requests, and resolves when the others are answered. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#calls.close();
    clearInterval(this.#ticker);
  }

  report(): StreamsReport {
    const status = this.#calls.status();
    return { status, metrics: callMetrics(status) };
  }

  /** `path` is without the prefix. Rejects, before anything is executed, if a function of `options` does. */
  async serve(incoming: Incoming, path: string, options: StreamsHandlerOptions): Promise<void> {
    const head = { ...incoming.head, path, headers: withOwnSource(incoming.head.headers) };
    let verdict = checkForm(head, this.#calls.limits) ?? (await authorize(head, incoming, options));
    if (!(verdict instanceof Refusal) && incoming.isBodyLost()) {
      // To write parsed JSON out again would change it: large integers lose digits.
      this.#calls.failed(BODY_LOST.text);
      verdict = BODY_LOST;
    }
    incoming.connect(this.#calls.begin(head, verdict, withOwnHeaders(incoming.responder)));
  }

  async #handle(exchange: Exchange): Promise<void> {
    let refusal = this.#calls.isStopping ? STOPPED : null;
    // Another state machine would take the requests for commands of its own.
    while (refusal === null && !this.#hasLogs) {
      this.#asking ??= this.#askForLogs().finally(() => (this.#asking = null));
      refusal = await this.#asking;
      if (exchange.isAborted) return;
    }
    if (refusal === null) return await this.#handler.handle(exchange);
    // An EventSource gives up after an error, but connects again when its stream ends.
    if (refusal === STOPPED && exchange.method === 'GET' && exchange.header('accept') === 'text/event-stream')
      exchange.respond(200, { ...refusal.headers, 'content-type': 'text/event-stream' }, `: 503 ${refusal.text}\n`);
    else exchange.respond(refusal.status, refusal.headers, refusal.text);
  }

  /** Null also if the node still waits for its peers. */
  async #askForLogs(): Promise<Refusal | null> {
    try {
      this.#hasLogs = await this.#host.hasLogs(this.#closing.signal);
      return this.#hasLogs ? null : NO_LOGS;
    } catch (error) {
      if (this.#calls.isStopping) return STOPPED;
      if (!isScriptoriumError(error)) throw error;
      if (error.code === 'BAD_OPTION') return NO_LOGS;
      return error.code === 'DEADLINE_BEFORE_SEND' || error.retriable ? null : STOPPED;
    }
  }
}

/** A client names the source of a fork by its whole path, whose prefix a server or a proxy may hide from the handler. */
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
  if (method === 'OPTIONS') return { caller: NOBODY, token: null, query };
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

/** Cross-site request forgery: whether a page of another origin has sent a write for which browsers make no CORS preflight. */
function mayBeForged({ method, headers }: RequestHead): boolean {
  if (method !== 'POST' || headers.has('x-requested-with') || !FORM_TYPE.test(headers.get('content-type') ?? ''))
    return false;
  const site = headers.get('sec-fetch-site');
  const origin = headers.get('origin');
  if (site !== undefined) return site !== 'same-origin';
  return origin !== undefined && origin.replace(/^https?:\/\//, '') !== headers.get('host');
}

/**
 * Leaves CORS to the application, and keeps shared caches out. `no-transform` stops middleware that compresses: it would hold
 * events back, and weaken the ETags that `If-Match` takes.
 */
function ownHeaders(headers: ResponseHeaders): ResponseHeaders {
  return {
    ...Object.fromEntries(Object.entries(headers).filter(([name]) => !name.startsWith('access-control-'))),
    'cross-origin-resource-policy': 'same-origin',
    'cache-control': `private, no-transform, ${headers['cache-control'] ?? 'no-store'}`,
  };
}

const withOwnHeaders = (responder: Responder): Responder => ({
  needsLength: responder.needsLength,
  respond: (status, headers, body, isLast) => responder.respond(status, ownHeaders(headers), body, isLast),
  begin: (status, headers, length) => responder.begin(status, ownHeaders(headers), length),
  write: (chunk) => responder.write(chunk),
  end: () => responder.end(),
  destroy: () => responder.destroy(),
});
