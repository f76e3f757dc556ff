/**
 * What a `Request` and a `Response` cannot say about a request that has come through `node:http`.
 *
 * The handlers are written once, for the classes of `fetch`. But those classes hide the connection, and the bounds on slow
 * clients need it: a response counts until it has left, and a client that stalls must be cut off. They also hide what a
 * middleware has done to the request. A server that calls the handler's `fetch` has to do without these guards.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { RequestEvents } from '../../apps/streams/http/listener.ts';
import { MAX_PIPELINED } from '../../apps/streams/http/node-request.ts';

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

export class NodeConnection {
  /** Body parsers of Express keep the bytes in one of the two further fields. */
  readonly request: IncomingMessage & { body?: unknown; rawBody?: unknown };
  readonly #response: ServerResponse;
  readonly #socket: Socket;

  constructor(request: IncomingMessage, response: ServerResponse) {
    this.request = request;
    this.#response = response;
    this.#socket = request.socket;
  }

  /** True if a middleware has answered in our place, for example after a timeout. */
  get isAnswered(): boolean {
    return this.#response.headersSent;
  }

  /** Whether a middleware has read the body, and has not kept its bytes. */
  isBodyLost(): boolean {
    const { readableDidRead, readableEnded, readableEncoding } = this.request;
    return readableDidRead ? !readableEnded || this.#keptBody() === undefined : readableEncoding !== null;
  }

  /** Returns the chunks of the body. `converted` is this request as a `Request`. */
  bodyOf(converted: Request): AsyncIterable<Uint8Array> | Iterable<Uint8Array> {
    if (this.request.readableEnded) return [this.#keptBody() ?? new Uint8Array()];
    // A `Request` of the method GET has no body. One that is sent all the same must be dropped, or the connection would stall.
    if (converted.body === null) this.request.resume();
    return converted.body ?? [];
  }

  #keptBody(): Buffer | undefined {
    return [this.request.rawBody, this.request.body].find(Buffer.isBuffer);
  }

  /** Calls `events.closed` when the response has left or the connection is lost. Returns false if that has happened already. */
  watch(events: RequestEvents): boolean {
    const requests = requestsOn(this.#socket);
    if (requests.size >= MAX_PIPELINED) this.#socket.destroy();
    if (this.#socket.destroyed || this.isAnswered) {
      events.closed();
      return false;
    }
    requests.add(events);
    this.#response.once('close', () => {
      requests.delete(events);
      events.closed();
    });
    return true;
  }

  endAfterResponse(): void {
    this.#response.shouldKeepAlive = false;
  }

  destroy(): void {
    this.#socket.destroy();
  }
}
