/**
 * A link to another server after the handshake. It decodes incoming messages, and closes the link if a message is
 * malformed or not allowed for the sender's role (N08). It also pings the peer when the link is idle, and closes the
 * link if the peer does not answer.
 *
 * The server that opened the link is the dialler, and the other is the acceptor. Each has a `PeerLink` for its end.
 */

import type { Clock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { Peer } from '../../core/effects.ts';
import type { Append, Message, PeerKey } from '../../core/messages.ts';
import { livenessOf, PING, PONG } from '../../wire/frame.ts';
import { decodeMessage, framesBatches } from '../../wire/message.ts';
import type { Dialer } from './dialer.ts';
import { kindsBetween, LOG_READER, type PeerRole } from './permission.ts';
import { TcpStatistics } from './tcp-statistics.ts';
import { CLOSE_POLICY, CLOSE_PROTOCOL_ERROR } from './transport/close-codes.ts';
import { keptFrame, type Link, type LinkHandlers } from './transport/transport.ts';

/**
 * The interval between sweeps. A sweep (`PeerLink.sweep`) checks whether the peer is alive. Timeouts count sweeps and
 * do not read a clock, so that a pause of this process is not mistaken for silence of the peer.
 */
export const SWEEP_MILLIS = 500;
const PING_AFTER_SWEEPS = 2;
/**
 * The acceptor must ping too, because a dialler that keeps receiving messages sends no pings, and could seem dead. The
 * acceptor waits longer than the dialler, so that on an idle link only the dialler pings.
 */
const ACCEPTOR_PINGS_AFTER_SWEEPS = 4;
const FRESH_SWEEPS = 2;
/** The TCP statistics begin a new interval once a minute. They report the current interval and the previous one. */
const TCP_STATISTICS_SWEEPS = 120;
const DIALLER_GIVES_UP_SWEEPS = 8;
const ACCEPTOR_GIVES_UP_SWEEPS = 16;
/**
 * While a large message is arriving, the leader's heartbeats are queued behind it. `PeerLink.partial` then simulates a
 * heartbeat at this interval.
 */
const REPEAT_MILLIS = 60;

export interface PeerLinkOptions {
  readonly key: PeerKey;
  readonly peer: Peer;
  readonly link: Link;
  readonly ownRole: PeerRole;
  /** The dialer that opened this link; null if the peer opened it. */
  readonly wanted: Dialer | null;
  /** The `host:port` at which the peer listens; null if it does not listen. */
  readonly listensAt: string | null;
  /** The version of the protocol that both sides have agreed on. */
  readonly protocol: number;
  readonly copyFrames: boolean;
  readonly clock: Clock;
  /** Called for each valid message, except pings and pongs. */
  message(from: PeerLink, message: Message): void;
  /** Called repeatedly while a large message is arriving. */
  moving(from: PeerLink): void;
  /** Called when the peer has broken the protocol. The link is closed next. */
  violated(from: PeerLink, error: ScriptoriumError): void;
  /** Called once, when the link has ended or starts to close. */
  ended(from: PeerLink, code: number, reason: string): void;
}

export class PeerLink implements LinkHandlers {
  readonly key: PeerKey;
  readonly peer: Peer;
  readonly link: Link;
  /** True if the peer is not a server but a log reader (see `LOG_READER` in permission.ts). */
  readonly isReader: boolean;
  readonly wanted: Dialer | null;
  readonly listensAt: string | null;
  readonly protocol: number;
  readonly line: TcpStatistics;
  readonly #options: PeerLinkOptions;
  readonly #allowed: ReadonlySet<Message['kind']>;
  /** Number of sweeps since the peer's last complete message arrived. */
  #quietSweeps = 0;
  /** Number of sweeps since any data arrived from the peer. */
  #silentSweeps = 0;
  #received = 0;
  /**
   * The last append from this peer, which `partial` repeats as a heartbeat. Do not use its batches: they may point into
   * a receive buffer that has been reused.
   */
  #lastAppend: Append | null = null;
  /** The time from which `REPEAT_MILLIS` is counted while a large message is arriving. 0 between messages. */
  #partsSince = 0;
  #sweeps = 0;
  #ended = false;

  constructor(options: PeerLinkOptions) {
    this.key = options.key;
    this.peer = options.peer;
    this.link = options.link;
    this.wanted = options.wanted;
    this.listensAt = options.listensAt;
    this.protocol = options.protocol;
    this.line = new TcpStatistics(() => options.link.counts?.() ?? null);
    this.#options = options;
    const { peer, ownRole } = options;
    this.isReader = peer.role === 'worker' && peer.identity.workerId === LOG_READER;
    this.#allowed = kindsBetween(this.isReader ? 'reader' : peer.role, ownRole);
  }

  message(frame: Uint8Array): void {
    if (this.#ended) return;
    this.#quietSweeps = 0;
    this.#silentSweeps = 0;
    this.#received = this.link.received;
    this.#partsSince = 0;
    const liveness = livenessOf(frame);
    if (liveness !== undefined) {
      if (liveness === 'ping') this.link.send(PONG);
      return;
    }
    let message: Message;
    try {
      message = this.#decode(frame);
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      this.#options.violated(this, error);
      this.close(CLOSE_PROTOCOL_ERROR, error.message);
      return;
    }
    if (message.kind === 'append') this.#lastAppend = message;
    this.#options.message(this, message);
  }

  /**
   * Called when part of a large message has arrived. The leader's heartbeats are queued behind that message, so the
   * follower could time out and take the leader for dead. To prevent that, this method delivers the leader's last
   * append again, without its batches.
   */
  partial(): void {
    if (this.#ended) return;
    const now = this.#options.clock.now();
    if (this.#partsSince === 0) this.#partsSince = now;
    if (now - this.#partsSince < REPEAT_MILLIS) return;
    this.#partsSince = now;
    this.#options.moving(this);
    if (this.#lastAppend !== null) this.#options.message(this, { ...this.#lastAppend, batches: [], echo: true });
  }

  violated(reason: string): void {
    if (!this.#ended) this.#options.violated(this, new ScriptoriumError('BAD_FRAME', reason));
  }

  closed(code: number, reason: string): void {
    this.#end(code, reason);
  }

  /** True if data has arrived from the peer within about the last second. */
  get isAlive(): boolean {
    return this.#silentSweeps <= PING_AFTER_SWEEPS;
  }

  /**
   * True for about the link's first second. If two servers get a link in each direction within that time, they have
   * probably dialled each other at once. links.ts must then keep the same link on both servers.
   */
  get isFresh(): boolean {
    return this.#sweeps < FRESH_SWEEPS;
  }

  /** Closes the link and reports its end immediately, without waiting for the peer's close frame. */
  close(code: number, reason: string): void {
    this.link.close(code, reason);
    this.#end(code, reason);
  }

  /** Called every `SWEEP_MILLIS`. Pings a quiet peer, and closes the link if nothing has arrived for too long. */
  sweep(): void {
    this.#sweeps += 1;
    if (this.#sweeps % TCP_STATISTICS_SWEEPS === 0) this.line.nextInterval();
    const { received } = this.link;
    this.#silentSweeps = received === this.#received ? this.#silentSweeps + 1 : 0;
    this.#received = received;
    const dialled = this.wanted !== null;
    // On a link that may use the fast path, any incoming bytes reset `#quietSweeps`. The fast path handles appends
    // inside the addon, so `this.message` never sees them. A scribe would otherwise ping a leader that is busy sending,
    // and the pong would interrupt the fast path.
    const mayUseFastPath = !dialled && this.link.native != null;
    this.#quietSweeps = mayUseFastPath && this.#silentSweeps === 0 ? 0 : this.#quietSweeps + 1;
    if (this.#quietSweeps >= (dialled ? PING_AFTER_SWEEPS : ACCEPTOR_PINGS_AFTER_SWEEPS)) this.link.send(PING);
    const limit = dialled ? DIALLER_GIVES_UP_SWEEPS : ACCEPTOR_GIVES_UP_SWEEPS;
    if (this.#silentSweeps >= limit) this.close(CLOSE_POLICY, 'silent');
  }

  #decode(frame: Uint8Array): Message {
    const message = decodeMessage(
      this.#options.copyFrames && framesBatches(frame) ? keptFrame(this.link, frame) : frame,
    );
    if (this.#allowed.has(message.kind)) return message;
    throw new ScriptoriumError('BAD_FRAME', `a ${this.peer.role} may not send ${message.kind} on this link`);
  }

  #end(code: number, reason: string): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#options.ended(this, code, reason);
  }
}
