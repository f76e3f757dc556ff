/**
 * Opens a TCP port with a limit on connections, and with mutual TLS if the server has credentials. Scribes and workers
 * accept their links on such ports, and workers also serve other protocols on them.
 *
 * A new connection counts as unauthenticated until the port's owner calls `admit`. When the port is full, new
 * connections evict unauthenticated ones (connection-limiter.ts), so that idle connections from unknown callers cannot
 * lock out legitimate callers.
 */

import { createServer, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { createServer as createTlsServer, type Server as TlsServer } from 'node:tls';
import type { Alarms } from '../base/alarms/alarms.ts';
import { FULL_PORT, RECURRING_MILLIS } from '../base/alarms/kinds.ts';
import { isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import { type Logger, silentLogger } from '../base/log.ts';
import { addressOf } from './address.ts';
import { enterSocket, socketLimiter } from './connection-limiter.ts';
import { isNativeHello, isTls, peek } from './first-bytes.ts';
import { endGently } from './lingering-close.ts';
import { listen } from './listen.ts';
import type { Security } from './security.ts';
import type { PortShare } from './shared-port.ts';
import type { CertifiedName } from './tls/certified-name.ts';
import type { Credentials } from './tls/credentials.ts';
import { explainTls, isFailedHandshake } from './tls/explain.ts';
import { NativeTlsSocket, type SecureSocket } from './tls/native-socket.ts';

/** The options of `openPort`. */
export interface PortOptions {
  /** The address to listen on. */
  readonly host: string;
  /** Port to listen on; 0 picks a free one. */
  readonly port: number;
  /**
   * This server's side of a port that a scribe and a worker share. If given, no new port is opened.
   * @internal
   */
  readonly share?: PortShare | undefined;
  /** Whether connections need TLS, and with which certificate. */
  readonly security: Security;
  /**
   * Whether a caller without a certificate is accepted over TLS.
   * @defaultValue false
   */
  readonly isOpen?: boolean;
  /**
   * Whether a scribe's certificate is accepted. Off by default, so that breaking into a scribe's host does not give
   * access to the application's state.
   * @defaultValue false
   */
  readonly admitsScribes?: boolean;
  /**
   * Maximum number of connections. At the limit, a new connection evicts one that was not admitted yet (see
   * `Port.admit`). With TLS, four more connections are allowed for callers that have an admin's certificate.
   */
  readonly capacity: number;
  /** Whether to close connections that have not been admitted (see `Port.admit`) after 5 to 10 seconds. */
  readonly hasLoginTimeout: boolean;
  /** Called for each connection. `name` is the identity in the caller's certificate, or null if it has none. */
  connected(socket: Socket, name: CertifiedName | null): void;
  /**
   * Called instead of `connected` if the caller requests a native link, for which the C++ addon handles TLS. Requires
   * the option `refusal`.
   * @internal
   */
  connectedNatively?(socket: NativeTlsSocket, name: CertifiedName | null): void;
  /**
   * Called for a new connection when the port is full. The function must close the connection. It is never called on a
   * port with TLS.
   */
  full?(socket: Socket): void;
  /**
   * Called when a TLS handshake has failed, or the caller's certificate was refused after the handshake.
   * @defaultValue the reason is logged
   */
  refused?(remote: string, error: ScriptoriumError): void;
  /**
   * Returns the text to send to a caller that does not use TLS or whose certificate is refused. The text lets the
   * caller distinguish a refusal from a server that is down. Anything that such a caller sends is discarded.
   * @defaultValue none: the connection is closed without a reply
   */
  refusal?(reason: string): string;
  /**
   * Logs why a connection was refused, unless the option `refused` is given.
   * @defaultValue none: nothing is logged
   */
  readonly log?: Logger;
  /** Where the alarm `full-port` is raised. Pass `worker.alarms`, so that `scriptorium check` shows the alarm. */
  readonly alarms?: Pick<Alarms, 'raise'> | undefined;
}

/** A listening port, as `openPort` returns it. */
export interface Port {
  /** The address that the port listens on. */
  readonly host: string;
  /** The port number. If 0 was requested, this is the number that the system chose. */
  readonly port: number;
  /** Marks a connection as authenticated, so that it is neither evicted nor closed by the login timeout. */
  admit(socket: Socket): void;
  /**
   * Undoes `admit`.
   * @internal
   */
  dismiss(socket: Socket): void;
  /** Stops listening, and closes the connections that were not admitted. Resolves when all connections have ended. */
  close(): Promise<void>;
}

const ADMIN_CONNECTIONS = 4;
const HANDSHAKE_MILLIS = 5000;
/**
 * Maximum number of TLS handshakes at a time. Even a failing handshake takes processor time and memory, and a flood of
 * them must not delay the heartbeats that this thread sends.
 */
const MAX_HANDSHAKES = 128;
const HANDSHAKE_TIMEOUT = 'ERR_TLS_HANDSHAKE_TIMEOUT';
/** Error codes of a handshake that the caller abandoned, as a port scanner does. No certificate is at fault. */
const LEFT: readonly (string | undefined)[] = ['ECONNRESET', 'EPIPE', HANDSHAKE_TIMEOUT];
/** Error codes for a caller that has sent something other than a TLS handshake, as a health check over HTTP does. */
const NOT_TLS: readonly (string | undefined)[] = ['ERR_SSL_HTTP_REQUEST', 'ERR_SSL_WRONG_VERSION_NUMBER'];

/**
 * Listens for a limited number of TCP connections, with mutual TLS if `security` has credentials.
 * @throws PORT_IN_USE, ADDRESS_UNAVAILABLE, BAD_OPTION.
 */
export async function openPort(options: PortOptions): Promise<Port> {
  const { host, hasLoginTimeout, security } = options;
  const { credentials } = security;
  const limiter = socketLimiter({
    // Read the option each time, because the capacity for links changes with the number of shards.
    get capacity() {
      return options.capacity + (credentials === null ? 0 : ADMIN_CONNECTIONS);
    },
    hasLoginTimeout,
  });
  const isFull = (): boolean => limiter.admitted >= options.capacity;
  const secure = credentials === null ? null : new SecurePort(credentials, options, isFull);
  const below = (socket: Socket): Socket => secure?.below(socket) ?? socket;
  const { port, close } = await acceptAt(options, (socket) => {
    if (secure === null && options.share !== undefined) socket.resume();
    if (enterSocket(limiter, socket)) {
      if (secure === null) options.connected(socket, null);
      else secure.accept(socket);
      return;
    }
    reportFull(options, socket);
    if (options.full === undefined || secure !== null) socket.destroy();
    else options.full(socket);
  });
  return {
    host,
    port,
    admit(socket) {
      if (secure === null || secure.hasPlaceFor(below(socket))) limiter.admit(below(socket));
    },
    dismiss: (socket) => limiter.dismiss(below(socket)),
    close() {
      limiter.close();
      secure?.close();
      return close();
    },
  };
}

async function acceptAt(
  { host, port, share }: PortOptions,
  accept: (socket: Socket) => void,
): Promise<Pick<Port, 'port' | 'close'>> {
  if (share !== undefined) return { port, close: share.attach(accept) };
  const server = createServer({ allowHalfOpen: true }, accept);
  return {
    port: await listen(server, host, port),
    close: () => new Promise((resolve) => server.close(() => resolve())),
  };
}

function reportFull({ capacity, alarms }: PortOptions, { localPort }: Socket): void {
  const what = `port ${localPort} has reached its limit of ${capacity} connections`;
  alarms?.raise(FULL_PORT, what, { key: what, forMillis: RECURRING_MILLIS });
}

/** The TLS side of a port. It performs the handshake on each TCP connection, and checks the caller's certificate. */
class SecurePort {
  readonly #credentials: Credentials;
  readonly #options: PortOptions;
  readonly #server: TlsServer;
  readonly #handshakes = socketLimiter({ capacity: MAX_HANDSHAKES });
  /**
   * The TCP socket under each TLS connection, by remote address and port. The connection limiters count these TCP
   * sockets, not the TLS sockets that the port's owner gets.
   */
  readonly #below = new Map<string, Socket>();
  /** Connections without TLS. They are accepted only while the cluster is changing over to certificates. */
  readonly #plain = new Set<Socket>();
  /** The TCP sockets of callers that have shown an admin's certificate. */
  readonly #admins = new WeakSet<Socket>();
  /** Returns true if the port has room only for callers with an admin's certificate. */
  readonly #isFull: () => boolean;
  readonly close: () => void;

  constructor(credentials: Credentials, options: PortOptions, isFull: () => boolean) {
    this.#isFull = isFull;
    this.#credentials = credentials;
    this.#options = options;
    this.#server = this.#serve();
    this.close = credentials.onChange(() => {
      this.#server.setSecureContext(credentials.settings);
      if (!credentials.isOptional) for (const socket of this.#plain) socket.destroy();
    });
  }

  /** Returns the TCP socket that underlies a TLS socket. */
  below(socket: Remote): Socket | undefined {
    return this.#below.get(remoteOf(socket));
  }

  hasPlaceFor(below: Socket): boolean {
    return !this.#isFull() || this.#admins.has(below);
  }

  accept(socket: Socket): void {
    const remote = remoteOf(socket);
    this.#below.set(remote, socket);
    socket.once('close', () => this.#below.delete(remote));
    socket.on('error', ignore);
    enterSocket(this.#handshakes, socket);
    if (!this.#credentials.isOptional && this.#options.refusal === undefined) {
      this.#shakeHands(socket);
      return;
    }
    const mayBeNative = this.#options.connectedNatively !== undefined;
    const asksForNative = (first: Buffer): boolean | undefined => mayBeNative && isTls(first) && isNativeHello(first);
    peek(socket, asksForNative, (isNative, first) => {
      if (isNative) this.#shakeHandsNatively(socket);
      else if (isTls(first)) this.#shakeHands(socket);
      else if (this.#credentials.isOptional) this.#acceptPlain(socket);
      else this.#turnAway(socket, badCertificate('the caller connected without TLS, but a certificate is required'));
    });
  }

  #shakeHandsNatively(below: Socket): void {
    const socket = new NativeTlsSocket(below, this.#credentials.settings, null);
    const failed = (error: Error): void => this.#handshakeFailed(below, error);
    const timeout = Object.assign(new Error('TLS handshake timeout'), { code: HANDSHAKE_TIMEOUT });
    const late = setTimeout(() => socket.destroy(timeout), HANDSHAKE_MILLIS);
    socket.on('error', failed).once('close', () => clearTimeout(late));
    socket.once('secureConnect', () => {
      clearTimeout(late);
      socket.off('error', failed);
      this.#checkPeer(socket, this.#options.connectedNatively!);
    });
  }

  /** Passes a connection to Node's TLS server for the handshake. */
  #shakeHands(socket: Socket): void {
    // A caller that has stopped sending cannot finish the handshake. Close its connection now, not at the timeout.
    socket.allowHalfOpen = false;
    this.#server.emit('connection', socket);
  }

  #acceptPlain(socket: Socket): void {
    this.#handshakes.leave(socket);
    this.#plain.add(socket);
    socket.once('close', () => this.#plain.delete(socket));
    this.#options.connected(socket, null);
    socket.resume();
  }

  #serve(): TlsServer {
    const { isOpen = false, connected, refusal } = this.#options;
    const server = createTlsServer({
      ...this.#credentials.settings,
      requestCert: true,
      rejectUnauthorized: !isOpen && refusal === undefined,
      handshakeTimeout: HANDSHAKE_MILLIS,
    });
    server.on('tlsClientError', (error, socket) => {
      // If Node.js itself has refused the caller's certificate, `error` says only that the connection was closed.
      this.#handshakeFailed(socket, socket.authorizationError ? invalidCertificate(socket) : error);
      socket.destroy(); // Node.js leaves the socket open after a handshake timeout.
    });
    server.on('secureConnection', (socket) => {
      socket.allowHalfOpen = true; // As without TLS, a caller that has finished sending still gets its replies.
      this.#checkPeer(socket, connected);
    });
    return server;
  }

  #handshakeFailed(socket: Remote, error: NodeJS.ErrnoException): void {
    const why = explainTls(error, this.#credentials);
    const hasLeft = LEFT.includes(error.code);
    if (!hasLeft && !NOT_TLS.includes(error.code)) this.#credentials.reportRefused(hostOf(socket), why);
    const code = hasLeft || isFailedHandshake(why) ? 'HANDSHAKE_FAILED' : 'BAD_CERTIFICATE';
    this.#refused(remoteOf(socket), new ScriptoriumError(code, why, { cause: error }));
  }

  /**
   * Checks the caller's certificate after a handshake by Node or the addon, and calls `connected` if it is accepted.
   */
  #checkPeer<Secure extends SecureSocket>(
    socket: Secure,
    connected: (socket: Secure, name: CertifiedName | null) => void,
  ): void {
    const { isOpen = false, admitsScribes = false } = this.#options;
    socket.on('error', ignore);
    const below = this.below(socket);
    if (below !== undefined) this.#handshakes.leave(below);
    // `authorized` does not prove that the caller has a certificate: it is true for a resumed TLS session even if the
    // original session had no certificate. So check the certificate too. Call `getPeerX509Certificate` only once,
    // because in Node.js 20 and 22 only its first result includes the issuers.
    const certificate = socket.getPeerX509Certificate();
    const isUnauthenticated = isOpen && (!socket.authorized || certificate === undefined);
    let name: CertifiedName | null = null;
    try {
      if (!isOpen && !socket.authorized && certificate !== undefined) {
        const why = explainTls(invalidCertificate(socket), this.#credentials);
        this.#credentials.reportRefused(hostOf(socket), why);
        throw badCertificate(why);
      }
      if (!isUnauthenticated) name = this.#credentials.identify(socket, 'accepted', certificate);
      if (name?.role === 'scribe' && !admitsScribes) {
        if (!isOpen)
          throw new ScriptoriumError('FORBIDDEN', `this port does not accept the certificate of scribe ${name.id}`);
        name = null;
      }
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      this.#turnAway(socket, error);
      return;
    }
    if (below !== undefined && name?.role === 'admin') this.#admins.add(below);
    if (below === undefined || this.hasPlaceFor(below)) connected(socket, name);
    else {
      reportFull(this.#options, below);
      socket.destroy();
    }
  }

  #turnAway(socket: Duplex & Remote, error: ScriptoriumError): void {
    this.#refused(remoteOf(socket), error);
    const { refusal } = this.#options;
    if (refusal === undefined) socket.destroy();
    else {
      socket.write(refusal(error.message));
      endGently(socket);
    }
  }

  #refused(remote: string, error: ScriptoriumError): void {
    const { refused, log = silentLogger } = this.#options;
    if (refused === undefined)
      log.debug({ remote, code: error.code, reason: error.message }, 'a connection was refused');
    else refused(remote, error);
  }
}

const badCertificate = (why: string): ScriptoriumError => new ScriptoriumError('BAD_CERTIFICATE', why);

function invalidCertificate({ authorizationError }: Pick<SecureSocket, 'authorizationError'>): NodeJS.ErrnoException {
  const code = String(authorizationError);
  return Object.assign(new Error(`its certificate is invalid: ${code}`), { code });
}

type Remote = Pick<Socket, 'remoteAddress' | 'remotePort'>;

const remoteOf = ({ remoteAddress = '', remotePort = 0 }: Remote): string => addressOf(remoteAddress, remotePort);

const hostOf = ({ remoteAddress = 'an unknown address' }: Remote): string => remoteAddress;

/** Socket errors need no handling, because a `close` event follows each of them. */
function ignore(): void {}
