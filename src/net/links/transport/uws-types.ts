/**
 * The types of the parts of uWebSockets.js that this project calls. They are declared here because the package is
 * optional, and the sources must compile without it. The tests for the `uws` transport check them against the library.
 */

/** The module uWebSockets.js. */
export interface Uws {
  App(): TemplatedApp;
  us_socket_local_port(socket: ListenSocket): number;
  us_listen_socket_close(socket: ListenSocket): void;
}

/** An opaque handle. */
export type ListenSocket = object;

export interface TemplatedApp {
  /** `done` gets false if the port cannot be opened. */
  listen(host: string, port: number, flags: number, done: (socket: ListenSocket | false) => void): void;
  /** Calls `handler` when an HTTP connection opens (`change` is 1) or closes (`change` is -1). */
  filter(handler: (connection: HttpResponse, change: number) => void): void;
  any(pattern: string, handler: (response: HttpResponse, request: HttpRequest) => void): void;
  ws<UserData>(pattern: string, behavior: WebSocketBehavior<UserData>): void;
  close(): void;
}

/** An HTTP request. It is valid only during the callback that receives it. */
export interface HttpRequest {
  getCaseSensitiveMethod(): string;
  getUrl(): string;
  getQuery(): string | undefined;
  /** Returns an empty string for a header that is absent. */
  getHeader(name: string): string;
  forEach(handler: (name: string, value: string) => void): void;
}

/** The response to an HTTP request. Every method throws once the response is complete or its connection is lost. */
export interface HttpResponse {
  writeStatus(status: string): HttpResponse;
  writeHeader(name: string, value: string): void;
  write(chunk: Uint8Array | string): boolean;
  end(body?: Uint8Array | string, closesConnection?: boolean): void;
  endWithoutBody(): void;
  tryEnd(chunk: Uint8Array, totalBytes: number): [isTaken: boolean, isDone: boolean];
  /** Calls `write`, and sends everything that it writes in one system call. */
  cork(write: () => void): void;
  close(): void;
  onAborted(handler: () => void): void;
  onData(handler: (chunk: ArrayBuffer, isLast: boolean) => void): void;
  onWritable(handler: (offset: number) => boolean): void;
  upgrade<UserData>(userData: UserData, key: string, protocol: string, extensions: string, context: object): void;
}

interface WebSocketBehavior<UserData> {
  readonly compression: number;
  readonly maxPayloadLength: number;
  readonly maxBackpressure: number;
  /** In seconds. */
  readonly idleTimeout: number;
  readonly sendPingsAutomatically: boolean;
  upgrade(response: HttpResponse, request: HttpRequest, context: object): void;
  open(socket: WebSocket<UserData>): void;
  message(socket: WebSocket<UserData>, message: ArrayBuffer, isBinary: boolean): void;
  drain(socket: WebSocket<UserData>): void;
  ping(socket: WebSocket<UserData>): void;
  pong(socket: WebSocket<UserData>, payload: ArrayBuffer): void;
  close(socket: WebSocket<UserData>, code: number, reason: ArrayBuffer): void;
}

/** A WebSocket connection. Every method throws once the connection has closed. */
export interface WebSocket<UserData> {
  getUserData(): UserData;
  getRemoteAddressAsText(): ArrayBuffer;
  getBufferedAmount(): number;
  /** Returns 1 if the message was sent, 0 if it was queued, and 2 if it was dropped. */
  send(message: Uint8Array, isBinary: boolean): number;
  ping(): void;
  cork(write: () => void): void;
  /** Sends a close frame. */
  end(code: number, reason: string): void;
  /** Closes the connection immediately, without a close frame. */
  close(): void;
}
