/**
 * The interface of all transports. A transport listens and dials, and yields links. A link delivers binary frames in
 * order, but may break at any moment, and then loses the frames in flight (R15).
 *
 * select.ts chooses between two transports:
 * - ws.ts is the default. It opens a connection on Node's sockets (open-stream.ts, upgrade.ts), and wraps it in a
 *   `SocketLink`. Either the library `ws` (ws-frames.ts) or the C++ addon (native-framing.ts) encodes the frames.
 *   A link that uses the addon is called "native".
 * - uws.ts listens with the library uWebSockets.js.
 */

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
  /** Directs all later events of this link to `handlers`. Used when the handshake has finished. */
  setHandlers(handlers: LinkHandlers): void;
  /** Number of bytes that are queued and not yet passed to the operating system. */
  readonly outboxBytes: number;
  /** A counter that changes whenever data arrives, even part of a frame. */
  readonly received: number;
  /** The peer's address as the operating system reports it, for logs only. */
  readonly remote: string;
  /** The role and id in the peer's certificate; null without TLS. */
  readonly certified: CertifiedName | null;
  /** Set by the server if a scribe's certificate has opened a client's link: whether that scribe is no member now. */
  isOutsider?: () => boolean;
  /**
   * True if the receiver may keep received frames without copying them. This applies only to a frame that fills a whole
   * `ArrayBuffer` (see `keptFrame`). The link never reuses such a buffer.
   */
  readonly givesFramesAway?: boolean;
  /** Set if the addon reads and writes this link. */
  readonly native?: NativeLink | null;
  /** True if the peer has announced that its end of the link is native. This end need not be native too. */
  readonly isPeerNative?: boolean;
  /**
   * How long the addon held back the frame that is now being passed to the `message` handler. On a leader, the addon
   * holds back the scribes' replies until there are enough to commit an entry (see `awaitQuorum` in links.ts).
   */
  readonly heldMillis?: number;
  /** Returns the kernel's TCP counters for this connection, or null if unavailable. Absent with uWebSockets.js. */
  counts?(): TcpCounts | null;
  /**
   * Closes the link after its queue is sent. `reason` must have at most 120 bytes. Messages that arrive later are
   * dropped. The `closed` handler is called later, never from within `close` or `send`.
   */
  close(code: number, reason: string): void;
  /** Ends the connection immediately and drops all data in flight. The `closed` handler is called later. */
  abort(): void;
}

/**
 * Returns a received frame in memory that stays valid after the `message` call, copying the frame if necessary. A frame
 * that is part of a larger buffer is always copied, because keeping it would keep the whole buffer alive.
 */
export const keptFrame = (link: Link, frame: Uint8Array): Uint8Array =>
  link.givesFramesAway === true && frame.length === frame.buffer.byteLength ? frame : Buffer.from(frame);

export interface LinkHandlers {
  /** Called for each complete binary frame. The bytes are valid only during the call. Must not throw. */
  message(frame: Uint8Array): void;
  /** Called when incoming data shows that the peer is alive, even if that data is only part of a large frame. */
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
  /**
   * Maximum number of connections; unlimited by default. At the limit, a connection that has not finished its handshake
   * is closed to make room for a new one. This may be a getter, whose value changes while the port is open.
   */
  readonly maxConnections?: number;
  /** Called for each new link, before any message arrives. Returns the handlers for the events of the link. */
  accept(link: Link): LinkHandlers;
  /** Called once for each accepted link, after it has closed. */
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
  /** The shard that the link is for, so that a shared port can pass the connection to that shard's server. */
  readonly shard?: number | undefined;
  readonly maxFrameBytes: number;
  readonly maxOutboxBytes: number;
  /** True to ask for a link whose other end is native, even if this end is not. */
  readonly wantsNativePeer?: boolean;
  /** Called once when the link is open, before any message arrives. Returns the handlers for the events of the link. */
  opened(link: Link): LinkHandlers;
  /**
   * Called if no link could be opened. `isRefused` means that one side rejected the other's certificate, or had none.
   */
  failed(reason: string, isRefused?: boolean): void;
}

export interface Transport {
  /** The name that a status shows. `tls` means the transport `ws` with certificates. */
  readonly name: 'uws' | 'ws' | 'tls' | 'memory';
  /** The addon's object that serves this server's native links. Absent if the server has none. */
  readonly nativeLinks?: NativeLinks;
  /** True if a peer that connects may request a native link. Such a link uses two file descriptors. */
  readonly acceptsNative?: boolean;
  /** True if a node's scribe and worker share the port. Each may then use half of the file descriptors for links. */
  readonly sharesPort?: boolean;
  /** Why this server cannot have native links. Absent if native links are available, and in a client. */
  readonly nativeUnavailableReason?: string;
  /** Starts to listen. Rejects with PORT_IN_USE, ADDRESS_UNAVAILABLE or BAD_OPTION. */
  listen(options: ListenOptions): Promise<Listener>;
  /** Starts to connect. The returned function cancels the attempt or closes the link. */
  dial(options: DialOptions): () => void;
}
