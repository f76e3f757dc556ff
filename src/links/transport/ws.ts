/**
 * Dials with `ws`, and listens with it if uWebSockets.js does not load, or if there are certificates, which that library
 * does not show. Only browsers need a mask, so it is zero.
 */
import { createServer, type IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { type ServerOptions, WebSocket, WebSocketServer } from 'ws';
import { countsOf, type TcpCounts } from '../../base/tcp-counts.ts';
import { isScriptoriumError } from '../../errors.ts';
import { lookup } from '../../net/name-lookup.ts';
import { openPort, type Port } from '../../net/port.ts';
import { LOOPBACK_ONLY, type Security } from '../../net/security.ts';
import type { CertifiedName } from '../../tls/certified-name.ts';
import type { Credentials } from '../../tls/credentials.ts';
import { explainTls, isAboutCertificates } from '../../tls/explain.ts';
import { CLOSE_GOING_AWAY, CLOSE_TOO_BIG, CLOSE_TRY_LATER, CLOSE_UNSUPPORTED, closeReason } from './close-codes.ts';
import { watchDrain } from './drain.ts';
import {
  type DialOptions,
  type Link,
  type LinkHandlers,
  type Listener,
  type ListenOptions,
  MARK_BYTES,
} from './transport.ts';

const UPGRADE_TIMEOUT_MILLIS = 5000;
/** Milliseconds without traffic before the kernel sends keep-alive probes (then every second, ten times). */
const KEEP_ALIVE_MILLIS = 5000;

/** Disables the close timeout of `ws`, which drops data in flight. `watchDrain` ends stuck connections instead. */
const CLOSING = { closeTimeout: 2 ** 31 - 1 };
const CLOSE_MILLIS = 4000;
/** In the answer to a caller without a fit certificate: why it is refused. */
const REFUSAL_HEADER = 'scriptorium-refusal';
const MAX_REFUSAL_CHARACTERS = 400;

class WsLink implements Link {
  readonly remote: string;
  readonly certified: CertifiedName | null;
  readonly givesFramesAway = true;
  readonly #socket: WebSocket;
  readonly #connection: Socket;
  readonly #maxOutboxBytes: number;
  #handlers: LinkHandlers | undefined;
  #closing = false;
  #closeCode: number | undefined;
  #drained = (): void => {};
  #unmarkedBytes = 0;

  constructor(
    socket: WebSocket,
    connection: Socket,
    { remote, certified, maxOutboxBytes }: Pick<Link, 'remote' | 'certified'> & Pick<ListenOptions, 'maxOutboxBytes'>,
  ) {
    this.#socket = socket;
    this.#connection = connection;
    this.#maxOutboxBytes = maxOutboxBytes;
    this.remote = remote;
    this.certified = certified;
  }

  get outboxBytes(): number {
    return this.#socket.bufferedAmount;
  }

  get received(): number {
    return this.#connection.bytesRead;
  }

  counts(): TcpCounts | null {
    return countsOf(this.#connection);
  }

  setHandlers(handlers: LinkHandlers): void {
    this.#handlers = handlers;
  }

  /** Starts to report events. Must be called once, right after construction. */
  start(handlers: LinkHandlers): void {
    this.#handlers = handlers;
    this.#socket.on('message', (data: Buffer, isBinary: boolean) => {
      if (this.#closing) return;
      if (isBinary) this.#handlers?.message(data);
      else this.close(CLOSE_UNSUPPORTED, 'text frame');
    });
    // Report all arriving data as a sign of life: receiving a large frame can take longer than an election timeout.
    this.#connection.on('data', () => {
      if (!this.#closing) this.#handlers?.partial?.();
    });
    this.#socket.on('error', (error: Error & { code?: string }) => {
      if (error.code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH') this.#closeCode = CLOSE_TOO_BIG;
    });
    this.#socket.on('close', (code: number, reason: Buffer) => {
      this.#closing = true;
      this.#drained();
      this.#handlers?.closed(this.#closeCode ?? code, closeReason(reason.toString('utf8')));
    });
  }

  send(frame: Uint8Array): boolean {
    if (this.#closing || this.#socket.readyState !== WebSocket.OPEN) return false;
    if (this.#socket.bufferedAmount + frame.length > this.#maxOutboxBytes) {
      this.abort();
      return false;
    }
    this.#unmarkedBytes += frame.length;
    if (this.#unmarkedBytes < MARK_BYTES) this.#socket.send(frame, ignoreFailure);
    else this.#sendMarked(frame);
    return true;
  }

  #sendMarked(frame: Uint8Array): void {
    this.#unmarkedBytes = 0;
    this.#connection.cork();
    for (let at = 0; at === 0 || at < frame.length; at += MARK_BYTES) {
      const fin = at + MARK_BYTES >= frame.length;
      this.#socket.send(frame.subarray(at, at + MARK_BYTES), { binary: true, fin }, ignoreFailure);
      this.#socket.ping(NOTHING, undefined, ignoreFailure);
    }
    this.#connection.uncork();
  }

  close(code: number, reason: string): void {
    if (this.#closing) return;
    this.#closing = true;
    this.#closeCode = code;
    this.#drained = watchDrain(this, () => this.#socket.terminate());
    this.#socket.close(code, closeReason(reason));
  }

  abort(): void {
    this.#closing = true;
    this.#closeCode ??= CLOSE_TRY_LATER;
    queueMicrotask(() => this.#socket.terminate());
  }
}

const NOTHING = new Uint8Array(0);

/** Ignores a failed write: the `close` event reports it. Without a callback, `ws` would report it a second time. */
function ignoreFailure(): void {}

/** A server may move, so its certificate is checked for its name in the cluster and not for its host. */
const anyHost = (): never => undefined as never;

export function dialWs(
  options: DialOptions,
  credentials: Credentials | null = null,
  handshakeTimeout = UPGRADE_TIMEOUT_MILLIS,
): () => void {
  const socket = new WebSocket(`${credentials === null ? 'ws' : 'wss'}://${options.address}/`, {
    perMessageDeflate: false,
    maxPayload: options.maxFrameBytes,
    generateMask: (mask) => mask.fill(0),
    handshakeTimeout,
    followRedirects: false,
    lookup,
    skipUTF8Validation: true,
    ...(credentials !== null && { secureContext: credentials.context, checkServerIdentity: anyHost }),
    ...CLOSING,
  });
  let link: WsLink | undefined;
  let failure: { readonly reason: string; readonly isRefused: boolean } | undefined;
  let connection: Socket;
  socket.once('upgrade', (response) => {
    connection = response.socket;
    connection.setKeepAlive(true, KEEP_ALIVE_MILLIS);
  });
  socket.once('open', () => {
    try {
      const certified = credentials?.identify(connection as TLSSocket, 'dialled') ?? null;
      link = new WsLink(socket, connection, { ...options, remote: options.address, certified });
      link.start(options.opened(link));
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      failure = { reason: error.message, isRefused: true };
      socket.terminate();
    }
  });
  socket.once('unexpected-response', (_request, { statusCode, headers }) => {
    const why = headers[REFUSAL_HEADER];
    failure =
      typeof why === 'string'
        ? { reason: `refused: ${printable(why)}`, isRefused: true }
        : { reason: `Unexpected server response: ${statusCode}`, isRefused: false };
    socket.terminate();
  });
  socket.on('error', (error: NodeJS.ErrnoException) => {
    failure ??= { reason: explainTls(error), isRefused: isAboutCertificates(error) };
  });
  socket.once('close', () => {
    if (link === undefined) options.failed(failure?.reason ?? 'closed', failure?.isRefused);
  });
  return () => {
    if (link === undefined) socket.terminate();
    else link.close(CLOSE_GOING_AWAY, 'closing');
  };
}

export async function listenWs(options: ListenOptions, security: Security = LOOPBACK_ONLY): Promise<Listener> {
  const serverOptions: ServerOptions = {
    noServer: true,
    perMessageDeflate: false,
    maxPayload: options.maxFrameBytes,
    skipUTF8Validation: true,
    ...CLOSING,
  };
  const sockets = new WebSocketServer(serverOptions);
  const names = new WeakMap<Socket, CertifiedName | null>();
  const http = createServer((_request, response) => {
    response.writeHead(426, { connection: 'close' });
    response.end('this port speaks the Scriptorium protocol\n');
  });
  http.on('upgrade', (request, socket, head) => {
    const refusal = refuseUpgrade(request);
    if (refusal !== undefined) return reject(socket, refusal);
    sockets.handleUpgrade(request, socket, head, (accepted) => {
      port.admit(request.socket);
      request.socket.setKeepAlive(true, KEEP_ALIVE_MILLIS);
      const remote = request.socket.remoteAddress ?? 'unknown';
      const certified = names.get(request.socket) ?? null;
      const link = new WsLink(accepted, request.socket, { ...options, remote, certified });
      link.start(options.accept(link));
      accepted.on('close', () => options.closed?.(link));
    });
  });
  const port = await openPort({
    host: options.host,
    port: options.port,
    security,
    capacity: options.maxConnections ?? Number.POSITIVE_INFINITY,
    hasLoginTimeout: true,
    admitsScribes: true,
    connected: (socket, name) => {
      names.set(socket, name);
      http.emit('connection', socket);
    },
    refused: (remote, error) => options.refused?.(remote, error),
    refusal: (reason) =>
      `HTTP/1.1 403 Forbidden\r\n${REFUSAL_HEADER}: ${printable(reason)}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`,
  });
  return { host: port.host, port: port.port, close: () => closeAll(port, sockets) };
}

const printable = (text: string): string => text.slice(0, MAX_REFUSAL_CHARACTERS).replace(/[^ -~]/g, '?');

/** Refuses browsers, which send an Origin header: no web page may connect to a cluster. */
function refuseUpgrade(request: IncomingMessage): string | undefined {
  if (request.headers.origin !== undefined) return '403 Forbidden';
  return request.url === '/' ? undefined : '426 Upgrade Required';
}

function reject(socket: Duplex, status: string): void {
  socket.on('error', ignoreFailure);
  socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`);
}

/** Lets the links send what they have queued. */
async function closeAll(port: Port, sockets: WebSocketServer): Promise<void> {
  const closed = port.close();
  for (const socket of sockets.clients) socket.close(CLOSE_GOING_AWAY, 'closing');
  const late = setTimeout(() => {
    for (const socket of sockets.clients) socket.terminate();
  }, CLOSE_MILLIS);
  await closed;
  clearTimeout(late);
}
