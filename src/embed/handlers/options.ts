/** The public types of an embedded node's HTTP handlers and metrics, and the checks of their options. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { FUNCTION, matching, OBJECT, optionsCheck, required, rule, TEXT } from '../../base/options.ts';
import type { LogService } from '../../node/client/log-service.ts';
import type { Sharded } from '../../node/client/sharded.ts';

/** Answers requests in the application's own HTTP server. */
export interface HttpHandler {
  /**
   * For `node:http` and Express. If the handler does not serve the request's path, it calls `next`. If no `next` is
   * given, it answers with 404.
   */
  (request: IncomingMessage, response: ServerResponse, next?: () => void): void;
  /**
   * For Hono, and other servers that use the standard `Request` and `Response`. The function can be passed on without
   * binding, and never rejects.
   */
  readonly fetch: (request: Request) => Promise<Response>;
}

/** An HTTP request, as passed to the application's functions `allow`, `read` and `write`. */
export interface HttpRequest {
  /** The request's headers, by their names in lower case. */
  readonly headers: Readonly<Record<string, string | undefined>>;
  /**
   * The server's request object, with whatever middleware has added, such as a session. Cast it to your server's type.
   */
  readonly raw: IncomingMessage | Request;
}

/** The options that all handlers have. */
export interface HandlerOptions {
  /**
   * The path at which the handler is mounted, such as `/admin`, if the server leaves that path in the URL. Express's
   * `use` and Hono's `mount` remove the path themselves, and need no prefix.
   */
  readonly prefix?: string;
}

/** Options of `admin`. */
export interface AdminHandlerOptions extends HandlerOptions {
  /**
   * Returns true if the request may see the dashboard, `/status`, `/metrics`, and the reason why the node is not ready.
   * These pages show addresses, the names of logs, and errors that may quote data.
   * @defaultValue no request is allowed, so only `/livez` and `/readyz` answer
   */
  readonly allow?: (request: HttpRequest) => boolean | Promise<boolean>;
}

/** The exact names of the streams that are open to everybody, or a function that returns true to allow a request. */
export type StreamAccess = readonly string[] | ((name: string, request: HttpRequest) => boolean | Promise<boolean>);

/** Options of `streams`. */
export interface StreamsHandlerOptions extends HandlerOptions {
  /** Which streams may be read, or be the source of a fork. A live read is checked only when it begins. */
  readonly read: StreamAccess;
  /** Which streams may be created, appended to, closed, trimmed and deleted. By default, all streams are read-only. */
  readonly write?: StreamAccess;
  /**
   * Whose logs are served: a machine of `node.machines`, or one of its shards. The streams of a machine with several
   * shards are spread by their names, as with `NamedLogs`. The events of a typed machine are in the shard that has emitted
   * them, whatever their log is called, so give a single shard to serve events.
   * @defaultValue the machine in the node's option `machine`
   */
  readonly machine?: LogService | Sharded<LogService>;
}

/** The methods of prom-client's `Registry` that a node uses. */
export interface MetricsRegistry {
  /** Adds a metric. */
  readonly registerMetric: (metric: never) => void;
  /** Finds a metric by its name. */
  readonly getSingleMetric: (name: string) => unknown;
  /** Removes a metric by its name. */
  readonly removeSingleMetric: (name: string) => void;
}

const prefix = matching('a path such as /admin, without a trailing slash', /^(\/[^/?#\s]+)*$/);
const ACCESS = rule(
  'an array of stream names, or a function that takes a name and a request',
  (value) => FUNCTION.accepts(value) || (Array.isArray(value) && value.every(TEXT.accepts)),
);

export const checkAdminOptions = optionsCheck<AdminHandlerOptions>({ prefix, allow: FUNCTION });
export const checkStreamsOptions = optionsCheck<StreamsHandlerOptions>({
  prefix,
  read: required(ACCESS),
  write: ACCESS,
  machine: OBJECT,
});
