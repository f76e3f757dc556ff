/** Turns the bytes of a connection into WebSocket frames and back. Either the library `ws` does that, or the addon does. */
import type { NativeLink } from '../../../base/addon/addon.ts';
import type { ListenOptions } from './transport.ts';

/** The opcodes that links send (RFC 6455 §5.2). */
export const CONTINUATION = 0;
export const BINARY = 2;
export const CLOSE = 8;
export const PONG = 10;

/** All bytes are valid only during the call, except for a message that covers all of its memory. */
export interface FramingHandlers {
  message(bytes: Buffer): void;
  ping(bytes: Buffer): void;
  pong(): void;
  /** The peer has sent its close frame. Nothing is read after it. */
  closing(code: number, reason: string): void;
  /** The peer has broken the protocol. Nothing is read after that. */
  violated(code: number, reason: string): void;
  /** Bytes have arrived, and their whole frames have been reported. `isInMessage`: they belong to an incomplete message. */
  read(isInMessage: boolean): void;
  /** The peer sends nothing more. */
  ended(): void;
}

export interface Framing {
  /** Bytes that have arrived. */
  readonly received: number;
  readonly outboxBytes: number;
  readonly native: NativeLink | null;
  /** How long the message that is being reported was held back, in milliseconds. */
  readonly heldMillis: number;
  start(handlers: FramingHandlers): void;
  /** Returns false if the connection must be aborted, because too much would wait in it. */
  send(message: Uint8Array): boolean;
  sendControl(opcode: number, payload: Uint8Array): void;
  /** Ends this side after what is queued. The socket closes when both sides have ended. */
  end(): void;
}

export interface FramingOptions extends Pick<ListenOptions, 'maxFrameBytes' | 'maxOutboxBytes'> {
  readonly isDialled: boolean;
  /**
   * Whether a large message is sent in fragments, with a pong between them. uWebSockets.js does not report a part of a frame,
   * but it does report a pong, and so sees that the sender is alive. Default: false.
   */
  readonly sendsFragments?: boolean;
  /** What is sent before all frames: the answer to the upgrade, or nothing. */
  readonly answer: string;
  /** What has arrived behind the head of the upgrade. */
  readonly rest: Buffer;
}
