/** A request to the application's server, in the terms of the HTTP port, whether it comes from `node:http` or as a `Request`. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { ResponseHeaders } from '../../apps/streams/http/exchange.ts';
import type { RequestEvents, RequestHead, Responder } from '../../apps/streams/http/listener.ts';
import { headOf, MAX_PIPELINED, NodeResponder } from '../../apps/streams/http/node-request.ts';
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

const openRequests = new WeakMap<Socket, Set<RequestEvents>>();

/** The response to a pipelined request does not notice that its connection is lost. */
function requestsOn(socket: Socket): Set<RequestEvents> {
  const known = openRequests.get(socket);
  if (known !== undefined) return known;
  const requests = new Set<RequestEvents>();
  openRequests.set(socket, requests);
  socket.once('close', () => {
    for (const events of requests) events.closed();
  });
  return requests;
}

export function fromNode(
  raw: IncomingMessage & { body?: unknown; rawBody?: unknown },
  response: ServerResponse,
): Incoming {
  const { socket } = raw;
  const responder = new NodeResponder(raw, response);
  const kept = () => [raw.rawBody, raw.body].find(Buffer.isBuffer);
  return {
    head: headOf(raw),
    // Not the raw headers: a middleware may have removed one that no client may set.
    request: {
      raw,
      headers: Object.fromEntries(Object.entries(raw.headers).map(([name, value]) => [name, value?.toString()])),
    },
    responder,
    isBodyLost: () =>
      raw.readableDidRead ? !raw.readableEnded || kept() === undefined : raw.readableEncoding !== null,
    connect(events) {
      responder.events = events;
      const requests = requestsOn(socket);
      if (requests.size >= MAX_PIPELINED) socket.destroy();
      if (socket.destroyed || response.headersSent) return events.closed();
      requests.add(events);
      response.once('close', () => {
        requests.delete(events);
        events.closed();
      });
      if (raw.readableEnded) {
        events.received(kept() ?? new Uint8Array());
        events.receivedAll();
      } else {
        raw.on('data', (chunk: Buffer) => events.received(chunk)).on('end', () => events.receivedAll());
        raw.resume();
      }
    },
  };
}

export function fromFetch(raw: Request, resolve: (response: Response) => void): Incoming {
  const { pathname: path, search } = new URL(raw.url);
  const headers = new Map(raw.headers);
  const responder = new FetchResponder(raw, resolve);
  return {
    head: { isHttp10: false, method: raw.method, path, query: search.slice(1), headers },
    request: { raw, headers: Object.fromEntries(headers) },
    responder,
    isBodyLost: () => raw.bodyUsed || raw.body?.locked === true,
    connect: (events) => responder.connect(events),
  };
}

/** A body holds so much for a server that does not take it, and one chunk more. */
const QUEUE = new ByteLengthQueuingStrategy({ highWaterMark: 16 * 1024 });

class FetchResponder implements Responder {
  readonly needsLength: boolean;
  readonly #request: Request;
  readonly #resolve: (response: Response) => void;
  #events: RequestEvents | undefined;
  #body: ReadableStreamDefaultController<Uint8Array> | undefined;
  #isClosed = false;

  constructor(request: Request, resolve: (response: Response) => void) {
    // A `Request` has no version of HTTP. This is what nginx sends with 1.0.
    this.needsLength = request.headers.get('connection')?.toLowerCase() === 'close';
    this.#request = request;
    this.#resolve = resolve;
  }

  connect(events: RequestEvents): void {
    this.#events = events;
    const { signal } = this.#request;
    signal.addEventListener('abort', this.#onAbort);
    if (signal.aborted) this.destroy();
    else this.#receive(events).catch(() => this.destroy());
  }

  /** Servers log a body that fails. One whose client has left they cancel in the same turn, so they get the time for that. */
  readonly #onAbort = (): void => queueMicrotask(() => this.destroy());

  async #receive(events: RequestEvents): Promise<void> {
    // To cancel the body would end the connection before a refusal is sent.
    if (events.isAdmitted)
      for await (const chunk of this.#request.body?.values({ preventCancel: true }) ?? []) {
        if (this.#isClosed) return;
        events.received(chunk);
      }
    events.receivedAll();
  }

  respond(status: number, headers: ResponseHeaders, body: Uint8Array | string | null): void {
    const length = body !== null && { 'content-length': String(Buffer.byteLength(body)) };
    this.#resolve(new Response(body, { status, headers: { ...headers, ...length } }));
    this.#close();
  }

  begin(status: number, headers: ResponseHeaders, length: number | undefined): void {
    const body = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#body = controller;
        },
        pull: () => this.#events?.drained(),
        cancel: () => this.#close(),
      },
      QUEUE,
    );
    const known = length !== undefined && { 'content-length': String(length) };
    this.#resolve(new Response(body, { status, headers: { ...headers, ...known } }));
  }

  write(chunk: Uint8Array | string): boolean {
    this.#body!.enqueue(typeof chunk === 'string' ? Buffer.from(chunk) : chunk);
    return this.#body!.desiredSize! > 0;
  }

  end(): void {
    this.#body!.close();
    this.#close();
  }

  /** The connection is the server's, so only the response can say that it is cut off. */
  destroy(): void {
    if (this.#isClosed) return;
    if (this.#body === undefined)
      this.#resolve(new Response('outcome unknown: the request was ended\n', { status: 504 }));
    else this.#body.error(new Error('the response was cut off; its reader can resume at its last offset'));
    this.#close();
  }

  #close(): void {
    this.#isClosed = true;
    this.#request.signal.removeEventListener('abort', this.#onAbort);
    this.#events?.closed();
  }
}
