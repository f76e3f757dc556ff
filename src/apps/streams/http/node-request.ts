/**
 * Adapts one `node:http` request and its response to the interfaces in listener.ts, through which a worker's HTTP port
 * (port.ts) handles requests. The port does not use the Fetch API's `Request` and `Response`, because converting to
 * them costs more than all the other work of an append.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { ResponseHeaders } from './exchange.ts';
import { addHeader, type RequestEvents, type RequestHead, type Responder } from './listener.ts';

/**
 * The maximum number of unanswered requests on one connection. Without a limit, Node would keep reading pipelined
 * requests.
 */
export const MAX_PIPELINED = 16;

export class NodeResponder implements Responder {
  events!: RequestEvents;
  readonly #response: ServerResponse;
  /**
   * The request's socket. `response.socket` is not used, because it is null while an earlier pipelined response is
   * pending.
   */
  readonly #socket: Socket;

  constructor({ socket }: IncomingMessage, response: ServerResponse) {
    this.#socket = socket;
    this.#response = response;
  }

  respond(status: number, headers: ResponseHeaders, body: Uint8Array | string | null, isLast: boolean): void {
    const response = this.#response;
    if (isLast) response.shouldKeepAlive = false;
    if (body === null) response.writeHead(status, headers).end();
    else response.writeHead(status, { ...headers, 'content-length': Buffer.byteLength(body) }).end(body);
  }

  begin(status: number, headers: ResponseHeaders, length: number | undefined): void {
    if (length !== undefined) this.#response.setHeader('content-length', length);
    this.#response.on('drain', () => this.events.drained());
    this.#response.writeHead(status, headers).flushHeaders();
  }

  write(chunk: Uint8Array | string): boolean {
    return this.#response.write(chunk);
  }

  end(): void {
    this.#response.end();
  }

  destroy(): void {
    this.#socket.destroy();
  }
}

export function headOf({ method = '', url = '', httpVersion, rawHeaders }: IncomingMessage): RequestHead {
  const headers = new Map<string, string>();
  for (let at = 0; at < rawHeaders.length; at += 2)
    addHeader(headers, rawHeaders[at]!.toLowerCase(), rawHeaders[at + 1]!);
  const mark = url.indexOf('?');
  return {
    isHttp10: httpVersion === '1.0',
    method,
    path: mark < 0 ? url : url.slice(0, mark),
    query: mark < 0 ? '' : url.slice(mark + 1),
    headers,
  };
}
