/**
 * The interface between the HTTP port and its handler. The "port" is the server code that accepts connections and reads
 * requests, and the handler answers the requests. An `Exchange` is one request and its response, independent of the
 * HTTP library that the port uses.
 */
import type { Caller } from './access.ts';

/** Header names must be in lower case. The port adds `content-length`, `transfer-encoding`, `date` and `connection`. */
export type ResponseHeaders = Readonly<Record<string, string>>;

/**
 * A request whose body has fully arrived. The handler answers it with `respond`, or with `begin`, `write` and `end`.
 * These methods do nothing once the request is answered or aborted.
 */
export interface Exchange {
  /**
   * How the request arrived: `http` or `https` at the worker's own port, or `mount` if an application's HTTP server
   * passed it on. With `mount`, the URL that the client used is unknown, and the client may be anyone on the internet.
   */
  readonly via: 'http' | 'https' | 'mount';
  /** The HTTP method, in upper case. */
  readonly method: string;
  /** The path as it was sent. It begins with a slash, and is still percent-encoded. */
  readonly path: string;
  /** The query string, without the question mark and not decoded. Empty if there is none. */
  readonly query: string;
  /** The request body. The buffer is not reused, so the handler may keep it. */
  readonly body: Buffer;
  /**
   * The rights of the request's sender. The port has only validated the access token, and for OPTIONS not even that.
   * The handler must check, with `may` (access.ts), that these rights allow the request.
   */
  readonly caller: Caller;
  /** Whether the connection was lost before the response was complete. */
  readonly isAborted: boolean;
  /** Called once, when `isAborted` becomes true. */
  onAbort: (() => void) | null;
  /** Called when more may be written after `write` has returned false. */
  onDrain: (() => void) | null;
  /** Returns a request header. `name` must be in lower case. The values of a repeated header are joined by ", ". */
  header(name: string): string | undefined;
  /** Sends a whole response. Text is sent as UTF-8. The body is left out for HEAD, 204 and 304. */
  respond(status: number, headers: ResponseHeaders, body?: Uint8Array | string): void;
  /**
   * Begins a response whose body is written in chunks. `length` is the body's total size in bytes. Only server-sent
   * events may leave it out. The port may delay the headers until the first chunk is written.
   */
  begin(status: number, headers: ResponseHeaders, length?: number): void;
  /**
   * Writes a chunk of the body. The whole chunk is always accepted, and must not be modified afterwards. After a result
   * of false, write no more until `onDrain` is called. For server-sent events, a chunk must hold whole events, because
   * the port may insert empty lines between chunks.
   */
  write(chunk: Uint8Array | string): boolean;
  end(): void;
  /** Closes the connection, so that the client sees that the response is incomplete. */
  abort(): void;
}

export interface Handler {
  /** Answers a request. If this throws or rejects, the port raises an alarm and answers 500. */
  handle(exchange: Exchange): void | Promise<void>;
  /**
   * Called when the port stops. The handler must then answer the reads that are waiting for new data, and end all
   * server-sent event streams. An append that is in progress is still answered when it finishes.
   */
  close(): void;
}
