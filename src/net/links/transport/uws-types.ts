/**
 * The parts of uWebSockets.js that this project calls. They are declared here because that package is optional: the sources must
 * compile where it is not installed. The tests of the transport `uws` run every one of them against the real library.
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
  /** `change` is 1 when a connection of HTTP opens, and -1 when it closes. */
  filter(handler: (connection: HttpResponse, change: number) => void): void;
  any(pattern: string, handler: (response: HttpResponse, request: HttpRequest) => void): void;
  ws<UserData>(pattern: string, behavior: WebSocketBehavior<UserData>): void;
  close(): void;
}

/** Valid only during the callback that brings it. */
export interface HttpRequest {
  getCaseSensitiveMethod(): string;
  getUrl(): string;
  getQuery(): string | undefined;
  /** Returns an empty string for a header that is absent. */
  getHeader(name: string): string;
  forEach(handler: (name: string, value: string) => void): void;
}

/** Every method throws once the response is complete or its connection is lost. */
export interface HttpResponse {
  writeStatus(status: string): HttpResponse;
  writeHeader(name: string, value: string): void;
  write(chunk: Uint8Array | string): boolean;
  end(body?: Uint8Array | string, closesConnection?: boolean): void;
  endWithoutBody(): void;
  tryEnd(chunk: Uint8Array, totalBytes: number): [isTaken: boolean, isDone: boolean];
  /** Whatever `write` sends leaves in one system call. */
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

/** Every method throws once the connection has closed. */
export interface WebSocket<UserData> {
  getUserData(): UserData;
  getRemoteAddressAsText(): ArrayBuffer;
  getBufferedAmount(): number;
  /** Returns 1 if the message has left, 0 if it is queued, and 2 if it was dropped. */
  send(message: Uint8Array, isBinary: boolean): number;
  ping(): void;
  cork(write: () => void): void;
  /** Sends a close frame. */
  end(code: number, reason: string): void;
  /** Ends the connection at once. */
  close(): void;
}
