/**
 * The interface of the layer that turns a connection's bytes into WebSocket messages and back. `SocketLink` uses it.
 * ws-frames.ts implements it with the library `ws`, and native-framing.ts with the C++ addon.
 */
import type { NativeLink } from '../../../base/addon/addon.ts';
import type { ListenOptions } from './transport.ts';

/** The opcodes that links send (RFC 6455 §5.2). */
export const CONTINUATION = 0;
export const BINARY = 2;
export const CLOSE = 8;
export const PONG = 10;

/**
 * The events of a connection. A buffer is valid only during the call that delivers it. The exception is a message that
 * covers the whole of its underlying `ArrayBuffer`: the handler may retain such a message.
 */
export interface FramingHandlers {
  message(bytes: Buffer): void;
  ping(bytes: Buffer): void;
  pong(): void;
  /** The peer has sent its close frame. Nothing is read after it. */
  closing(code: number, reason: string): void;
  /** The peer has broken the protocol. Nothing is read after that. */
  violated(code: number, reason: string): void;
  /** Called after incoming bytes were processed. `isInMessage` is true if they are part of an incomplete message. */
  read(isInMessage: boolean): void;
  /** The peer has closed its sending side of the connection. */
  ended(): void;
}

export interface Framing {
  /** The total number of bytes received so far. */
  readonly received: number;
  /** The number of bytes that are queued and not yet passed to the operating system. */
  readonly outboxBytes: number;
  /** The addon's handle of this link; null if the addon does not serve the link. */
  readonly native: NativeLink | null;
  /**
   * How long the addon held back the message that is now being passed to the `message` handler. On a leader, the addon
   * holds back the scribes' acknowledgements until a quorum of them has arrived (`awaitQuorum` in links.ts).
   */
  readonly heldMillis: number;
  start(handlers: FramingHandlers): void;
  /**
   * Queues a message. Returns false if the queue would exceed `maxOutboxBytes`; the caller must then abort the link.
   */
  send(message: Uint8Array): boolean;
  sendControl(opcode: number, payload: Uint8Array): void;
  /** Closes the sending side after the queued data. The socket closes when the peer has closed its side too. */
  end(): void;
}

export interface FramingOptions extends Pick<ListenOptions, 'maxFrameBytes' | 'maxOutboxBytes'> {
  readonly isDialled: boolean;
  /**
   * Whether to send a large message in fragments, with pongs between them. A receiver that uses uWebSockets.js hears
   * nothing of a message until all of it has arrived, so the sender would seem silent for that long. The pongs show
   * that the sender is alive. Default: false.
   */
  readonly sendsFragments?: boolean;
  /** The HTTP response to the WebSocket upgrade, which is sent before any frame. Empty on the dialling side. */
  readonly answer: string;
  /** Bytes that were already read after the HTTP headers of the upgrade. They are the start of the first frame. */
  readonly rest: Buffer;
}
