/**
 * A client's link to one server, with request numbers that match replies to requests. The server is usually a worker,
 * but tools and other servers also call scribes this way. While requests are unanswered, the connection pings the
 * server, and gives up if the server stays silent. It never reconnects or retries. When the link ends, the unanswered
 * requests may or may not have been executed, so they fail with the outcome `unknown`.
 */

import { setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { MAX_FRAME_BYTES } from '../../core/limits.ts';
import { sizeOf } from '../../wire/blob.ts';
import {
  type ClientCall,
  type ClientReply,
  decodeReply,
  encodeRequest,
  type Failure,
} from '../../wire/client-protocol.ts';
import { FRAME_TYPES, livenessOf, PING, peekFrameType } from '../../wire/frame.ts';
import {
  acceptAnswer,
  decodeHandshake,
  encodeHandshake,
  hello,
  type LinkIdentity,
  PROTOCOL_WITH_BODIES,
  type Welcome,
} from '../../wire/handshake.ts';
import { withCurrentStatusNames } from '../../wire/status-names.ts';
import { hostAndPort, namesWorker, workerAt } from '../address.ts';
import { checkServer } from '../links/permission.ts';
import { CLOSE_NORMAL, CLOSE_POLICY, CLOSE_PROTOCOL_ERROR, CLOSE_TRY_LATER } from '../links/transport/close-codes.ts';
import { holdMessage } from '../links/transport/large-messages.ts';
import { keptFrame, type Link, type LinkHandlers, type Transport } from '../links/transport/transport.ts';
import type { Access } from '../security.ts';

/** Maximum bytes of requests that wait to be sent to one worker. Further requests are refused with OVERLOADED. */
const MAX_QUEUED_BYTES = 64 * 1024 * 1024;
/**
 * The transport closes a link whose queue exceeds this size. The queue never grows that large, because `request`
 * refuses to queue more than MAX_QUEUED_BYTES.
 */
const MAX_OUTBOX_BYTES = MAX_QUEUED_BYTES + MAX_FRAME_BYTES;

/** The time limit for one attempt to connect. It can be generous, because other addresses are tried in parallel. */
export const DIAL_MILLIS = 10_000;

/**
 * The time between sweeps. A sweep checks whether the server has sent any data since the previous sweep. The server
 * counts as lost after several sweeps in a row without data. The connection counts sweeps and does not measure elapsed
 * time, so that it does not mistake a pause of this process for the server's silence.
 */
const SWEEP_MILLIS = 100;
/** Round trips to wait in addition to `responseTimeoutMillis` before a silent worker counts as lost. */
const SILENT_ROUND_TRIPS = 3;
export const DEFAULT_RESPONSE_TIMEOUT_MILLIS = 400;

export type Answer = Exclude<ClientReply, Failure>;

export interface ConnectionOptions extends Pick<Access, 'clusterId' | 'shard' | 'keepTo' | 'readsDataBlobs'> {
  readonly transport: Transport;
  readonly address: string;
  /** True to reach the worker at `address`, even if a scribe shares its port. */
  readonly wantsWorker?: boolean;
  readonly identity: LinkIdentity;
  /**
   * How long a worker may be silent while requests are unanswered, in ms. Default 400. The connection allows three
   * round trips on top of this time.
   */
  readonly responseTimeoutMillis?: number;
  /** Called with the addresses of other workers whenever they change. If absent, the addresses are not requested. */
  readonly onWorkers?: (addresses: readonly string[]) => void;
}

interface Waiting {
  readonly isPooled: boolean;
  resolve(reply: ClientReply): void;
  reject(error: ScriptoriumError): void;
}

export class Connection {
  readonly address: string;
  readonly roundTripMillis: number;
  /** The version of the protocol that both sides have agreed on. */
  readonly protocol: number;
  /** True if the worker's own address differs from the one that was dialled, for example behind a load balancer. */
  readonly isIndirect: boolean;
  /** True if the server is a worker that shares its port with a scribe. */
  readonly sharesPort: boolean;
  readonly #link: Link;
  readonly #waiting = new Map<number, Waiting>();
  /** Callers that wait for any frame from the worker, as a sign that it is alive. */
  readonly #listening = new Set<{ resolve(): void; reject(error: ScriptoriumError): void }>();
  #nextRequest = 1;
  #closed: ScriptoriumError | null = null;
  #onClosed: () => void = () => {};
  #closeWhenIdle = false;
  #silentSweeps = 0;
  /** The number of sweeps in a row without data after which the server counts as lost. */
  readonly #givesUpSweeps: number;
  #received = 0;
  #cancelSweep: (() => void) | null = null;
  readonly #onWorkers: ConnectionOptions['onWorkers'];

  private constructor(options: ConnectionOptions, link: Link, welcome: Welcome, roundTripMillis: number) {
    const { address, responseTimeoutMillis = DEFAULT_RESPONSE_TIMEOUT_MILLIS, onWorkers } = options;
    this.address = address;
    this.roundTripMillis = roundTripMillis;
    this.protocol = welcome.protocol;
    this.isIndirect = hostAndPort(welcome.identity.address ?? '') !== hostAndPort(address);
    this.sharesPort = namesWorker(welcome.identity.address ?? '');
    this.#link = link;
    this.#givesUpSweeps = Math.ceil((responseTimeoutMillis + SILENT_ROUND_TRIPS * roundTripMillis) / SWEEP_MILLIS);
    this.#onWorkers = onWorkers;
    if (onWorkers !== undefined) link.send(encodeRequest({ kind: 'watchWorkers', request: 0 }));
  }

  /** Connects to a server. Rejects with UNREACHABLE or the server's refusal. Aborting `signal` ends the attempt. */
  static open(options: ConnectionOptions, signal: AbortSignal): Promise<Connection> {
    return new Promise((resolve, reject) => {
      const greeting = hello(options.clusterId, options.identity, options.shard);
      const failure = (code: ErrorCode, why: string) =>
        new ScriptoriumError(code, `${hostAndPort(options.address)}: ${why}`);
      const giveUp = (): void => {
        stop();
        reject(failure('UNREACHABLE', 'no answer in time'));
      };
      const stop = options.transport.dial({
        address: options.wantsWorker === true ? workerAt(options.address) : options.address,
        shard: options.shard,
        maxFrameBytes: MAX_FRAME_BYTES,
        maxOutboxBytes: MAX_OUTBOX_BYTES,
        wantsNativePeer: options.readsDataBlobs === true,
        opened: (link): LinkHandlers => {
          let connection: Connection | null = null;
          const greetedAt = systemClock.now();
          link.send(encodeHandshake(greeting));
          return {
            message: (frame) => {
              try {
                if (connection !== null) connection.#receive(frame);
                else {
                  const welcome = acceptAnswer(greeting, decodeHandshake(frame));
                  checkServer(link.certified, welcome.identity);
                  options.keepTo?.(welcome.clusterId);
                  connection = new Connection(options, link, welcome, systemClock.now() - greetedAt);
                  signal.removeEventListener('abort', giveUp);
                  resolve(connection);
                }
              } catch (error) {
                reject(isScriptoriumError(error) ? failure(error.code, error.message) : error);
                link.close(CLOSE_PROTOCOL_ERROR, isScriptoriumError(error) ? error.message : 'malformed answer');
              }
            },
            closed: (code, reason) => {
              const isFull = code === CLOSE_TRY_LATER && reason !== '';
              // A server periodically closes all links from scribes that are not members, with the reason FORBIDDEN.
              // If this process is such a scribe, the link may close during the handshake. Report that as a refusal.
              const otherwise = code === CLOSE_POLICY && reason.startsWith('FORBIDDEN') ? 'FORBIDDEN' : 'UNREACHABLE';
              reject(
                failure(
                  isFull ? 'OVERLOADED' : otherwise,
                  `the link closed (${code} ${reason}) before the handshake was complete`,
                ),
              );
              if (connection !== null) connection.#fail(`the link to ${options.address} closed (${code} ${reason})`);
            },
          };
        },
        failed: (reason, isRefused) => reject(failure(isRefused === true ? 'BAD_CERTIFICATE' : 'UNREACHABLE', reason)),
      });
      signal.addEventListener('abort', giveUp);
    });
  }

  /**
   * Sends the frames that `encode` returns for a new request number. Resolves with the reply, which may be a failure.
   * Rejects with CONNECTION_LOST if the link ends before the reply. Rejects with UNREACHABLE or OVERLOADED if the
   * request could not be sent.
   * @param isPooled - If true, the piece of a blob in the reply is not copied out of pooled memory. The caller should
   * pass the piece to `releaseMessage` when it is done.
   */
  request(encode: (request: number) => Uint8Array | readonly Uint8Array[], isPooled = false): Promise<ClientReply> {
    if (this.#closed !== null) return Promise.reject(new ScriptoriumError('UNREACHABLE', this.#closed.message));
    const request = this.#nextRequest++;
    const encoded = encode(request);
    const frames: readonly Uint8Array[] = Array.isArray(encoded) ? encoded : [encoded];
    if (this.#link.outboxBytes + sizeOf(frames) > MAX_QUEUED_BYTES) {
      const queued = `${this.#link.outboxBytes} bytes are queued for ${this.address}; the limit is ${MAX_QUEUED_BYTES}`;
      return Promise.reject(new ScriptoriumError('OVERLOADED', queued));
    }
    return new Promise((resolve, reject) => {
      this.#waiting.set(request, { isPooled, resolve, reject });
      this.#sweepLater();
      // `send` returns false if the link is closing. The server then never gets the whole request, so a retry is safe.
      if (!frames.every((frame) => this.#link.send(frame)) && this.#waiting.delete(request)) {
        reject(new ScriptoriumError('UNREACHABLE', `the link to ${this.address} is closing`));
      }
    });
  }

  /**
   * Sends a request, and rejects if the reply reports a failure. Closes the link if no reply arrives within
   * `timeoutMillis`. See `request` for `isPooled`. By default, only the reply to a read token may be in pooled memory.
   */
  async call(
    call: ClientCall,
    timeoutMillis?: number,
    isPooled = call.kind === 'readRanges' || call.kind === 'passReadToken',
  ): Promise<Answer> {
    // An older scribe has only whole blocks, and does not know the field that says how much of one is needed.
    const isForOlder = call.kind === 'readBlob' && this.protocol < PROTOCOL_WITH_BODIES;
    const sent = isForOlder ? { kind: call.kind, id: call.id, block: call.block, blocks: call.blocks } : call;
    const replied = this.request((request) => encodeRequest(Object.assign({}, sent, { request })), isPooled);
    const cancel =
      timeoutMillis === undefined ? null : setStallAwareTimeout(systemClock, timeoutMillis, () => this.close());
    const reply = await replied.finally(cancel);
    if (reply.kind !== 'failure') return reply;
    throw new ScriptoriumError(reply.code, reply.message, { outcome: reply.outcome });
  }

  /** Asks the worker to forward requests to `leader`, which the client cannot reach itself. Null stops forwarding. */
  askToRelay(leader: string | null): void {
    if (this.#closed === null) this.#link.send(encodeRequest({ kind: 'relay', request: 0, leader }));
  }

  get isOpen(): boolean {
    return this.#closed === null;
  }

  /** Checks that the server responds: sends a ping, and waits for any frame. Rejects if no frame arrives in time. */
  answers(signal: AbortSignal): Promise<void> {
    if (this.#closed !== null) return Promise.reject(this.#closed);
    return new Promise((resolve, reject) => {
      const giveUp = (): void => {
        this.#listening.delete(listener);
        listener.reject(new ScriptoriumError('UNREACHABLE', `${this.address}: no answer in time`));
      };
      const cancel = setStallAwareTimeout(systemClock, this.#givesUpSweeps * SWEEP_MILLIS, giveUp);
      const end = (settle: () => void): void => {
        cancel();
        settle();
      };
      const listener = {
        resolve: () => end(resolve),
        reject: (error: ScriptoriumError) => end(() => reject(error)),
      };
      this.#listening.add(listener);
      signal.addEventListener('abort', giveUp);
      this.#link.send(PING);
    });
  }

  onClosed(callback: () => void): void {
    this.#onClosed = callback;
    if (this.#closed !== null) callback();
  }

  closeWhenIdle(): void {
    this.#closeWhenIdle = true;
    if (this.#waiting.size === 0) this.close();
  }

  close(): void {
    this.#link.close(CLOSE_NORMAL, 'bye');
    this.#fail('the client was closed');
  }

  /** Ends the link at once. Unlike `close`, this also cuts off replies that are still being transferred. */
  abort(): void {
    this.#link.abort();
    this.#fail(`the link to ${this.address} was aborted`);
  }

  /** Returns a reply's frame in memory that stays valid after the link's `message` call. */
  #kept(frame: Uint8Array): Uint8Array {
    const isPiece = peekFrameType(frame) === FRAME_TYPES.blobPiece;
    const isPooled = isPiece && this.#waiting.get(decodeReply(frame).request)?.isPooled === true;
    return isPooled && holdMessage(frame) ? frame : keptFrame(this.#link, frame);
  }

  #receive(frame: Uint8Array): void {
    this.#silentSweeps = 0;
    this.#received = this.#link.received;
    if (this.#listening.size > 0) {
      for (const listener of this.#listening) listener.resolve();
      this.#listening.clear();
    }
    if (livenessOf(frame) !== undefined) return;
    const reply = withCurrentStatusNames(decodeReply(this.#kept(frame)));
    if (reply.kind === 'workers') {
      this.#onWorkers?.(reply.addresses);
      return;
    }
    const waiting = this.#waiting.get(reply.request);
    this.#waiting.delete(reply.request);
    waiting?.resolve(reply);
    if (this.#closeWhenIdle && this.#waiting.size === 0) this.close();
  }

  /** Checks for silence while requests are unanswered. Pings the server, or closes the link if the silence lasts. */
  #sweep(): void {
    this.#cancelSweep = null;
    if (this.#waiting.size === 0) return;
    const { received } = this.#link;
    this.#silentSweeps = received === this.#received ? this.#silentSweeps + 1 : 0;
    this.#received = received;
    if (this.#silentSweeps >= this.#givesUpSweeps) {
      this.#link.close(CLOSE_POLICY, 'silent');
      this.#fail(`${this.address} has stopped responding`);
      return;
    }
    // Ping only if no request is queued. A queued request will already make the server reply.
    if (this.#link.outboxBytes === 0) this.#link.send(PING);
    this.#sweepLater();
  }

  #sweepLater(): void {
    this.#cancelSweep ??= systemClock.setTimer(SWEEP_MILLIS, () => {
      // Postpone the sweep, so that the event loop first reads any data that has arrived. Otherwise the server could
      // wrongly seem silent.
      this.#cancelSweep = systemClock.soon(() => this.#sweep());
    });
  }

  #fail(why: string): void {
    if (this.#closed !== null) return;
    this.#cancelSweep?.();
    this.#closed = new ScriptoriumError('CONNECTION_LOST', `${why}; requests that were sent may still take effect`);
    for (const { reject } of this.#waiting.values()) reject(this.#closed);
    this.#waiting.clear();
    for (const { reject } of this.#listening) reject(this.#closed);
    this.#listening.clear();
    this.#onClosed();
  }
}
