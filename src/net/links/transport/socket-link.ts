/** A link on one of Node's sockets, after the upgrade to WebSocket. */
import type { Socket } from 'node:net';
import { RUNTIME } from '../../../base/runtime.ts';
import { countsOf, type TcpCounts } from '../../../base/tcp-counts.ts';
import type { CertifiedName } from '../../tls/certified-name.ts';
import { CLOSE_ABNORMAL, CLOSE_NO_CODE, CLOSE_TRY_LATER, closeReason } from './close-codes.ts';
import { watchDrain } from './drain.ts';
import { MARK_BYTES, Receipts } from './receipts.ts';
import type { Link, LinkHandlers, ListenOptions } from './transport.ts';
import { BINARY, CLOSE, CONTINUATION, FINAL, FrameReader, frameHeader, PONG, wholeFrame } from './ws-frames.ts';

/** Milliseconds without traffic before the kernel sends keep-alive probes (then every second, ten times). */
const KEEP_ALIVE_MILLIS = 5000;
/** Up to this size, to copy a frame behind its header is cheaper than to write two buffers. */
const MAX_COPIED_BYTES = 2048;
const NOTHING = new Uint8Array(0);
/** Goes between two fragments. Its one byte tells it from a receipt, and from the answer to one. */
const MARK = wholeFrame(PONG, new Uint8Array(1), true);

interface SocketLinkOptions
  extends Pick<Link, 'remote' | 'certified'>,
    Pick<ListenOptions, 'maxFrameBytes' | 'maxOutboxBytes'> {
  readonly isDialled: boolean;
}

const READ_BYTES = 256 * 1024;

/** Serves all sockets of this thread, because each read is handled before the next begins. */
let shared: Buffer | undefined;

interface Internals {
  readonly _handle?: { useUserBuffer?(buffer: Buffer): void } | null;
}

/**
 * Reads sockets into one buffer. A `data` event would allocate for each read, and with TLS for each 16 KiB. Calls
 * `read` with all that `socket` has received and receives from now on. The first `length` bytes are valid, and only
 * during the call.
 *
 * This is Node's option `onread`, which it offers neither for accepted sockets nor once a socket is open. So the fields
 * behind that option are set here. If a version of Node lacks them, `data` events do the same work more slowly.
 */
function readReusing(socket: Socket, read: (bytes: Buffer, length: number) => void): void {
  socket.on('data', (bytes: Buffer) => read(bytes, bytes.length));
  while (socket.read() !== null); // emits what is buffered, which later reads would overtake
  if (RUNTIME !== 'Node.js') return; // others have fields of the same names, which do something else
  const fields = Object.getOwnPropertySymbols(socket);
  const [buffer, callback] = ['kBuffer', 'kBufferCb'].map((name) => fields.find((it) => it.description === name));
  const { _handle: handle } = socket as Internals;
  if (buffer === undefined || callback === undefined || handle?.useUserBuffer === undefined) return;
  // With a byte to spare, no view covers all of this memory. That tells it from memory which a receiver may keep.
  shared ??= Buffer.allocUnsafeSlow(READ_BYTES + 1).subarray(0, READ_BYTES);
  Object.assign(socket, { [buffer]: shared, [callback]: (length: number, bytes: Buffer) => void read(bytes, length) });
  handle.useUserBuffer(shared);
}

export class SocketLink implements Link {
  readonly remote: string;
  readonly certified: CertifiedName | null;
  readonly givesFramesAway = true;
  received = 0;
  readonly #socket: Socket;
  readonly #isDialled: boolean;
  readonly #maxOutboxBytes: number;
  readonly #reader: FrameReader;
  readonly #receipts = new Receipts();
  #handlers: LinkHandlers | undefined;
  #closing = false;
  #closeCode: number | undefined;
  #peersReason = '';
  #drained = (): void => {};

  constructor(socket: Socket, { remote, certified, isDialled, maxFrameBytes, maxOutboxBytes }: SocketLinkOptions) {
    this.remote = remote;
    this.certified = certified;
    this.#socket = socket;
    this.#isDialled = isDialled;
    this.#maxOutboxBytes = maxOutboxBytes;
    this.#reader = new FrameReader(
      {
        message: (frame) => {
          if (!this.#closing) this.#handlers?.message(frame);
        },
        ping: (bytes) => {
          this.#pong(bytes);
          this.#heard();
        },
        pong: () => this.#heard(),
        closing: (code, reason) => {
          this.#peersReason = closeReason(reason);
          this.#end(code, reason);
        },
        violated: (code, reason) => this.#end(code, reason),
      },
      !isDialled,
      maxFrameBytes,
    );
  }

  get outboxBytes(): number {
    return this.#socket.writableLength;
  }

  counts(): TcpCounts | null {
    return countsOf(this.#socket);
  }

  setHandlers(handlers: LinkHandlers): void {
    this.#handlers = handlers;
  }

  /** Starts to report events. Must be called once, right after construction. `head`: what came with the upgrade. */
  start(handlers: LinkHandlers, head: Buffer): void {
    this.#handlers = handlers;
    const socket = this.#socket.setTimeout(0).setNoDelay().setKeepAlive(true, KEEP_ALIVE_MILLIS);
    socket.on('error', () => socket.destroy());
    socket.on('end', () => {
      this.#beginClosing(CLOSE_ABNORMAL);
      socket.end();
    });
    socket.on('close', () => {
      this.#closing = true;
      this.#drained();
      this.#handlers?.closed(this.#closeCode ?? CLOSE_ABNORMAL, this.#peersReason);
    });
    this.#read(head, head.length);
    readReusing(socket, (bytes, length) => this.#read(bytes, length));
  }

  send(frame: Uint8Array): boolean {
    const socket = this.#socket;
    if (this.#closing || socket.destroyed) return false;
    if (socket.writableLength + frame.length > this.#maxOutboxBytes) {
      this.abort();
      return false;
    }
    this.#receipts.sent();
    if (frame.length <= MAX_COPIED_BYTES) socket.write(wholeFrame(BINARY, frame, this.#isDialled));
    else this.#sendInPlace(frame);
    return true;
  }

  close(code: number, reason: string): void {
    if (!this.#beginClosing(code)) return;
    const payload = Buffer.from(`..${closeReason(reason)}`, 'latin1');
    payload.writeUInt16BE(code);
    this.#socket.write(wholeFrame(CLOSE, code === CLOSE_NO_CODE ? NOTHING : payload, this.#isDialled));
  }

  abort(): void {
    this.#closing = true;
    this.#closeCode ??= CLOSE_TRY_LATER;
    queueMicrotask(() => this.#socket.destroy());
  }

  /**
   * One system call. uWebSockets.js, which may be what listens without TLS, does not report a part of a frame. So it is
   * sent fragments with pongs between them, which it does report, and does not answer.
   */
  #sendInPlace(frame: Uint8Array): void {
    const socket = this.#socket;
    const step = this.#isDialled && this.certified === null ? MARK_BYTES : frame.length;
    socket.cork();
    for (let at = 0; at < frame.length; at += step) {
      const part = frame.length <= step ? frame : frame.subarray(at, at + step);
      const first = (at === 0 ? BINARY : CONTINUATION) | (at + step >= frame.length ? FINAL : 0);
      if (at > 0) socket.write(MARK);
      socket.write(frameHeader(first, part.length, this.#isDialled));
      socket.write(part);
    }
    socket.uncork();
  }

  #read(bytes: Buffer, length: number): void {
    this.received += length;
    this.#reader.read(bytes, length);
    if (this.#reader.isInMessage) this.#heard();
    if (this.#receipts.isDueAfter(length)) this.#pong(NOTHING);
  }

  /** Receiving a large frame can take longer than an election timeout, so each part of it is a sign of life. */
  #heard(): void {
    if (!this.#closing) this.#handlers?.partial?.();
  }

  /** Queued data is a sign of life too. So a peer that pings and never reads cannot make the queue grow. */
  #pong(bytes: Uint8Array): void {
    if (!this.#closing && this.outboxBytes === 0) this.#socket.write(wholeFrame(PONG, bytes, this.#isDialled));
  }

  /** Returns false if the link was closing before. */
  #beginClosing(code: number): boolean {
    if (this.#closing) return false;
    this.#closing = true;
    this.#closeCode = code;
    this.#drained = watchDrain(this, () => this.#socket.destroy());
    return true;
  }

  #end(code: number, reason: string): void {
    this.close(code, reason);
    this.#socket.end();
  }
}
