/**
 * Native links: connections whose WebSocket frames the C++ addon reads and writes (native/addon/addon_links.h).
 *
 * After the WebSocket upgrade, the addon duplicates the socket's file descriptor and does all further I/O. Node's
 * socket stays open but stops reading. It still counts against the port's connection limit, and destroying it closes
 * the link.
 *
 * The addon reports events, such as incoming messages, in groups: it writes them to a buffer that it shares with
 * JavaScript, and then calls one listener.
 */
import type { Socket } from 'node:net';
import { addon, type NativeLink, type NativeLinks } from '../../../base/addon/addon.ts';
import { u32At } from '../../../wire/byte-reader.ts';
import { descriptorOf, handleOf } from '../../socket-handle.ts';
import { NativeTlsSocket, tcpSocketOf } from '../../tls/native-socket.ts';
import { BINARY, type Framing, type FramingHandlers, type FramingOptions } from './framing.ts';

/** The size of the shared buffer for events. A message that does not fit is delivered in a buffer of its own. */
const EVENTS_BYTES = 512 * 1024;
/**
 * The header of an event in the shared buffer:
 * - u32 link id
 * - u32 payload length
 * - u16 kind
 * - u16 close code
 * - u32 microseconds for which the addon held the event back (see `Framing.heldMillis`)
 */
const EVENT_HEADER_BYTES = 16;
// The kinds of event.
const MESSAGE = 1;
const PING = 2;
const PONG = 3;
const CLOSE = 4;
const VIOLATION = 5;
const PARTIAL = 6;
const ENDED = 7;

/** The native links of one server. */
export class NativeFramings {
  readonly links: NativeLinks;
  readonly #events = Buffer.allocUnsafeSlow(EVENTS_BYTES);
  readonly #open = new Map<number, NativeFraming>();
  /** While no link is open, the addon has only a weak reference to this callback. This field keeps it alive. */
  readonly #listener = (bytes: number, own: Buffer | undefined): void => this.#report(bytes, own);

  constructor() {
    this.links = new (addon().NativeLinks)(this.#events, this.#listener);
  }

  /**
   * Hands a connection over to the addon. Returns null if that fails, for example for lack of file descriptors. A
   * connection without TLS can then still be served in JavaScript.
   */
  takeOver(stream: Socket | NativeTlsSocket, options: FramingOptions): Framing | null {
    const socket = tcpSocketOf(stream);
    const handle = handleOf(socket);
    const descriptor = descriptorOf(socket);
    if (descriptor === null || handle?.readStop === undefined) return null;
    const session = stream instanceof NativeTlsSocket ? stream.release() : null;
    if (session === null && stream !== socket) return null; // the TLS session is gone; never fall back to plain text
    const buffered: Buffer[] = [];
    for (let chunk = stream.read(); chunk !== null; chunk = stream.read()) buffered.push(chunk);
    const { isDialled, maxFrameBytes, maxOutboxBytes, answer } = options;
    const rest = Buffer.concat([options.rest, ...buffered]);
    const id = this.links.open(
      descriptor,
      isDialled,
      maxFrameBytes,
      maxOutboxBytes,
      Buffer.from(answer),
      rest,
      session,
    );
    if (id === 0) {
      if (buffered.length > 0) stream.unshift(Buffer.concat(buffered));
      return null;
    }
    // Only the addon may read from now on, so also keep Node from starting to read again.
    handle.readStop();
    handle.readStart = () => 0;
    const framing = new NativeFraming(socket, { links: this.links, id });
    this.#open.set(id, framing);
    socket.once('close', () => {
      this.#open.delete(id);
      this.links.close(id);
    });
    return framing;
  }

  /** Dispatches the events in the first `bytes` of the shared buffer. `own` is the payload of an oversized message. */
  #report(bytes: number, own: Buffer | undefined): void {
    const events = this.#events;
    for (let at = 0; at < bytes; ) {
      const start = at + EVENT_HEADER_BYTES;
      const end = start + u32At(events, at + 4);
      const payload = own ?? events.subarray(start, end);
      this.#open.get(u32At(events, at))?.report(u32At(events, at + 8), u32At(events, at + 12), payload);
      at = end;
    }
  }
}

class NativeFraming implements Framing {
  readonly native: NativeLink;
  heldMillis = 0;
  readonly #socket: Socket;
  #handlers: FramingHandlers | undefined;

  constructor(socket: Socket, native: NativeLink) {
    this.#socket = socket;
    this.native = native;
  }

  get received(): number {
    return this.native.links.received(this.native.id);
  }

  get outboxBytes(): number {
    return this.native.links.outboxBytes(this.native.id);
  }

  start(handlers: FramingHandlers): void {
    this.#handlers = handlers;
  }

  send(message: Uint8Array): boolean {
    return this.native.links.send(BINARY, message, this.native.id);
  }

  sendControl(opcode: number, payload: Uint8Array): void {
    this.native.links.send(opcode, payload, this.native.id);
  }

  end(): void {
    this.native.links.end(this.native.id);
  }

  report(kindAndCode: number, heldMicros: number, bytes: Buffer): void {
    const handlers = this.#handlers;
    if (handlers === undefined || this.#socket.destroyed) return;
    const kind = kindAndCode & 0xffff;
    if (kind === MESSAGE) {
      this.heldMillis = heldMicros / 1000;
      handlers.message(bytes);
      handlers.read(false);
    } else if (kind === PING) handlers.ping(bytes);
    else if (kind === PONG) handlers.pong();
    else if (kind === CLOSE) handlers.closing(kindAndCode >>> 16, bytes.toString());
    else if (kind === VIOLATION) handlers.violated(kindAndCode >>> 16, bytes.toString());
    else if (kind === PARTIAL) handlers.read(true);
    else if (kind === ENDED) handlers.ended();
    else this.#socket.destroy();
  }
}
