/** The interface of all transports: binary frames over a link that may break at any moment and lose frames (R15). */

import type { NativeLink, NativeLinks } from '../../../base/addon/addon.ts';
import type { ScriptoriumError } from '../../../base/errors.ts';
import type { TcpCounts } from '../../socket-handle.ts';
import type { CertifiedName } from '../../tls/certified-name.ts';

export interface Link {
  /**
   * Queues one frame. The caller must not change the bytes until the peer has them. Returns false if the link is
   * closing. If the queue would exceed `maxOutboxBytes`, `send` closes the link and returns false, so that no
   * frame is ever skipped.
   */
  send(frame: Uint8Array): boolean;
  /** Sends all later events of this link to other handlers. Used when the handshake has ended. */
  setHandlers(handlers: LinkHandlers): void;
  /** Number of bytes that are queued and not yet passed to the operating system. */
  readonly outboxBytes: number;
  /** A counter that changes whenever data arrives, even part of a frame. */
  readonly received: number;
  /** The peer's address as the operating system reports it, for logs only. */
  readonly remote: string;
  /** Whom the peer's certificate names; null without TLS. */
  readonly certified: CertifiedName | null;
  /** True if the transport never reuses a received frame that covers all of its memory: `keptFrame` need not copy it. */
  readonly givesFramesAway?: boolean;
  /** Set if the addon reads and writes this link. */
  readonly native?: NativeLink | null;
  /** True if the peer has said that its addon does so too. With TLS, one side may be native alone. */
  readonly isPeerNative?: boolean;
  /** How long the frame that is being reported was held back for a quorum, in milliseconds. Only native links do that. */
  readonly heldMillis?: number;
  /** What the kernel counted on this connection; null if it does not tell. uWebSockets.js offers no way to ask it. */
  counts?(): TcpCounts | null;
  /**
   * Closes the link after its queue is sent. `reason` has at most 120 bytes. Messages that still arrive are dropped. The
   * `closed` handler is called later, never from within `close` or `send`.
   */
  close(code: number, reason: string): void;
  /** Ends the connection immediately and drops all data in flight. The `closed` handler is called later. */
  abort(): void;
}

/**
 * Returns a received frame in memory that stays valid after the `message` call. A frame that shares its memory with others
 * is always copied: it would keep all of that memory alive.
 */
export const keptFrame = (link: Link, frame: Uint8Array): Uint8Array =>
  link.givesFramesAway === true && frame.length === frame.buffer.byteLength ? frame : Buffer.from(frame);

export interface LinkHandlers {
  /** Called for each complete binary frame. The bytes are valid only during the call. Must not throw. */
  message(frame: Uint8Array): void;
  /** Called when data shows that the peer is alive, for example while a large frame is still arriving. */
  partial?(): void;
  /** Called when the peer has broken the rules of WebSocket. The link is closed next. */
  violated?(reason: string): void;
  /** Called exactly once, as the last event of a link. */
  closed(code: number, reason: string): void;
}

export interface ListenOptions {
  readonly host: string;
  /** The port to listen on; 0 picks a free port. */
  readonly port: number;
  /** Maximum size of a received frame. A larger frame closes the link with code 1009 before it is buffered. */
  readonly maxFrameBytes: number;
  readonly maxOutboxBytes: number;
  /** Maximum number of connections; default no limit. At the limit, those without a finished handshake are closed. */
  readonly maxConnections?: number;
  accept(link: Link): LinkHandlers;
  /** Called once after a link that `accept` was given has closed. */
  closed?(link: Link): void;
  /** Called when a TLS handshake has failed, before there was a link. */
  refused?(remote: string, error: ScriptoriumError): void;
}

export interface Listener {
  readonly host: string;
  readonly port: number;
  close(): Promise<void>;
}

export interface DialOptions {
  /** The address to dial, as `host:port` or `host:port/worker`. */
  readonly address: string;
  readonly maxFrameBytes: number;
  readonly maxOutboxBytes: number;
  /** Called once when the link is open, before any message arrives. Returns the handlers for the events of the link. */
  opened(link: Link): LinkHandlers;
  /** `isRefused`: somebody is there, and one side does not accept the other's certificate, or the lack of one. */
  failed(reason: string, isRefused?: boolean): void;
}

export interface Transport {
  /** `tls` is `ws` with certificates. */
  readonly name: 'uws' | 'ws' | 'tls' | 'memory';
  /** The links between workers and scribes are among these, as far as the other side agrees. */
  readonly nativeLinks?: NativeLinks;
  /** True if any caller may ask for a native link, which takes two descriptors. */
  readonly acceptsNative?: boolean;
  /** True if another server listens on the same port, and needs half of its descriptors. */
  readonly sharesPort?: boolean;
  /** Why a server has no native links. */
  readonly nativeUnavailableReason?: string;
  /** Starts to listen. Rejects with PORT_IN_USE, ADDRESS_UNAVAILABLE or BAD_OPTION. */
  listen(options: ListenOptions): Promise<Listener>;
  /** Starts to connect. The returned function cancels the attempt or closes the link. */
  dial(options: DialOptions): () => void;
}
