/**
 * Admission control for the HTTP port. It checks the request line and headers (the "head") before any of the body is
 * buffered:
 * 1. The head must have a valid form and size.
 * 2. If the port has tokens configured, the request must carry one of them. If the port has none, the request must not
 *    come from a web page of another site. An OPTIONS request skips this step, and gets no rights.
 */
import { isIP } from 'node:net';
import { isLoopback } from '../../../net/address.ts';
import { ANYBODY, type Caller, NOBODY } from './access.ts';
import type { ResponseHeaders } from './exchange.ts';
import type { HttpLimits } from './limits.ts';
import type { RequestHead } from './listener.ts';
import type { TokenEntry, Tokens } from './token-file.ts';

/** An error response from the port itself, rather than from its handler. */
export class Refusal {
  readonly status: number;
  readonly text: string;
  readonly headers: ResponseHeaders;
  /** Whether the connection must be closed, because the start of the next request on it cannot be found. */
  readonly isFatal: boolean;

  constructor(status: number, text: string, { headers = {}, isFatal = false } = {}) {
    this.status = status;
    this.text = `${text}\n`;
    this.isFatal = isFatal;
    this.headers = {
      'content-type': 'text/plain; charset=utf-8',
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      'access-control-allow-origin': '*', // without this, a web page could not tell a refusal from a lost connection
      ...headers,
    };
  }
}

export const busy = (why: string): Refusal =>
  new Refusal(429, `not executed: ${why}; try again, or try another worker`, { headers: { 'retry-after': '1' } });

export const tooLarge = ({ bodyBytes }: HttpLimits): Refusal =>
  new Refusal(413, `not executed: a body may have at most ${bodyBytes} bytes`);

const unauthorized = (text: string): Refusal =>
  new Refusal(401, `not executed: ${text}`, { headers: { 'www-authenticate': 'Bearer' } });

const NO_TOKEN = unauthorized('send `Authorization: Bearer TOKEN`; reads may use the parameter `access_token` instead');
const BAD_TOKEN = unauthorized('this token is not valid here');
const BAD_TARGET = new Refusal(400, 'not executed: the target must be a percent-encoded path');
const BAD_FRAMING = new Refusal(400, 'not executed: send one Content-Length, or Transfer-Encoding: chunked', {
  isFatal: true,
});
const ENCODED = new Refusal(415, 'not executed: send the body without Content-Encoding');
const FOREIGN_HOST = new Refusal(
  421,
  'not executed: use `localhost` or an IP address as `Host`, or configure tokens for this port',
);
const FOREIGN_ORIGIN = new Refusal(403, 'not executed: to allow pages from other hosts, configure tokens for the port');

export interface Rules {
  readonly limits: HttpLimits;
  readonly isLoopback: boolean;
  readonly tokens: { readonly value: Tokens } | null;
}

export interface Admitted {
  readonly caller: Caller;
  readonly token: TokenEntry | null;
  /** The query string, without the parameter `access_token`. */
  readonly query: string;
}

/** Returns the caller's rights if the request may go on to the handler, and otherwise the refusal to send. */
export function admit(head: RequestHead, rules: Rules): Admitted | Refusal {
  const refusal = checkForm(head, rules.limits);
  if (refusal !== null) return refusal;
  if (head.method === 'OPTIONS') return { caller: NOBODY, token: null, query: head.query };
  if (rules.tokens !== null) return authenticate(head, rules.tokens.value);
  return checkBrowser(head, rules) ?? { caller: ANYBODY, token: null, query: head.query };
}

/**
 * Checks the framing, sizes and characters of a request head, and returns null if it is valid. This is not left to the
 * HTTP libraries, because they differ in what they accept.
 */
export function checkForm({ path, query, headers }: RequestHead, limits: HttpLimits): Refusal | null {
  const length = headers.get('content-length');
  const coding = headers.get('transfer-encoding');
  if (length !== undefined && (coding !== undefined || !/^\d+$/.test(length))) return BAD_FRAMING;
  if (coding !== undefined && coding.toLowerCase() !== 'chunked') return BAD_FRAMING;
  if (path.length + query.length > limits.targetBytes)
    return new Refusal(414, `not executed: path and query may have at most ${limits.targetBytes} bytes`);
  let bytes = 0;
  for (const [name, value] of headers) bytes += name.length + value.length;
  if (bytes > limits.headerBytes)
    return new Refusal(431, `not executed: the headers may have at most ${limits.headerBytes} bytes`);
  if (!/^\/[!-~]*$/.test(path) || !/^[!-~]*$/.test(query)) return BAD_TARGET;
  if ((headers.get('content-encoding') ?? 'identity') !== 'identity') return ENCODED;
  return Number(length) > limits.bodyBytes ? tooLarge(limits) : null;
}

const nameIn = (authority: string): string => authority.replace(/:\d+$|^\[|\](?::\d+)?$/g, '').toLowerCase();

/**
 * Protects a port without tokens from foreign web pages that the user opens in a browser. There are two attacks:
 * - The page sends a cross-origin request to this port. The `Origin` check stops that.
 * - The page's domain name is made to point at this machine (DNS rebinding). The `Host` check stops that.
 */
function checkBrowser(head: RequestHead, rules: Rules): Refusal | null {
  const host = nameIn(head.headers.get('host') ?? '');
  if (rules.isLoopback && host !== 'localhost' && isIP(host) === 0 && !isFromProxy(head, host)) return FOREIGN_HOST;
  const origin = head.headers.get('origin');
  return origin === undefined || isLoopback(nameIn(origin.replace(/^https?:\/\//, ''))) ? null : FOREIGN_ORIGIN;
}

/**
 * Returns whether a request seems to come from a reverse proxy, and so is exempt from the `Host` check. A proxy would
 * often fail that check: by default, nginx sends the name of its `upstream` block as `Host`.
 *
 * Only requests that a web page cannot send count as proxied. There are two kinds:
 * - The request uses HTTP/1.0. Browsers use HTTP/1.1.
 * - `Host` has no dot, and the request does not ask for keep-alive. Domain names on the internet have a dot, and
 *   browsers ask for keep-alive.
 */
const isFromProxy = ({ isHttp10, headers }: RequestHead, host: string): boolean =>
  isHttp10 || (/^[\w-]+$/.test(host) && !/keep-alive/i.test(headers.get('connection') ?? ''));

const TOKEN_PARAMETER = 'access_token=';

/**
 * Looks up the request's bearer token. The token may also be in the query, because a browser's `EventSource` cannot set
 * headers. URLs end up in histories and logs, so a token there is accepted only for GET and HEAD.
 */
function authenticate({ method, query, headers }: RequestHead, tokens: Tokens): Admitted | Refusal {
  const parameters = query.includes(TOKEN_PARAMETER) ? query.split('&') : null;
  const isToken = (parameter: string): boolean => parameter.startsWith(TOKEN_PARAMETER);
  const inQuery = method === 'GET' || method === 'HEAD' ? parameters?.find(isToken) : undefined;
  const shown =
    /^bearer +(\S+)$/i.exec(headers.get('authorization') ?? '')?.[1] ?? inQuery?.slice(TOKEN_PARAMETER.length);
  if (shown === undefined) return NO_TOKEN;
  const token = tokens.find(shown);
  if (token === undefined) return BAD_TOKEN;
  return { caller: token, token, query: parameters?.filter((parameter) => !isToken(parameter)).join('&') ?? query };
}
