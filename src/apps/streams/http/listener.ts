/** What the port needs of a library that speaks HTTP. */
import type { ResponseHeaders } from './exchange.ts';
import type { HttpLimits } from './limits.ts';

export interface RequestHead {
  readonly isHttp10: boolean;
  readonly method: string;
  readonly path: string;
  readonly query: string;
  readonly headers: ReadonlyMap<string, string>;
}

/** The library's side of one request. Nothing is called after the response is complete or the connection is lost. */
export interface Responder {
  /** See `Exchange`. */
  readonly needsLength: boolean;
  /** `body` is null if the response has none by definition. `isLast`: the connection ends after it. */
  respond(status: number, headers: ResponseHeaders, body: Uint8Array | string | null, isLast: boolean): void;
  begin(status: number, headers: ResponseHeaders, length: number | undefined): void;
  write(chunk: Uint8Array | string): boolean;
  end(): void;
  destroy(): void;
}

/** The port's side of one request. */
export interface RequestEvents {
  /** Whether the head has passed all checks. */
  readonly isAdmitted: boolean;
  /** `chunk` is valid only during the call. */
  received(chunk: Uint8Array): void;
  receivedAll(): void;
  drained(): void;
  /** The response has left, or the connection is lost. May be called again. */
  closed(): void;
}

export interface ListenerOptions {
  readonly host: string;
  readonly port: number;
  readonly limits: HttpLimits;
  /** Does not use the responder before it has returned. */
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
