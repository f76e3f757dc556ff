/**
 * Gives the HTTP handlers access to the socket of a request that came through `node:http`.
 *
 * The handlers are written for `Request` and `Response` of the Fetch API, which hide two things that the handlers need:
 * - The connection. To limit slow clients, the handlers must know when a response has been sent, and must be able to
 *   disconnect a client that stalls.
 * - Whether a middleware has already read the body or sent an answer.
 *
 * If a server calls a handler's `fetch` function directly, there is no `NodeConnection`, and the checks that need one
 * are skipped.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { RequestEvents } from '../../apps/streams/http/listener.ts';
import { MAX_PIPELINED } from '../../apps/streams/http/node-request.ts';

const openRequests = new WeakMap<Socket, Set<RequestEvents>>();

/**
 * Returns the set of open requests on a socket. When the socket closes, `closed` is called for each of them. This is
 * needed because Node.js emits no event on the response to a pipelined request when the connection is lost.
 */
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
  /** The request. Body parsers of Express may store the bytes of the body in `body` or `rawBody`. */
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

  /** Whether a middleware has consumed the body without keeping its bytes. */
  isBodyLost(): boolean {
    const { readableDidRead, readableEnded, readableEncoding } = this.request;
    return readableDidRead ? !readableEnded || this.#keptBody() === undefined : readableEncoding !== null;
  }

  /** Returns the chunks of the body. `converted` is this request as a `Request`. */
  bodyOf(converted: Request): AsyncIterable<Uint8Array> | Iterable<Uint8Array> {
    if (this.request.readableEnded) return [this.#keptBody() ?? new Uint8Array()];
    // A GET `Request` has no body. If the client sent a body anyway, discard it, or the connection would stall.
    if (converted.body === null) this.request.resume();
    return converted.body ?? [];
  }

  #keptBody(): Buffer | undefined {
    return [this.request.rawBody, this.request.body].find(Buffer.isBuffer);
  }

  /**
   * Calls `events.closed` when the response has been sent or the connection is lost. Closes a connection that has too
   * many pipelined requests.
   * @returns False if the request is already answered or the connection is closed. `events.closed` was then called.
   */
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
