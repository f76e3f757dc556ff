/** A port with a limited number of connections, and with TLS if the server has credentials. */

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
import { explainTls } from './tls/explain.ts';
import { NativeTlsSocket, type SecureSocket } from './tls/native-socket.ts';

/** What `openPort` takes. */
export interface PortOptions {
  /** The address to listen on. */
  readonly host: string;
  /** Port to listen on; 0 picks a free one. */
  readonly port: number;
  /**
   * Where the connections come from, if `host` and `port` are those of a shared port.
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
   * Whether the certificate of a scribe counts here. It must not open the state to whoever has a scribe's host.
   * @defaultValue false
   */
  readonly admitsScribes?: boolean;
  /**
   * Maximum number of connections. Those that are not known yet make room for new ones. With TLS there are four more places,
   * which only the certificate of an admin can keep.
   */
  readonly capacity: number;
  /** Whether to close connections that are still not known after 5 to 10 seconds. */
  readonly hasLoginTimeout: boolean;
  /** Called for each connection. `name`: whom its certificate names, or null if it has none. */
  connected(socket: Socket, name: CertifiedName | null): void;
  /**
   * Called instead of `connected` for a caller that asks for a native link over TLS. Needs `refusal`.
   * @internal
   */
  connectedNatively?(socket: NativeTlsSocket, name: CertifiedName | null): void;
  /** Called instead of closing a connection for which there is no place, if connections are plain. */
  full?(socket: Socket): void;
  /**
   * Called when a TLS handshake has failed, or has succeeded with an unfit certificate.
   * @defaultValue the reason is logged
   */
  refused?(remote: string, error: ScriptoriumError): void;
  /**
   * What to say to a caller without a fit certificate, also to one without TLS, so that it does not take this server for
   * absent. Nothing that such a caller sends is read.
   * @defaultValue its connection is closed without a word
   */
  refusal?(reason: string): string;
  /** @defaultValue none: nothing is logged */
  readonly log?: Logger;
  /** Is told when there is no place for a connection. With `worker.alarms`, `check` then shows `full-port`. */
  readonly alarms?: Pick<Alarms, 'raise'> | undefined;
}

/** A listening port, as `openPort` returns it. */
export interface Port {
  /** The address that it listens on. */
  readonly host: string;
  /** Its number, also if the system has chosen it. */
  readonly port: number;
  /** Marks a connection as known. It then keeps its place. */
  admit(socket: Socket): void;
  /**
   * Undoes `admit`.
   * @internal
   */
  dismiss(socket: Socket): void;
  /** Stops listening, and closes what is not known. Resolves when all connections have ended. */
  close(): Promise<void>;
}

const ADMIN_CONNECTIONS = 4;
const HANDSHAKE_MILLIS = 5000;
/**
 * Maximum number of TLS handshakes at a time. Each takes processor time and memory, also when it fails, and this thread
 * sends heartbeats too.
 */
const MAX_HANDSHAKES = 128;
const HANDSHAKE_TIMEOUT = 'ERR_TLS_HANDSHAKE_TIMEOUT';
/** These say that somebody went away during the handshake, such as a program that probes ports. */
const LEFT: readonly (string | undefined)[] = ['ECONNRESET', HANDSHAKE_TIMEOUT];

/**
 * Listens for a limited number of TCP connections, with mutual TLS if `security` has credentials.
 * @throws PORT_IN_USE, ADDRESS_UNAVAILABLE, BAD_OPTION.
 */
export async function openPort(options: PortOptions): Promise<Port> {
  const { host, capacity, hasLoginTimeout, security } = options;
  const { credentials } = security;
  const limiter = socketLimiter({
    capacity: capacity + (credentials === null ? 0 : ADMIN_CONNECTIONS),
    hasLoginTimeout,
  });
  const secure = credentials === null ? null : new SecurePort(credentials, options, () => limiter.admitted >= capacity);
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
  const what = `all ${capacity} places of its port ${localPort} are taken`;
  alarms?.raise(FULL_PORT, what, { key: what, forMillis: RECURRING_MILLIS });
}

class SecurePort {
  readonly #credentials: Credentials;
  readonly #options: PortOptions;
  readonly #server: TlsServer;
  readonly #handshakes = socketLimiter({ capacity: MAX_HANDSHAKES });
  /** The TCP connections below those with TLS, by the address of the other side. */
  readonly #below = new Map<string, Socket>();
  /** Connections without TLS, which are accepted only while certificates are optional. */
  readonly #plain = new Set<Socket>();
  /** The TCP connections of those who have shown the certificate of an admin. */
  readonly #admins = new WeakSet<Socket>();
  /** Whether only the places for admins are left. */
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
      else this.#turnAway(socket, badCertificate('it came without TLS, and the server wants a certificate'));
    });
  }

  #shakeHandsNatively(below: Socket): void {
    const socket = new NativeTlsSocket(below, this.#credentials.settings, null);
    const remote = remoteOf(below);
    const failed = (error: Error): void => this.#handshakeFailed(remote, error);
    const timeout = Object.assign(new Error('TLS handshake timeout'), { code: HANDSHAKE_TIMEOUT });
    const late = setTimeout(() => socket.destroy(timeout), HANDSHAKE_MILLIS);
    socket.on('error', failed).once('close', () => clearTimeout(late));
    socket.once('secureConnect', () => {
      clearTimeout(late);
      socket.off('error', failed);
      this.#checkPeer(socket, this.#options.connectedNatively!);
    });
  }

  /** A caller that stops sending can never finish its handshake. Half open, it would keep its place until the time-out. */
  #shakeHands(socket: Socket): void {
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
      this.#handshakeFailed(remoteOf(socket), error);
      socket.destroy(); // Node leaves it open after a timeout
    });
    server.on('secureConnection', (socket) => {
      socket.allowHalfOpen = true; // as without TLS: a caller that has sent everything still gets its answers
      this.#checkPeer(socket, connected);
    });
    return server;
  }

  #handshakeFailed(remote: string, error: NodeJS.ErrnoException): void {
    const code = LEFT.includes(error.code) ? 'HANDSHAKE_FAILED' : 'BAD_CERTIFICATE';
    this.#refused(remote, new ScriptoriumError(code, explainTls(error), { cause: error }));
  }

  /** Passes a connection on if its certificate is fit, whoever has made the handshake. */
  #checkPeer<Secure extends SecureSocket>(
    socket: Secure,
    connected: (socket: Secure, name: CertifiedName | null) => void,
  ): void {
    const { isOpen = false, admitsScribes = false } = this.#options;
    socket.on('error', ignore);
    const below = this.below(socket);
    if (below !== undefined) this.#handshakes.leave(below);
    // A resumed session counts as authorised even if the first one had no certificate.
    // Node gives out the certificate with its issuers only once.
    const certificate = socket.getPeerX509Certificate();
    const isUnauthenticated = isOpen && (!socket.authorized || certificate === undefined);
    let name: CertifiedName | null = null;
    try {
      if (!isOpen && !socket.authorized && certificate !== undefined) {
        const code = String(socket.authorizationError);
        throw badCertificate(explainTls({ code, message: `its certificate is invalid: ${code}` }));
      }
      if (!isUnauthenticated) name = this.#credentials.identify(socket, 'accepted', certificate);
      if (name?.role === 'scribe' && !admitsScribes) {
        if (!isOpen)
          throw new ScriptoriumError('FORBIDDEN', `the certificate of scribe ${name.id} is not for this port`);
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

type Remote = Pick<Socket, 'remoteAddress' | 'remotePort'>;

const remoteOf = ({ remoteAddress = '', remotePort = 0 }: Remote): string => addressOf(remoteAddress, remotePort);

/** The `close` event that follows reports a failed connection. */
function ignore(): void {}
