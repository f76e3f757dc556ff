/**
 * The interface between a worker's HTTP port (port.ts), which handles requests, and the HTTP library that parses them.
 * node-http.ts and uws-http.ts implement the library's side.
 */
import type { ResponseHeaders } from './exchange.ts';
import type { HttpLimits } from './limits.ts';

/** The request line and headers of a request. Header names are in lower case. */
export interface RequestHead {
  readonly isHttp10: boolean;
  readonly method: string;
  readonly path: string;
  readonly query: string;
  readonly headers: ReadonlyMap<string, string>;
}

/**
 * The library's side of one request, through which the port sends the response. The port calls none of these methods
 * after the response is complete or the connection is lost.
 */
export interface Responder {
  /**
   * Sends a whole response. `body` is null for a response that never has a body: HEAD, 204 or 304. If `isLast` is true,
   * the connection is closed afterwards.
   */
  respond(status: number, headers: ResponseHeaders, body: Uint8Array | string | null, isLast: boolean): void;
  begin(status: number, headers: ResponseHeaders, length: number | undefined): void;
  write(chunk: Uint8Array | string): boolean;
  end(): void;
  destroy(): void;
}

/** The port's side of one request, to which the library reports the request's progress. */
export interface RequestEvents {
  /** Whether the request has passed the checks of admission.ts. */
  readonly isAdmitted: boolean;
  /** Delivers the next part of the request body. `chunk` is valid only during the call. */
  received(chunk: Uint8Array): void;
  receivedAll(): void;
  drained(): void;
  /** Reports that the response was sent, or that the connection is lost. May be called more than once. */
  closed(): void;
}

export interface ListenerOptions {
  readonly host: string;
  readonly port: number;
  readonly limits: HttpLimits;
  /** Called for each new request. The port does not use `responder` before this call has returned. */
  requested(head: RequestHead, responder: Responder): RequestEvents;
}

export interface HttpListener {
  readonly library: 'uws' | 'node';
  readonly port: number;
  readonly connections: number;
  /** Accepts no more connections. */
  stopListening(): void;
  /** Ends all connections. */
  close(): Promise<void>;
}

export function addHeader(headers: Map<string, string>, name: string, value: string): void {
  const before = headers.get(name);
  headers.set(name, before === undefined ? value : `${before}, ${value}`);
}
