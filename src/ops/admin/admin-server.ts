/**
 * The admin server: an HTTP port from which operators, Prometheus and Kubernetes read the health of a scribe, a worker
 * or a node. It runs in the process of that server, and is opened by `--admin` or `serveAdmin`. This file listens and
 * decides who may read a page. With TLS, every page but `/livez` and `/readyz` needs a certificate of the cluster. On a
 * loopback address, the admin server never uses TLS and needs no certificate.
 *
 * The other files of this folder:
 * - nodes.ts adapts a scribe, a worker or a node to the interface `Answers`, which supplies the data of the pages.
 * - pages.ts builds the response for a path from that data. page.ts defines the type of the response.
 * - metrics.ts lists the Prometheus metrics, and exposition.ts converts them for the library prom-client.
 * - serve-admin.ts is the public function that starts this server in a user's program.
 */
import { createServer, type IncomingMessage } from 'node:http';
import { isIP, type Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { addressOf, isLoopback, splitAddress } from '../../net/address.ts';
import { descriptorBudget } from '../../net/descriptor-budget.ts';
import { checkHost } from '../../net/listen.ts';
import { openPort } from '../../net/port.ts';
import { LOOPBACK_ONLY, type Security } from '../../net/security.ts';
import { type Page, PROBES, plain } from './page.ts';
import { type Answers, pageAt } from './pages.ts';

interface AdminOptions extends Answers {
  readonly host: string;
  /** Port to listen on; 0 picks a free one. */
  readonly port: number;
  /** By default, only clients on the same host may connect. */
  readonly security?: Security;
}

/** A running admin server. */
export interface AdminServer {
  /** The `host:port` at which the server listens. */
  readonly address: string;
  /**
   * Stops listening. The port is free when this resolves.
   * @example await admin.close();
   */
  close(): Promise<void>;
}

const MAX_CONNECTIONS = 64;
const MAX_HEADER_BYTES = 8192;

/** Returns the page for a request, or a refusal. `isUnauthenticated` is true for a TLS client without a certificate. */
async function answer(request: IncomingMessage, options: AdminOptions, isUnauthenticated: boolean): Promise<Page> {
  const [path = ''] = (request.url ?? '').split('?');
  if (!PROBES.includes(path)) {
    if (isUnauthenticated) return plain(403, 'this page requires a client certificate of the cluster');
    if (!isOwnName(request, options))
      return plain(421, 'use `localhost`, an IP address, or the name that this server advertises');
  }
  return await pageAt(request.method ?? '', path, options);
}

/**
 * Returns whether the request's `Host` header is an IP address or one of this server's own names. This prevents DNS
 * rebinding: a foreign web page could otherwise point its own domain at this machine and read the admin pages. Requests
 * over TLS always pass.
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

function responseOf({ code, body, headers }: Page, method: string): Response {
  return new Response(method === 'HEAD' ? null : body, {
    status: code,
    headers: {
      ...headers,
      'content-length': String(Buffer.byteLength(body)),
      // Serve one request per connection, so that a slow client cannot keep one of the few connections occupied.
      connection: 'close',
    },
  });
}

/**
 * Starts the admin server. Rejects with PORT_IN_USE, or with BAD_OPTION if `host` is reachable from other machines and
 * `security` has neither TLS nor `insecure`.
 */
export async function startAdminServer(options: AdminOptions): Promise<AdminServer> {
  const { host } = options;
  const security = isLoopback(host) ? LOOPBACK_ONLY : (options.security ?? LOOPBACK_ONLY);
  checkHost(host, 'the admin server', security);
  const unauthenticated = new WeakSet<Socket>();
  const { fetchListener } = await import('../../net/fetch-listener.ts');
  const listener = fetchListener(async ({ method }, request) => {
    const { socket } = request;
    // Keep the port from evicting or timing out this connection while the page is being built.
    port.admit(socket);
    request.resume();
    const page = await answer(request, options, unauthenticated.has(socket));
    // End that protection, or a client that never reads the response would keep one of the few connections forever.
    port.dismiss(socket);
    return responseOf(page, method);
  });
  const server = createServer({ maxHeaderSize: MAX_HEADER_BYTES }, listener);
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
