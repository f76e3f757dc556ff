/** Serves the port with uWebSockets.js, which takes less processor time for a request than `node:http`, but refuses HTTP/1.0. */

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

/** The library copies what a client does not take at once, and tells nobody. Longer bodies therefore stay with us until sent. */
const COPIED_BYTES = 16 * 1024;
/** Closing the app resets its connections, so clients get this long to read their last answers. */
const LINGER_MILLIS = 100;

const STATUS_LINES = new Map(Object.entries(STATUS_CODES).map(([code, text]) => [Number(code), `${code} ${text}`]));

class UwsResponder implements Responder {
  /** Without a length, the library tells only at the price of an empty line whether a chunk has left. */
  readonly needsLength = true;
  events!: RequestEvents;
  /** Null when the response is complete or the connection lost: the library throws if it is used then. */
  #response: HttpResponse | null;
  /** Of a body that stays with us until it is sent: its length, the last chunk, and where in the body that begins. */
  #body: { readonly length: number; chunk: Uint8Array; start: number } | null = null;

  constructor(response: HttpResponse) {
    this.#response = response;
    response.onAborted(() => this.#over());
  }

  #over(): void {
    this.#response = null;
    this.events.closed();
  }

  respond(status: number, headers: ResponseHeaders, body: Uint8Array | string | null, isLast: boolean): void {
    const response = this.#response;
    response?.cork(() => {
      writeHead(response, status, headers);
      if (body !== null && body.length <= COPIED_BYTES) {
        response.end(body, isLast);
        this.#over();
        return;
      }
      if (isLast) response.writeHeader('connection', 'close');
      if (body === null) {
        response.endWithoutBody();
        this.#over();
      } else {
        this.#expect(Buffer.byteLength(body));
        this.write(body);
      }
    });
  }

  #expect(length: number): void {
    this.#body = { length, chunk: new Uint8Array(0), start: 0 };
    this.#response?.onWritable((offset) => {
      const isTaken = this.#sendFrom(offset);
      if (isTaken) this.events.drained();
      return isTaken;
    });
  }

  /** Returns whether all of the last chunk is taken. */
  #sendFrom(offset: number): boolean {
    const response = this.#response;
    const { length, chunk, start } = this.#body!;
    if (offset === start + chunk.length) return true;
    let isTaken = false;
    response?.cork(() => {
      const [hasTaken, isDone] = response.tryEnd(chunk.subarray(offset - start), length);
      isTaken = hasTaken;
      if (isDone) this.#over();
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
    // This is called whenever the socket takes more, however much is still queued, and the queue moves only with a write. An
    // empty line, which means nothing between events, both moves it and tells whether it is empty.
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
    this.#over();
  }

  destroy(): void {
    this.#response?.close();
  }
}

function writeHead(response: HttpResponse, status: number, headers: ResponseHeaders): void {
  response.writeStatus(STATUS_LINES.get(status) ?? `${status} `);
  for (const name in headers) response.writeHeader(name, headers[name]!);
}

/** The request is valid only during the callback that brings it. */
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
