/**
 * HTTP endpoints for administrators: `/livez` (the process answers), `/readyz` (200 if the node can do its work, else 503),
 * `/status` (JSON, as in net/status/status.ts), `/metrics` (for Prometheus), and the dashboard at `/`, which gets its figures from
 * `/cluster`. All of them are read-only. With TLS, only the first two need no certificate.
 */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { isIP, type Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { addressOf, isLoopback, splitAddress } from '../../net/address.ts';
import { descriptorBudget } from '../../net/descriptor-budget.ts';
import { checkHost } from '../../net/listen.ts';
import { openPort } from '../../net/port.ts';
import { LOOPBACK_ONLY, type Security } from '../../net/security.ts';
import { type Dashboard, makeDashboard } from '../web/dashboard.ts';
import { EXPOSITION_TYPE } from './exposition.ts';

export interface AdminOptions {
  readonly host: string;
  /** Port to listen on; 0 picks a free one. */
  readonly port: number;
  /** Default: only this machine may connect. */
  readonly security?: Security;
  /** `host:port` at which others reach the node. Without TLS, requests may use this host name too. */
  readonly advertised?: string;
  /** Returns the reason why the node cannot do its work, as text; null if it can. */
  whyNotReady(): string | null;
  status(): object;
  /** Returns what `/metrics` answers. */
  metrics(): string | Promise<string>;
  /** Returns the state of the whole cluster, for the dashboard. */
  cluster(): Promise<object>;
}

/** A running admin server. */
export interface AdminServer {
  /** `host:port` at which it listens. */
  readonly address: string;
  /**
   * Stops listening. The port is free when this resolves.
   * @example await admin.close();
   * @throws Never.
   */
  close(): Promise<void>;
}

const MAX_CONNECTIONS = 64;
const MAX_HEADER_BYTES = 8192;

interface Answer {
  readonly code: number;
  readonly body: string;
  readonly type: string;
  readonly headers?: Readonly<Record<string, string>>;
}

const plain = (code: number, body: string): Answer => ({ code, body: `${body}\n`, type: 'text/plain; charset=utf-8' });

const readiness = (why: string | null): Answer => (why === null ? plain(200, 'ok') : plain(503, `not ready: ${why}`));

const json = (value: object): Answer => ({ code: 200, body: `${JSON.stringify(value)}\n`, type: 'application/json' });

const page = ({ html, policy }: Dashboard): Answer => ({
  code: 200,
  body: html,
  type: 'text/html; charset=utf-8',
  headers: { 'content-security-policy': policy, 'referrer-policy': 'no-referrer' },
});

let dashboard: Dashboard | null = null;

async function answer(request: IncomingMessage, options: AdminOptions, isUnauthenticated: boolean): Promise<Answer> {
  if (request.method !== 'GET' && request.method !== 'HEAD') return plain(405, 'only GET');
  const path = request.url?.split('?')[0];
  if (path === '/livez') return plain(200, 'ok');
  if (path === '/readyz') return readiness(options.whyNotReady());
  if (isUnauthenticated) return plain(403, 'this needs a certificate of the cluster');
  if (!isOwnName(request, options))
    return plain(421, 'use `localhost`, an IP address, or the name that this server advertises');
  switch (path) {
    case '/status':
      return json(options.status());
    case '/metrics':
      return { code: 200, body: await options.metrics(), type: EXPOSITION_TYPE };
    case '/cluster':
      return json(await options.cluster());
    case '/':
      dashboard ??= makeDashboard();
      return page(dashboard);
    default:
      return plain(404, 'there is /livez, /readyz, /status, /metrics and the dashboard at /');
  }
}

/**
 * Whether a plain request names this server by address, or by a name that it was given. A web page could otherwise read the
 * answers, by a name of its own that leads to this machine.
 */
function isOwnName({ socket, headers: { host = '' } }: IncomingMessage, options: AdminOptions): boolean {
  const name = host.replace(/:\d+$/, '').replace(/^\[|\]$/g, '');
  const own = [
    '',
    'localhost',
    options.host,
    options.advertised === undefined ? '' : splitAddress(options.advertised).host,
  ];
  return socket instanceof TLSSocket || isIP(name) !== 0 || own.map(normalName).includes(normalName(name));
}

const normalName = (name: string): string => name.toLowerCase().replace(/\.$/, '');

function reply(response: ServerResponse, { code, body, type, headers }: Answer, withBody: boolean): void {
  response.writeHead(code, {
    'content-type': type,
    'content-length': Buffer.byteLength(body),
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    connection: 'close', // one answer a connection: whoever sends the next request slowly would keep a place
    ...headers,
  });
  response.end(withBody ? body : undefined);
}

/** Start the admin server. Rejects with PORT_IN_USE, or with BAD_OPTION if it would let everybody in. */
export async function startAdminServer(options: AdminOptions): Promise<AdminServer> {
  const { host } = options;
  const security = isLoopback(host) ? LOOPBACK_ONLY : (options.security ?? LOOPBACK_ONLY);
  checkHost(host, 'the admin server', security);
  const unauthenticated = new WeakSet<Socket>();
  const server = createServer({ maxHeaderSize: MAX_HEADER_BYTES }, (request, response) => {
    port.admit(request.socket);
    request.resume();
    void answer(request, options, unauthenticated.has(request.socket))
      .catch((error: unknown) => plain(500, `${error}`))
      .then((found) => {
        reply(response, found, request.method !== 'HEAD');
        port.dismiss(request.socket); // a caller that never reads its answer would keep its place
      });
  });
  const port = await openPort({
    host,
    port: options.port,
    security,
    isOpen: true,
    capacity: descriptorBudget('admin', MAX_CONNECTIONS),
    hasLoginTimeout: true,
    connected: (socket, name) => {
      if (name === null && socket instanceof TLSSocket) unauthenticated.add(socket);
      server.emit('connection', socket);
    },
  });
  return { address: addressOf(host, port.port), close: () => port.close() };
}
