/**
 * Turns a `Request` to the application's server into the terms of the HTTP port, and the answer into a `Response`. A request of
 * `node:http` takes the same way once `@hono/node-server` has converted it, and brings its connection along.
 */
import type { ResponseHeaders } from '../../apps/streams/http/exchange.ts';
import type { RequestEvents, RequestHead, Responder } from '../../apps/streams/http/listener.ts';
import { headOf } from '../../apps/streams/http/node-request.ts';
import type { NodeConnection } from './node-connection.ts';
import type { HttpRequest } from './options.ts';

export interface Incoming {
  readonly head: RequestHead;
  readonly request: HttpRequest;
  readonly responder: Responder;
  /** Whether a middleware has read the body, and has not kept its bytes. */
  isBodyLost(): boolean;
  /** Tells `events` the body and the end of the request, also if the client has left before. */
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
    // Not the URL of `converted`, in which `..` is resolved: the application's middleware has checked the path as it was sent.
    head: headOf(raw),
    // Not the raw headers: a middleware may have removed one that no client may set.
    request: {
      raw,
      headers: Object.fromEntries(Object.entries(raw.headers).map(([name, value]) => [name, value?.toString()])),
    },
    responder,
    isBodyLost: () => connection.isBodyLost(),
    connect: (events) => responder.connect(events),
  };
}

/** When so much was written since the server last asked for more, the writer must wait. */
const MAX_UNTAKEN_BYTES = 16 * 1024;

class FetchResponder implements Responder {
  readonly needsLength: boolean;
  readonly #request: Request;
  readonly #resolve: Resolve;
  readonly #connection: NodeConnection | null;
  #events: RequestEvents | undefined;
  #body: ReadableStreamDefaultController<Uint8Array> | undefined;
  #untakenBytes = 0;
  #isClosed = false;

  constructor(request: Request, resolve: Resolve, connection: NodeConnection | null) {
    // A `Request` has no version of HTTP. `Connection: close` is what nginx sends with 1.0.
    this.needsLength =
      connection === null
        ? request.headers.get('connection')?.toLowerCase() === 'close'
        : connection.request.httpVersion !== '1.1';
    this.#request = request;
    this.#resolve = resolve;
    this.#connection = connection;
  }

  connect(events: RequestEvents): void {
    this.#events = events;
    const isOpen = this.#connection?.watch(events) ?? this.#watchSignal();
    if (isOpen) this.#receive(events).catch(() => this.destroy());
  }

  /** Returns false if the client has left already. */
  #watchSignal(): boolean {
    const { signal } = this.#request;
    signal.addEventListener('abort', this.#onAbort);
    if (signal.aborted) this.destroy();
    return !signal.aborted;
  }

  /** Servers log a body that fails. One whose client has left they cancel in the same turn, so they get the time for that. */
  readonly #onAbort = (): void => queueMicrotask(() => this.destroy());

  /** Where the connection is ours, a refused body is read to its end too, so that its client gets the refusal. */
  async #receive(events: RequestEvents): Promise<void> {
    if (this.#connection !== null)
      for await (const chunk of this.#connection.bodyOf(this.#request)) events.received(chunk);
    // To cancel the body would end the connection before a refusal is sent.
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
      // The stream asks for more only when the server does. So a chunk that waits in the server still counts as unsent.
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

  /** The connection is the server's, so only the response can say that it is cut off. */
  #cutOff(): void {
    if (this.#body === undefined)
      this.#resolve(new Response('outcome unknown: the request was ended\n', { status: 504 }));
    else this.#body.error(new Error('the response was cut off; its reader can resume at its last offset'));
  }

  #close(): void {
    this.#isClosed = true;
    if (this.#connection !== null) return; // it reports the end itself, when the response has left
    this.#request.signal.removeEventListener('abort', this.#onAbort);
    this.#events?.closed();
  }
}
