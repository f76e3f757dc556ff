/** A port for the admin pages. With TLS, only the probes need no certificate. */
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
  /** Default: only this machine may connect. */
  readonly security?: Security;
}

/** A running admin server. */
export interface AdminServer {
  /** `host:port` at which it listens. */
  readonly address: string;
  /**
   * Stops listening. The port is free when this resolves.
   * @example await admin.close();
   */
  close(): Promise<void>;
}

const MAX_CONNECTIONS = 64;
const MAX_HEADER_BYTES = 8192;

async function answer(request: IncomingMessage, options: AdminOptions, isUnauthenticated: boolean): Promise<Page> {
  const [path = ''] = (request.url ?? '').split('?');
  if (!PROBES.includes(path)) {
    if (isUnauthenticated) return plain(403, 'this needs a certificate of the cluster');
    if (!isOwnName(request, options))
      return plain(421, 'use `localhost`, an IP address, or the name that this server advertises');
  }
  return await pageAt(request.method ?? '', path, options);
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

function responseOf({ code, body, headers }: Page, method: string): Response {
  return new Response(method === 'HEAD' ? null : body, {
    status: code,
    headers: {
      ...headers,
      'content-length': String(Buffer.byteLength(body)),
      connection: 'close', // one answer a connection: whoever sends the next request slowly would keep a place
    },
  });
}

/** Start the admin server. Rejects with PORT_IN_USE, or with BAD_OPTION if it would let everybody in. */
export async function startAdminServer(options: AdminOptions): Promise<AdminServer> {
  const { host } = options;
  const security = isLoopback(host) ? LOOPBACK_ONLY : (options.security ?? LOOPBACK_ONLY);
  checkHost(host, 'the admin server', security);
  const unauthenticated = new WeakSet<Socket>();
  const { fetchListener } = await import('../../net/fetch-listener.ts');
  const listener = fetchListener(async ({ method }, request) => {
    const { socket } = request;
    port.admit(socket);
    request.resume();
    const page = await answer(request, options, unauthenticated.has(socket));
    port.dismiss(socket); // a caller that never reads its answer would keep its place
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
