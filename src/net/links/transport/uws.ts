/** Accepts WebSocket connections with the library uWebSockets.js, for a server whose transport is `uws`. */

import {
  CLOSE_ABNORMAL,
  CLOSE_GOING_AWAY,
  CLOSE_TOO_BIG,
  CLOSE_TRY_LATER,
  CLOSE_UNSUPPORTED,
  closeReason,
} from './close-codes.ts';
import { watchDrain } from './drain.ts';
import { MARK_BYTES, Receipts } from './receipts.ts';
import type { Link, LinkHandlers, Listener, ListenOptions } from './transport.ts';
import { hasDrained, UwsLimiter } from './uws-limiter.ts';
import { listenOn } from './uws-port.ts';
import type { TemplatedApp, Uws, WebSocket } from './uws-types.ts';
import { WriteGatherer } from './write-gatherer.ts';

const IDLE_TIMEOUT_SECONDS = 16;
const SEND_DROPPED = 2;
/** The close reason that uWebSockets.js reports if a received frame is too large. The peer gets no close frame. */
const TOO_BIG_REASON = 'Received too big message';
const CLOSE_MILLIS = 4000;
const CLOSE_POLL_MILLIS = 10;

interface UserData {
  link?: UwsLink;
}

class UwsLink implements Link {
  readonly remote: string;
  readonly certified = null;
  #handlers: LinkHandlers | undefined;
  readonly #maxOutboxBytes: number;
  /** The connection's handle; undefined once closed, because uWebSockets.js throws if a closed handle is used. */
  #socket: WebSocket<UserData> | undefined;
  #closing = false;
  /**
   * Set while a closing link is still sending its queued data. `code` and `reason` are for the close frame that follows
   * the data. `stopWatching` cancels the watchdog (`watchDrain`) that aborts the link if the sending stalls.
   */
  #draining: { readonly code: number; readonly reason: string; stopWatching(): void } | null = null;
  #closeCode: number | undefined;
  readonly #receipts = new Receipts();
  readonly #gatherer = new WriteGatherer((frames) => {
    this.#socket?.cork(() => frames.every((frame) => this.#write(frame)));
  });
  /** The number of frames, pings and pongs received. Bytes cannot be counted: the library reports only whole frames. */
  #received = 0;

  constructor(socket: WebSocket<UserData>, maxOutboxBytes: number) {
    this.#socket = socket;
    this.#maxOutboxBytes = maxOutboxBytes;
    this.remote = Buffer.from(socket.getRemoteAddressAsText()).toString('latin1');
  }

  setHandlers(handlers: LinkHandlers): void {
    this.#handlers = handlers;
  }

  get outboxBytes(): number {
    return (this.#socket?.getBufferedAmount() ?? 0) + this.#gatherer.bytes;
  }

  get received(): number {
    return this.#received;
  }

  send(frame: Uint8Array): boolean {
    if (this.#socket === undefined || this.#closing) return false;
    this.#receipts.sent();
    if (this.outboxBytes + frame.length > this.#maxOutboxBytes) this.abort();
    else if (!this.#gatherer.gather(frame) && !this.#closing) this.#write(frame);
    return !this.#closing;
  }

  #write(frame: Uint8Array): boolean {
    const isQueued = this.#socket?.send(frame, true) !== SEND_DROPPED;
    if (!isQueued) this.abort();
    return isQueued;
  }

  close(code: number, reason: string): void {
    this.#gatherer.flush();
    if (this.#closing) return;
    this.#closing = true;
    this.#closeCode = code;
    // Closing the socket runs the `closed` handler synchronously, but callers expect this method to return before that
    // handler runs. So close the socket in a microtask.
    queueMicrotask(() => {
      if (this.#socket === undefined) return;
      const stopWatching = watchDrain(this, () => this.#socket?.close());
      this.#draining = { code, reason: closeReason(reason), stopWatching };
      this.drained();
    });
  }

  /**
   * Called for each ping or pong, which shows that the peer is alive.
   * The library reports nothing until a message is complete. To show progress, a dialler splits a large message into
   * fragments, and sends a pong between them.
   * @param isFragment True if this pong follows a fragment. The size of that fragment is `MARK_BYTES`.
   */
  mark(isFragment: boolean): void {
    this.#received += 1;
    if (!this.#closing) this.#handlers?.partial?.();
    if (isFragment) this.#acknowledge(MARK_BYTES);
  }

  /**
   * Counts `bytes` as received, and sends a receipt if one is due. A receipt tells a peer on a slow link that its data
   * is arriving (receipts.ts). Receipts are normally pongs, but uWebSockets.js cannot send a pong, so it sends a ping.
   */
  #acknowledge(bytes: number): void {
    if (this.#receipts.isDueAfter(bytes)) this.#socket?.ping();
  }

  message(message: ArrayBuffer, isBinary: boolean): void {
    this.#received += 1;
    this.#acknowledge(message.byteLength);
    if (this.#closing) return;
    if (isBinary) this.#handlers?.message(Buffer.from(message));
    else this.close(CLOSE_UNSUPPORTED, 'text frame');
  }

  /**
   * Called when queued data was sent. If the link is closing and its queue is now empty, this ends the connection. It
   * must not end earlier, because the library's `end` drops queued data (seen with the package uwebsockets 3.0.6).
   */
  drained(): void {
    if (this.#draining === null || this.outboxBytes > 0) return;
    const { code, reason, stopWatching } = this.#draining;
    stopWatching();
    this.#draining = null;
    this.#socket?.end(code, reason);
  }

  closed(code: number, reason: string): void {
    this.#draining?.stopWatching();
    this.#draining = null;
    this.#socket = undefined;
    this.#closing = true;
    this.#handlers?.closed(this.#closeCode ?? (reason === TOO_BIG_REASON ? CLOSE_TOO_BIG : code), reason);
  }

  abort(): void {
    this.#closing = true;
    this.#closeCode ??= CLOSE_TRY_LATER;
    queueMicrotask(() => this.#socket?.close());
  }
}

export async function listenUws(library: Uws, options: ListenOptions): Promise<Listener> {
  const links = new Set<UwsLink>();
  const app = library.App();
  route(app, options, links);
  const { port, stop } = await listenOn(library, app, options.host, options.port);
  let closed: Promise<void> | undefined;
  return {
    host: options.host,
    port,
    close: () => {
      stop();
      closed ??= closeAll(app, links, port);
      return closed;
    },
  };
}

function route(app: TemplatedApp, options: ListenOptions, links: Set<UwsLink>): void {
  const limiter = new UwsLimiter(options.maxConnections ?? Number.POSITIVE_INFINITY, links);
  app.filter((connection, change) => limiter.passed(connection, change));
  app.ws<UserData>('/', {
    compression: 0,
    maxPayloadLength: options.maxFrameBytes,
    maxBackpressure: options.maxOutboxBytes,
    idleTimeout: IDLE_TIMEOUT_SECONDS,
    sendPingsAutomatically: true,
    upgrade(response, request, context) {
      limiter.asked();
      // Refuse browsers, which send an Origin header: no web page may connect to a cluster.
      if (request.getHeader('origin') !== '') {
        response.writeStatus('403 Forbidden').end(undefined, true);
        return;
      }
      const key = request.getHeader('sec-websocket-key');
      response.upgrade<UserData>({}, key, '', '', context);
    },
    open(socket) {
      limiter.linked();
      const link = new UwsLink(socket, options.maxOutboxBytes);
      socket.getUserData().link = link;
      links.add(link);
      link.setHandlers(options.accept(link));
    },
    message(socket, message, isBinary) {
      socket.getUserData().link?.message(message, isBinary);
    },
    drain(socket) {
      socket.getUserData().link?.drained();
    },
    ping(socket) {
      socket.getUserData().link?.mark(false);
    },
    pong(socket, payload) {
      socket.getUserData().link?.mark(payload.byteLength > 0);
    },
    close(socket, code, message) {
      const link = socket.getUserData().link;
      if (link === undefined) return;
      links.delete(link);
      options.closed?.(link);
      link.closed(code === 0 ? CLOSE_ABNORMAL : code, closeReason(Buffer.from(message).toString('utf8')));
    },
  });
  app.any('/*', (response) => {
    limiter.asked();
    response.writeStatus('426 Upgrade Required').end('this port speaks the Scriptorium protocol\n', true);
  });
}

/** Closes all links and the app. `app.close` drops data in flight, so this first waits up to 4 s for it to be sent. */
async function closeAll(app: TemplatedApp, links: ReadonlySet<UwsLink>, port: number): Promise<void> {
  for (const link of links) link.close(CLOSE_GOING_AWAY, 'closing');
  for (let waited = 0; waited < CLOSE_MILLIS && !(links.size === 0 && hasDrained(port)); waited += CLOSE_POLL_MILLIS)
    await new Promise((resolve) => setTimeout(resolve, CLOSE_POLL_MILLIS));
  app.close();
}
