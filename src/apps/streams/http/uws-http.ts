/**
 * Implements the HTTP port's listener (listener.ts) with uWebSockets.js. That library needs less processor time per
 * request than `node:http`, but refuses HTTP/1.0.
 */

import { STATUS_CODES } from 'node:http';
import { pause } from '../../../base/clock.ts';
import { listenOn } from '../../../net/links/transport/uws-port.ts';
import type { HttpRequest, HttpResponse, Uws } from '../../../net/links/transport/uws-types.ts';
import type { ResponseHeaders } from './exchange.ts';
import {
  addHeader,
  type HttpListener,
  type ListenerOptions,
  type RequestEvents,
  type RequestHead,
  type Responder,
} from './listener.ts';

/**
 * Only bodies up to this size are passed to the library in one call. The library buffers whatever the socket does not
 * take immediately, and that buffer is outside the port's memory limits. Longer bodies are sent as the socket drains.
 */
const COPIED_BYTES = 16 * 1024;
/** Closing the library's server resets its connections, so clients first get this long to read their last answers. */
const LINGER_MILLIS = 100;

const STATUS_LINES = new Map(Object.entries(STATUS_CODES).map(([code, text]) => [Number(code), `${code} ${text}`]));

class UwsResponder implements Responder {
  events!: RequestEvents;
  /**
   * Null once the response is complete or the connection is lost. The library throws if a response is used after that.
   */
  #response: HttpResponse | null;
  /**
   * Set while a body of known length is being sent: the total length, the current chunk, and that chunk's offset in the
   * body.
   */
  #body: { readonly length: number; chunk: Uint8Array; start: number } | null = null;

  constructor(response: HttpResponse) {
    this.#response = response;
    response.onAborted(() => this.#markClosed());
  }

  #markClosed(): void {
    this.#response = null;
    this.events.closed();
  }

  respond(status: number, headers: ResponseHeaders, body: Uint8Array | string | null, isLast: boolean): void {
    const response = this.#response;
    response?.cork(() => {
      writeHead(response, status, headers);
      if (body !== null && body.length <= COPIED_BYTES) {
        response.end(body, isLast);
        this.#markClosed();
        return;
      }
      if (isLast) response.writeHeader('connection', 'close');
      if (body === null) {
        response.endWithoutBody();
        this.#markClosed();
      } else {
        this.#expect(Buffer.byteLength(body));
        this.write(body);
      }
    });
  }

  /** Prepares to send a body of `length` bytes, and to continue whenever the socket becomes writable. */
  #expect(length: number): void {
    this.#body = { length, chunk: new Uint8Array(0), start: 0 };
    this.#response?.onWritable((offset) => {
      const isTaken = this.#sendFrom(offset);
      if (isTaken) this.events.drained();
      return isTaken;
    });
  }

  /** Sends the rest of the current chunk, from `offset` in the body. Returns whether the socket took all of it. */
  #sendFrom(offset: number): boolean {
    const response = this.#response;
    const { length, chunk, start } = this.#body!;
    if (offset === start + chunk.length) return true;
    let isTaken = false;
    response?.cork(() => {
      const [hasTaken, isDone] = response.tryEnd(chunk.subarray(offset - start), length);
      isTaken = hasTaken;
      if (isDone) this.#markClosed();
    });
    return isTaken;
  }

  begin(status: number, headers: ResponseHeaders, length: number | undefined): void {
    const response = this.#response;
    response?.cork(() => writeHead(response, status, headers));
    if (length !== undefined) {
      this.#expect(length);
      return;
    }
    // The library calls `onWritable` whenever the socket becomes writable, even if the library still has data queued.
    // It flushes that queue only on a write. So write an empty line, which is harmless between server-sent events. The
    // write flushes the queue, and its result says whether the queue is now empty. This was seen with the package
    // uwebsockets 3.0.6.
    this.#response?.onWritable(() => {
      const isDrained = this.write('\n');
      if (isDrained) queueMicrotask(() => this.events.drained());
      return isDrained;
    });
  }

  write(chunk: Uint8Array | string): boolean {
    const body = this.#body;
    if (body !== null) {
      body.start += body.chunk.length;
      body.chunk = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
      return this.#sendFrom(body.start);
    }
    const response = this.#response;
    let isTaken = false;
    response?.cork(() => (isTaken = response.write(chunk)));
    return isTaken;
  }

  end(): void {
    const response = this.#response;
    response?.cork(() => response.end());
    this.#markClosed();
  }

  destroy(): void {
    this.#response?.close();
  }
}

function writeHead(response: HttpResponse, status: number, headers: ResponseHeaders): void {
  response.writeStatus(STATUS_LINES.get(status) ?? `${status} `);
  for (const name in headers) response.writeHeader(name, headers[name]!);
}

/**
 * Copies the request line and headers. The library's request object is valid only during the callback that delivers it.
 */
function headOf(request: HttpRequest): RequestHead {
  const headers = new Map<string, string>();
  request.forEach((name, value) => void addHeader(headers, name, value));
  return {
    isHttp10: false,
    method: request.getCaseSensitiveMethod(),
    path: request.getUrl(),
    query: request.getQuery() ?? '',
    headers,
  };
}

export async function listenWithUws(
  uws: Uws,
  { host, port, limits, requested }: ListenerOptions,
): Promise<HttpListener> {
  const app = uws.App();
  let connections = 0;
  const count = (connection: HttpResponse, change: number): void => {
    connections += change;
    if (change > 0 && connections > limits.connections) connection.close();
  };
  app.filter(count);
  app.any('/*', (response, request) => {
    const responder = new UwsResponder(response);
    const events = requested(headOf(request), responder);
    responder.events = events;
    response.onData((chunk, isLast) => {
      if (chunk.byteLength > 0) events.received(new Uint8Array(chunk));
      if (isLast) events.receivedAll();
    });
  });
  const listening = await listenOn(uws, app, host, port);
  return {
    library: 'uws',
    port: listening.port,
    get connections() {
      return connections;
    },
    stopListening: listening.stop,
    async close() {
      if (connections > 0) await pause(LINGER_MILLIS);
      app.close();
    },
  };
}
