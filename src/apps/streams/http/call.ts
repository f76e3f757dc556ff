/**
 * A `Call` is one HTTP request, from the arrival of its headers to the end of its response. It stands between the HTTP
 * library (listener.ts) and the handler (exchange.ts). It buffers the body within the port's limits, runs the handler,
 * and counts the bytes that the request holds in memory. calls.ts manages all calls of a port.
 */
import { type Caller, NOBODY } from './access.ts';
import { type Admitted, busy, Refusal, tooLarge } from './admission.ts';
import type { Exchange, Handler, ResponseHeaders } from './exchange.ts';
import type { HttpLimits } from './limits.ts';
import type { RequestEvents, RequestHead, Responder } from './listener.ts';
import type { TokenEntry } from './token-file.ts';

/** The state and callbacks that all calls of one port share. */
export interface CallHost {
  readonly via: Exchange['via'];
  readonly limits: HttpLimits;
  readonly handler: Handler;
  readonly isStopping: boolean;
  /** The memory that the request bodies of all calls hold. Each call adds and removes its own share. */
  bufferedBytes: number;
  answered(status: number): void;
  /** Called when the handler has thrown. */
  failed(why: string): void;
  ended(call: Call): void;
}

/**
 * Bodies up to this size are accepted even when large bodies have used up the port's buffer. Their total size is still
 * bounded, because the number of connections is limited.
 */
const SMALL_BODY_BYTES = 4096;
/**
 * The body of a request with one of these methods has no meaning, and is discarded. If it were buffered, callers that
 * may only read could use up the buffer that writers need.
 */
const READS = ['GET', 'HEAD', 'OPTIONS'];
const EMPTY: Buffer = Buffer.alloc(0);
const FULL = busy('this worker is buffering too many request bodies');
const TOO_SLOW = new Refusal(408, 'not executed: the request body arrived too slowly', { isFatal: true });
const FAILED = new Refusal(500, "outcome unknown: an internal error; see the worker's log");

export class Call implements Exchange, RequestEvents {
  readonly method: string;
  readonly path: string;
  readonly query: string;
  readonly caller: Caller;
  readonly token: TokenEntry | null;
  readonly isAdmitted: boolean;
  body = EMPTY;
  isAborted = false;
  onAbort: (() => void) | null = null;
  onDrain: (() => void) | null = null;
  /** The bytes of the response that were written since the client last caught up. 0 while the client keeps up. */
  unsentBytes = 0;
  /** For how many ticks of the port's timer (`tickMillis`) this call has been waiting for its client. */
  slowTicks = 0;
  readonly #head: RequestHead;
  readonly #responder: Responder;
  readonly #host: CallHost;
  #state: 'receiving' | 'handling' | 'streaming' | 'answered' | 'closed' = 'receiving';
  #refusal: Refusal | null = null;
  #isHandling = false;
  #receivedBytes = 0;
  /** This call's share of the host's `bufferedBytes`. */
  #heldBytes = 0;

  constructor(head: RequestHead, verdict: Admitted | Refusal, responder: Responder, host: CallHost) {
    const admitted = verdict instanceof Refusal ? null : verdict;
    this.method = head.method;
    this.path = head.path;
    this.query = admitted?.query ?? '';
    this.caller = admitted?.caller ?? NOBODY;
    this.token = admitted?.token ?? null;
    this.isAdmitted = admitted !== null;
    this.#head = head;
    this.#responder = responder;
    this.#host = host;
    if (verdict instanceof Refusal) this.#refuse(verdict);
  }

  get via(): Exchange['via'] {
    return this.#host.via;
  }

  header(name: string): string | undefined {
    return this.#head.headers.get(name);
  }

  received(chunk: Uint8Array): void {
    if (this.#state !== 'receiving' || this.#refusal !== null || chunk.length === 0) return;
    if (READS.includes(this.method)) return;
    const bytes = this.#receivedBytes + chunk.length;
    if (bytes > this.body.length && !this.#grow(bytes)) return;
    this.body.set(chunk, this.#receivedBytes);
    this.#receivedBytes = bytes;
  }

  /**
   * Enlarges the body buffer to at least `bytes`, or refuses the request and returns false. The buffer grows only as
   * bytes arrive. If the declared length were allocated up front, a client could use up memory without sending data.
   */
  #grow(bytes: number): boolean {
    const host = this.#host;
    const announced = Number(this.header('content-length') ?? host.limits.bodyBytes);
    const capacity = Math.max(bytes, Math.min(announced, 2 * this.body.length));
    const addedBytes = capacity - this.#heldBytes;
    if (bytes > host.limits.bodyBytes) this.#refuse(tooLarge(host.limits));
    else if (bytes > SMALL_BODY_BYTES && host.bufferedBytes + addedBytes > host.limits.bufferedBytes)
      this.#refuse(FULL);
    if (this.#refusal !== null) return false;
    const larger = Buffer.allocUnsafe(capacity);
    if (this.#receivedBytes > 0) larger.set(this.body);
    this.body = larger;
    this.#hold(capacity);
    return true;
  }

  #hold(bytes: number): void {
    this.#host.bufferedBytes += bytes - this.#heldBytes;
    this.#heldBytes = bytes;
  }

  receivedAll(): void {
    if (this.#state !== 'receiving') return;
    if (this.#refusal !== null) {
      this.#send(this.#refusal);
      return;
    }
    if (this.#receivedBytes < this.body.length) this.body = this.body.subarray(0, this.#receivedBytes);
    this.#state = 'handling';
    this.slowTicks = 0;
    void this.#handle();
  }

  /**
   * Refuses the request. The refusal is normally sent immediately, and the HTTP library discards the rest of the body.
   *
   * The exception is a client that has asked to close the connection after this request. Closing while the client is
   * still sending would reset the connection and lose the response, so `receivedAll` sends the refusal after the body.
   * A refusal with `isFatal` is always sent immediately, because the end of the body cannot be found.
   */
  #refuse(refusal: Refusal): void {
    this.#refusal = refusal;
    this.body = EMPTY;
    this.#hold(0);
    const isLast = this.#head.isHttp10 || this.header('connection')?.toLowerCase() === 'close';
    if (refusal.isFatal || !isLast) queueMicrotask(() => this.#send(refusal));
  }

  #send({ status, headers, text, isFatal }: Refusal): void {
    this.#respond(status, headers, text, isFatal);
  }

  respond(status: number, headers: ResponseHeaders, body: Uint8Array | string = ''): void {
    this.#respond(status, this.#forCaller(headers), body, false);
  }

  #respond(status: number, headers: ResponseHeaders, body: Uint8Array | string, isLast: boolean): void {
    if (this.#state !== 'receiving' && this.#state !== 'handling') return;
    checkHeaders(headers);
    const hasBody = this.method !== 'HEAD' && status !== 204 && status !== 304;
    this.#state = 'answered';
    this.#hold(0);
    this.slowTicks = 0;
    this.unsentBytes = hasBody ? body.length : 0;
    this.#host.answered(status);
    this.#responder.respond(status, headers, hasBody ? body : null, isLast || this.#host.isStopping);
  }

  begin(status: number, headers: ResponseHeaders, length?: number): void {
    if (this.#state !== 'handling') return;
    checkHeaders(headers);
    this.#state = 'streaming';
    this.#host.answered(status);
    this.#responder.begin(status, this.#forCaller(headers), length);
  }

  write(chunk: Uint8Array | string): boolean {
    if (this.#state !== 'streaming') return false;
    if (chunk.length === 0) return this.unsentBytes === 0;
    if (this.#responder.write(chunk) && this.unsentBytes === 0) return true;
    this.unsentBytes += chunk.length;
    return false;
  }

  drained(): void {
    if (this.#state !== 'streaming' || this.unsentBytes === 0) return;
    this.unsentBytes = 0;
    this.slowTicks = 0;
    this.onDrain?.();
  }

  end(): void {
    if (this.#state !== 'streaming') return;
    this.#state = 'answered';
    this.#responder.end();
  }

  /**
   * If the request has an access token, marks the response as private, so that a shared cache does not serve it to
   * other callers.
   */
  #forCaller(headers: ResponseHeaders): ResponseHeaders {
    if (this.token === null) return headers;
    const { 'cache-control': given = '', vary } = headers;
    const kept = given
      .split(/, */)
      .filter((directive) => directive !== '' && !/^(?:public|private|s-maxage)/.test(directive));
    return {
      ...headers,
      'cache-control': ['private', ...kept].join(', '),
      vary: vary === undefined ? 'authorization' : `${vary}, authorization`,
    };
  }

  /** Whether the call is waiting for the client to send the body or to read the response. */
  get waitsForClient(): boolean {
    return this.#state === 'receiving' || this.#state === 'answered' || this.unsentBytes > 0;
  }

  timeOut(): void {
    if (this.#state === 'receiving') this.#send(TOO_SLOW);
    else this.abort();
  }

  /** Runs the handler. Even if the client disconnects, the body counts as buffered until the handler is done. */
  async #handle(): Promise<void> {
    this.#isHandling = true;
    try {
      await this.#host.handler.handle(this);
    } catch (error) {
      this.#host.failed(`${this.method} ${this.path}: ${String(error)}`);
      if (this.#state === 'streaming') this.abort();
      else this.#send(FAILED);
    }
    this.#isHandling = false;
    if (this.#state === 'closed') this.#hold(0);
  }

  abort(): void {
    if (this.#state === 'closed') return;
    this.#responder.destroy();
    this.closed();
  }

  closed(): void {
    const state = this.#state;
    if (state === 'closed') return;
    this.#state = 'closed';
    if (!this.#isHandling) this.#hold(0);
    this.#host.ended(this);
    if (state === 'answered') return;
    this.isAborted = true;
    this.onAbort?.();
  }
}

/**
 * Throws if a header value has a forbidden character, such as a line break. uWebSockets.js does not check that, and
 * some values come from stored data.
 */
function checkHeaders(headers: ResponseHeaders): void {
  for (const name in headers)
    if (/[^\t -~\x80-\xff]/.test(headers[name]!)) throw new Error(`the header ${name} has a forbidden character`);
}
