/** One HTTP request and its response, as the handlers see them, whichever library serves the port. */
import type { Caller } from './access.ts';

/** Names are in lower case. The port adds `content-length`, `transfer-encoding`, `date` and `connection`. */
export type ResponseHeaders = Readonly<Record<string, string>>;

/**
 * A request whose body has arrived whole. It is answered by `respond`, or by `begin`, `write` and `end`. Once it is answered or
 * aborted, these calls do nothing.
 */
export interface Exchange {
  /** The scheme of the port. `mount`: an application's server has passed it on, so its URL is unknown, and it may be public. */
  readonly via: 'http' | 'https' | 'mount';
  /** In upper case. */
  readonly method: string;
  /** As it was sent: it begins with a slash, and is still percent-encoded. */
  readonly path: string;
  /** As it was sent, without the question mark; empty if there is none. */
  readonly query: string;
  /** The handler may keep it. */
  readonly body: Buffer;
  /** Who asks, for `may`. The port has refused those without a valid token, except for OPTIONS. */
  readonly caller: Caller;
  /** Whether `begin` must be told the length, unless it begins events. In HTTP/1.0, nothing else shows that a body was cut off. */
  readonly needsLength: boolean;
  /** Whether the connection was lost before the response was complete. */
  readonly isAborted: boolean;
  /** Called once, when `isAborted` becomes true. */
  onAbort: (() => void) | null;
  /** Called when more may be written after `write` has returned false. */
  onDrain: (() => void) | null;
  /** `name` is in lower case. The values of a repeated header are joined by ", ". */
  header(name: string): string | undefined;
  /** Sends a whole response. Text is sent as UTF-8. The body is left out for HEAD, 204 and 304. */
  respond(status: number, headers: ResponseHeaders, body?: Uint8Array | string): void;
  /** Begins a body in chunks, of `length` bytes in all. The client may get the headers only with the first chunk. */
  begin(status: number, headers: ResponseHeaders, length?: number): void;
  /**
   * Always takes the whole chunk, which must not change afterwards. False: write no more until `onDrain` is called.
   * A chunk of events holds whole ones, because the port may put empty lines between such chunks.
   */
  write(chunk: Uint8Array | string): boolean;
  end(): void;
  /** Closes the connection, so that the client sees that the response is incomplete. */
  abort(): void;
}

export interface Handler {
  /** If it throws or rejects, the port logs that and answers 500. */
  handle(exchange: Exchange): void | Promise<void>;
  /** The port stops: answer the reads that wait, and end the streams of events. Appends in flight are still answered. */
  close(): void;
}
