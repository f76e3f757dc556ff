/** The public types of the handlers, and the checks of their options. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { FUNCTION, matching, optionsCheck, required, rule, TEXT } from '../../base/options.ts';

/** Answers requests in the application's own HTTP server. */
export interface HttpHandler {
  /** For `node:http` and Express. A path that is not its own goes to `next`, or gets 404. */
  (request: IncomingMessage, response: ServerResponse, next?: () => void): void;
  /** For Hono, and other servers that use the classes of `fetch`. It needs no `this`, and never rejects. */
  readonly fetch: (request: Request) => Promise<Response>;
}

/** A request that the application is asked to allow. */
export interface HttpRequest {
  /** By their names in lower case. */
  readonly headers: Readonly<Record<string, string | undefined>>;
  /** What the server gave to the handler, with all that middleware has added, such as a session. Cast it to your server's type. */
  readonly raw: IncomingMessage | Request;
}

/** Where a handler is. */
export interface HandlerOptions {
  /**
   * The path above the handler's own, such as `/admin`, if the server leaves it in the URL. `use` of Express and `mount` of Hono
   * remove it themselves.
   */
  readonly prefix?: string;
}

/** Options of `admin`. */
export interface AdminHandlerOptions extends HandlerOptions {
  /**
   * Returns true if the request may see the dashboard, `/status`, `/metrics`, and why the node is not ready. These show addresses,
   * the names of logs, and errors that may quote data.
   * @defaultValue nobody may: only `/livez` and `/readyz` answer
   */
  readonly allow?: (request: HttpRequest) => boolean | Promise<boolean>;
}

/** The exact names of the streams that are open to everybody, or a function that returns true to allow a request. */
export type StreamAccess = readonly string[] | ((name: string, request: HttpRequest) => boolean | Promise<boolean>);

/** Options of `streams`. */
export interface StreamsHandlerOptions extends HandlerOptions {
  /** Which streams may be read, or be the source of a fork. A live read is checked only when it begins. */
  readonly read: StreamAccess;
  /** Which streams may be created, appended to, closed, trimmed and deleted. Without it, none may. */
  readonly write?: StreamAccess;
}

/** What is used of a `Registry` of prom-client. */
export interface MetricsRegistry {
  /** Adds a metric. */
  readonly registerMetric: (metric: never) => void;
  /** Finds one by its name. */
  readonly getSingleMetric: (name: string) => unknown;
  /** Removes one. */
  readonly removeSingleMetric: (name: string) => void;
}

const prefix = matching('a path such as /admin, without a slash at its end', /^(\/[^/?#\s]+)*$/);
const ACCESS = rule(
  'the names of streams as an array, or a function of name and request',
  (value) => FUNCTION.accepts(value) || (Array.isArray(value) && value.every(TEXT.accepts)),
);

export const checkAdminOptions = optionsCheck<AdminHandlerOptions>({ prefix, allow: FUNCTION });
export const checkStreamsOptions = optionsCheck<StreamsHandlerOptions>({
  prefix,
  read: required(ACCESS),
  write: ACCESS,
});
