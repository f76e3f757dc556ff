/** Ends of links for tests of transports. Each end collects what arrives, and a test can wait for that. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { type SecureContext, connect as secureConnect } from 'node:tls';
import {
  type DialOptions,
  keptFrame,
  type Link,
  type LinkHandlers,
  type Listener,
  type ListenOptions,
  type Transport,
} from '../../../src/net/links/transport/transport.ts';

export type Limits = Pick<ListenOptions, 'maxFrameBytes' | 'maxOutboxBytes' | 'maxConnections'>;

export const LIMITS: Limits = { maxFrameBytes: 1024 * 1024, maxOutboxBytes: 4 * 1024 * 1024 };

/** One end of a link. */
export class End implements LinkHandlers {
  readonly frames: Buffer[] = [];
  readonly closes: { code: number; reason: string }[] = [];
  link: Link | undefined;
  /** Called for every frame. The frame is valid only during the call. */
  onFrame: (frame: Uint8Array) => void = () => undefined;
  /** Called when data shows that the peer is alive, though no whole frame has come. */
  partial = (): void => undefined;
  #wake: () => void = () => undefined;

  message(frame: Uint8Array): void {
    this.onFrame(frame);
    // Keeps the frame as production code does, so that tests notice when a transport overwrites its memory.
    this.frames.push(keptFrame(this.link!, frame) as Buffer);
    this.#wake();
  }

  closed(code: number, reason: string): void {
    this.closes.push({ code, reason });
    this.#wake();
  }

  /** Resolves once `condition` holds. The condition is checked after every event of this end. */
  async until(condition: (end: this) => boolean): Promise<void> {
    while (!condition(this)) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  frameCount = (count: number): Promise<void> => this.until((end) => end.frames.length >= count);
  untilClosed = (): Promise<void> => this.until((end) => end.closes.length > 0);
}

/** A listener that collects the ends that it accepts. `next` waits for the end at a given position. */
export class Server {
  readonly accepted: End[] = [];
  readonly listener: Listener;
  #wake: () => void = () => undefined;

  private constructor(listener: Listener) {
    this.listener = listener;
  }

  static async start(transport: Transport, limits = LIMITS, port = 0): Promise<Server> {
    let accepted: (end: End) => void = () => undefined;
    const listener = await transport.listen({
      host: '127.0.0.1',
      port,
      ...limits,
      accept(link) {
        const end = new End();
        end.link = link;
        accepted(end);
        return end;
      },
    });
    const server = new Server(listener);
    accepted = (end) => {
      server.accepted.push(end);
      server.#wake();
    };
    return server;
  }

  get address(): string {
    return `127.0.0.1:${this.listener.port}`;
  }

  async next(position = 0): Promise<End> {
    while (this.accepted.length <= position) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    return this.accepted[position]!;
  }
}

/** Dials and resolves with the dialling end. Rejects with the reason if dialling fails. */
export function dial(transport: Transport, address: string, options: Partial<DialOptions> = {}): Promise<End> {
  return new Promise((resolve, reject) => {
    transport.dial({
      address,
      ...LIMITS,
      opened(link) {
        const end = new End();
        end.link = link;
        queueMicrotask(() => resolve(end));
        return end;
      },
      failed: (reason) => reject(new Error(reason)),
      ...options,
    });
  });
}

/** Sends `bytes` on a raw connection, and returns everything that arrives until the other side closes. */
export async function rawExchange(port: number, bytes: string | Uint8Array, context?: SecureContext): Promise<string> {
  const socket = await rawConnect(port, context);
  const received: Buffer[] = [];
  socket.on('data', (data) => received.push(data));
  socket.on('error', () => undefined);
  socket.write(bytes);
  // `once` would reject at a reset, which is how a connection ends if the other side has not read all of it.
  await new Promise((resolve) => socket.once('close', resolve));
  return Buffer.concat(received).toString('latin1');
}

/** With a `context`, the connection has TLS, which the addon serves if the port lets it. */
export async function rawConnect(port: number, context?: SecureContext): Promise<Socket> {
  const at = { host: '127.0.0.1', port };
  const socket =
    context === undefined
      ? connect(at)
      : secureConnect({
          ...at,
          secureContext: context,
          ALPNProtocols: ['scriptorium-native'],
          checkServerIdentity: () => undefined,
        });
  await once(socket, context === undefined ? 'connect' : 'secureConnect');
  return socket;
}

/** The request that turns a raw connection into a WebSocket, which the addon reads if the port lets it. */
export const UPGRADE =
  'GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nscriptorium-native: 1\r\n' +
  'Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n';

/** A raw connection that has been upgraded. */
export async function rawUpgraded(port: number, context?: SecureContext): Promise<Socket> {
  const socket = await rawConnect(port, context);
  socket.on('error', () => undefined);
  socket.write(`${UPGRADE}\r\n`);
  const [answer] = (await once(socket, 'data')) as [Buffer];
  if (!answer.toString('latin1').startsWith('HTTP/1.1 101')) throw new Error(`not upgraded: ${answer}`);
  return socket;
}
