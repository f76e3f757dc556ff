/**
 * Implements `Link` on one of Node's sockets, after the upgrade to WebSocket. A `Framing` encodes and decodes the
 * frames. This class adds the close handshake and answers pings.
 *
 * The class also sends unsolicited pongs, called receipts (receipts.ts), to show that this side is alive. Ordinary
 * pongs can come too late, because a busy peer's pings are queued behind its data.
 */
import type { Socket } from 'node:net';
import type { NativeLink } from '../../../base/addon/addon.ts';
import { countsOf, type TcpCounts } from '../../socket-handle.ts';
import type { CertifiedName } from '../../tls/certified-name.ts';
import { CLOSE_ABNORMAL, CLOSE_NO_CODE, CLOSE_TRY_LATER, closeReason } from './close-codes.ts';
import { watchDrain } from './drain.ts';
import { BINARY, CLOSE, type Framing, PONG } from './framing.ts';
import { Receipts } from './receipts.ts';
import type { Link, LinkHandlers } from './transport.ts';

/** Idle time before the kernel starts to send TCP keep-alive probes. It then sends up to ten, one per second. */
const KEEP_ALIVE_MILLIS = 5000;
const NOTHING = new Uint8Array(0);

export class SocketLink implements Link {
  readonly remote: string;
  readonly certified: CertifiedName | null;
  readonly native: NativeLink | null;
  readonly isPeerNative: boolean;
  readonly givesFramesAway = true;
  readonly #socket: Socket;
  readonly #framing: Framing;
  readonly #receipts = new Receipts();
  /** The value of `received` when bytes were last counted for `#receipts`. */
  #counted = 0;
  #handlers: LinkHandlers | undefined;
  #closing = false;
  #closeCode: number | undefined;
  #peersReason = '';
  #stopWatchingDrain = (): void => {};

  constructor(socket: Socket, framing: Framing, peer: Required<Pick<Link, 'remote' | 'certified' | 'isPeerNative'>>) {
    this.remote = peer.remote;
    this.certified = peer.certified;
    this.isPeerNative = peer.isPeerNative;
    this.native = framing.native;
    this.#socket = socket;
    this.#framing = framing;
  }

  /** Sends one frame on several links of one transport. All native links among them share one call of the addon. */
  static sendToAll(links: readonly Link[], frame: Uint8Array): void {
    const ids: number[] = [];
    let native: NativeLink | null = null;
    for (const link of links) {
      if (!(link instanceof SocketLink) || link.native === null || !link.#isOpen) link.send(frame);
      else {
        native = link.native;
        ids.push(native.id);
        link.#receipts.sent();
      }
    }
    // The result needs no check: the addon itself aborts a link whose send queue would overflow.
    native?.links.send(BINARY, frame, ...ids);
  }

  /** Sends several frames on one link. On a native link they share a system call, and so reach the peer together. */
  static sendTogether(link: Link, frames: readonly Uint8Array[]): void {
    if (link instanceof SocketLink && link.native !== null && link.#isOpen) {
      link.#receipts.sent();
      link.native.links.sendTogether(link.native.id, ...frames);
    } else for (const frame of frames) link.send(frame);
  }

  get received(): number {
    return this.#framing.received;
  }

  get outboxBytes(): number {
    return this.#framing.outboxBytes;
  }

  get heldMillis(): number {
    return this.#framing.heldMillis;
  }

  counts(): TcpCounts | null {
    return countsOf(this.#socket);
  }

  setHandlers(handlers: LinkHandlers): void {
    this.#handlers = handlers;
  }

  /** Starts to report events. Must be called once, right after construction. */
  start(handlers: LinkHandlers): void {
    this.#handlers = handlers;
    const socket = this.#socket.setTimeout(0).setNoDelay().setKeepAlive(true, KEEP_ALIVE_MILLIS);
    socket.on('error', () => socket.destroy());
    socket.on('close', () => {
      this.#closing = true;
      this.#stopWatchingDrain();
      this.#handlers?.closed(this.#closeCode ?? CLOSE_ABNORMAL, this.#peersReason);
    });
    this.#framing.start({
      message: (frame) => {
        if (!this.#closing) this.#handlers?.message(frame);
      },
      ping: (bytes) => {
        this.#pong(bytes);
        this.#reportAlive();
      },
      pong: () => this.#reportAlive(),
      closing: (code, reason) => {
        this.#peersReason = closeReason(reason);
        this.#end(code, reason);
      },
      violated: (code, reason) => {
        if (!this.#closing) this.#handlers?.violated?.(reason);
        this.#end(code, reason);
      },
      read: (isInMessage) => this.#read(isInMessage),
      ended: () => {
        this.#beginClosing(CLOSE_ABNORMAL);
        this.#framing.end();
      },
    });
  }

  send(frame: Uint8Array): boolean {
    if (!this.#isOpen) return false;
    this.#receipts.sent();
    if (this.#framing.send(frame)) return true;
    this.abort();
    return false;
  }

  close(code: number, reason: string): void {
    if (!this.#beginClosing(code)) return;
    // The two dots are placeholders for the 16-bit close code.
    const payload = Buffer.from(`..${closeReason(reason)}`, 'latin1');
    payload.writeUInt16BE(code);
    this.#framing.sendControl(CLOSE, code === CLOSE_NO_CODE ? NOTHING : payload);
  }

  abort(): void {
    this.#closing = true;
    this.#closeCode ??= CLOSE_TRY_LATER;
    queueMicrotask(() => this.#socket.destroy());
  }

  get #isOpen(): boolean {
    return !this.#closing && !this.#socket.destroyed;
  }

  #read(isInMessage: boolean): void {
    const before = this.#counted;
    this.#counted = this.received;
    if (isInMessage) this.#reportAlive();
    if (this.#receipts.isDueAfter(this.#counted - before)) this.#pong(NOTHING);
  }

  /**
   * Reports that the peer is alive. This is also called for each part of a frame, because a large frame can take longer
   * than an election timeout to arrive.
   */
  #reportAlive(): void {
    if (!this.#closing) this.#handlers?.partial?.();
  }

  /**
   * Sends a pong, unless other data is already queued. That data shows just as well that this side is alive. Skipping
   * the pong also keeps the queue from growing if a peer pings but never reads.
   */
  #pong(bytes: Uint8Array): void {
    if (!this.#closing && this.outboxBytes === 0) this.#framing.sendControl(PONG, bytes);
  }

  /**
   * Marks the link as closing. From now on, the socket is destroyed if a second passes in which no data is sent or
   * received. Returns false if the link was already closing.
   */
  #beginClosing(code: number): boolean {
    if (this.#closing) return false;
    this.#closing = true;
    this.#closeCode = code;
    this.#stopWatchingDrain = watchDrain(this, () => this.#socket.destroy());
    return true;
  }

  #end(code: number, reason: string): void {
    this.close(code, reason);
    this.#framing.end();
  }
}
