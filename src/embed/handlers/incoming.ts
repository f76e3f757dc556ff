/**
 * Lets an application serve streams from its own HTTP server. Each request is adapted to the interfaces of the streams
 * server (`RequestHead`, `Responder`), and the answer becomes a `Response` of the Fetch API. A request from `node:http`
 * is first converted to a Fetch `Request` by `@hono/node-server`. It is then handled like any other, except that a
 * `NodeConnection` gives access to its socket.
 */
import type { ResponseHeaders } from '../../apps/streams/http/exchange.ts';
import type { RequestEvents, RequestHead, Responder } from '../../apps/streams/http/listener.ts';
import { headOf } from '../../apps/streams/http/node-request.ts';
import type { NodeConnection } from './node-connection.ts';
import type { HttpRequest } from './options.ts';

/** A request, independent of the kind of server that received it. */
export interface Incoming {
  readonly head: RequestHead;
  readonly request: HttpRequest;
  readonly responder: Responder;
  /** Whether a middleware has consumed the body without keeping its bytes. */
  isBodyLost(): boolean;
  /**
   * Starts to pass the request's body to `events`. In the end `events.closed` is always called, even if the client has
   * already disconnected.
   */
  connect(events: RequestEvents): void;
}

type Resolve = (response: Response) => void;

export function fromFetch(raw: Request, resolve: Resolve): Incoming {
  const { pathname: path, search } = new URL(raw.url);
  const headers = new Map(raw.headers);
  const responder = new FetchResponder(raw, resolve, null);
  return {
    head: { isHttp10: false, method: raw.method, path, query: search.slice(1), headers },
    request: { raw, headers: Object.fromEntries(headers) },
    responder,
    isBodyLost: () => raw.bodyUsed || raw.body?.locked === true,
    connect: (events) => responder.connect(events),
  };
}

export function fromNode(converted: Request, resolve: Resolve, connection: NodeConnection): Incoming {
  const raw = connection.request;
  const responder = new FetchResponder(converted, resolve, connection);
  return {
    // The path comes from the raw request, because that is the path that the application's middleware has checked. The
    // URL of `converted` may have another path, because `..` is already resolved in it.
    head: headOf(raw),
    // Use `raw.headers` and not `head.headers`, which come from `rawHeaders`. A middleware may have removed a header
    // that no client may set, and the application's access checks must not see that header.
    request: {
      raw,
      headers: Object.fromEntries(Object.entries(raw.headers).map(([name, value]) => [name, value?.toString()])),
    },
    responder,
    isBodyLost: () => connection.isBodyLost(),
    connect: (events) => responder.connect(events),
  };
}

/** `write` signals backpressure once this many bytes were written since the HTTP server last read from the body. */
const MAX_UNTAKEN_BYTES = 16 * 1024;

class FetchResponder implements Responder {
  readonly #request: Request;
  readonly #resolve: Resolve;
  readonly #connection: NodeConnection | null;
  #events: RequestEvents | undefined;
  #body: ReadableStreamDefaultController<Uint8Array> | undefined;
  #untakenBytes = 0;
  #isClosed = false;

  constructor(request: Request, resolve: Resolve, connection: NodeConnection | null) {
    this.#request = request;
    this.#resolve = resolve;
    this.#connection = connection;
  }

  connect(events: RequestEvents): void {
    this.#events = events;
    const isOpen = this.#connection?.watch(events) ?? this.#watchSignal();
    if (isOpen) this.#receive(events).catch(() => this.destroy());
  }

  /** Ends the response when the request's signal is aborted. Returns false if the client has already disconnected. */
  #watchSignal(): boolean {
    const { signal } = this.#request;
    signal.addEventListener('abort', this.#onAbort);
    if (signal.aborted) this.destroy();
    return !signal.aborted;
  }

  /**
   * Calls `destroy` after one microtask. When a client disconnects, the HTTP server first aborts the request's signal,
   * and then cancels the response's body. If `destroy` made the body fail between these two steps, the server would log
   * an error.
   */
  readonly #onAbort = (): void => queueMicrotask(() => this.destroy());

  /**
   * Passes the request's body to `events`. With `node:http`, even the body of a refused request is read to its end, so
   * that the client receives the refusal.
   */
  async #receive(events: RequestEvents): Promise<void> {
    if (this.#connection !== null)
      for await (const chunk of this.#connection.bodyOf(this.#request)) events.received(chunk);
    // `preventCancel`: leaving the loop early would otherwise cancel the body. That would close the connection before a
    // refusal can be sent.
    else if (events.isAdmitted)
      for await (const chunk of this.#request.body?.values({ preventCancel: true }) ?? []) {
        if (this.#isClosed) return;
        events.received(chunk);
      }
    events.receivedAll();
  }

  respond(status: number, headers: ResponseHeaders, body: Uint8Array | string | null, isLast: boolean): void {
    if (isLast) this.#connection?.endAfterResponse();
    const length = body !== null && { 'content-length': String(Buffer.byteLength(body)) };
    this.#answer(new Response(body, { status, headers: { ...headers, ...length } }));
    this.#close();
  }

  begin(status: number, headers: ResponseHeaders, length: number | undefined): void {
    const body = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#body = controller;
        },
        pull: () => {
          this.#untakenBytes = 0;
          this.#events?.drained();
        },
        cancel: () => this.#close(),
      },
      // With a high-water mark of 0, `pull` is called only when the HTTP server asks for more. So `#untakenBytes` is
      // not reset while the server is still sending a chunk.
      { highWaterMark: 0 },
    );
    const known = length !== undefined && { 'content-length': String(length) };
    this.#answer(new Response(body, { status, headers: { ...headers, ...known } }));
  }

  #answer(response: Response): void {
    if (this.#connection?.isAnswered !== true) this.#resolve(response);
  }

  write(chunk: Uint8Array | string): boolean {
    if (this.#isClosed) return false;
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
    this.#untakenBytes += bytes.length;
    this.#body!.enqueue(bytes);
    return this.#untakenBytes < MAX_UNTAKEN_BYTES;
  }

  end(): void {
    if (!this.#isClosed) this.#body!.close();
    this.#close();
  }

  destroy(): void {
    if (this.#connection !== null) this.#connection.destroy();
    else if (!this.#isClosed) this.#cutOff();
    this.#close();
  }

  /** Aborts the response of a `fetch`-style server. There is no socket to close, so the response itself must fail. */
  #cutOff(): void {
    if (this.#body === undefined)
      this.#resolve(new Response('outcome unknown: the request was aborted\n', { status: 504 }));
    else this.#body.error(new Error('the response was cut off; the client can resume from its last offset'));
  }

  #close(): void {
    this.#isClosed = true;
    if (this.#connection !== null) return; // the `NodeConnection` calls `closed` once the response has been sent
    this.#request.signal.removeEventListener('abort', this.#onAbort);
    this.#events?.closed();
  }
}
