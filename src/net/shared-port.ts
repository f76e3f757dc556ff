/**
 * Lets the scribe and the worker of a node share one port (decision 0112). The first bytes of a connection say which of
 * the two the dialler wants (first-bytes.ts), and the socket is passed to that server. Nothing is authenticated here:
 * the chosen server performs the handshake, with its own certificate and its own limits.
 */
import { createServer, type Socket } from 'node:net';
import { ScriptoriumError } from '../base/errors.ts';
import { addressOf } from './address.ts';
import { enterSocket, socketLimiter } from './connection-limiter.ts';
import { asksForWorker, peek } from './first-bytes.ts';
import { listen } from './listen.ts';

/** The maximum number of connections that have not yet sent enough bytes to show which server they want. */
const MAX_UNDECIDED = 128;

export interface SharedPort {
  readonly port: number;
  readonly scribe: PortShare;
  readonly worker: PortShare;
  /** Stops listening. Resolves when all connections have ended, so stop the servers first. */
  close(): Promise<void>;
}

/** The scribe's or the worker's side of a shared port. While no server is attached, new connections are closed. */
export class PortShare {
  readonly role: 'scribe' | 'worker';
  readonly #address: string;
  #accept: ((socket: Socket) => void) | null = null;

  constructor(role: PortShare['role'], address: string) {
    this.role = role;
    this.#address = address;
  }

  /**
   * Passes future connections to `accept`, as paused sockets with all their bytes unread. The returned function
   * detaches `accept`, and resolves when all those sockets have closed. Throws PORT_IN_USE if another server is
   * attached.
   */
  attach(accept: (socket: Socket) => void): () => Promise<void> {
    if (this.#accept !== null)
      throw new ScriptoriumError('PORT_IN_USE', `cannot listen on ${this.#address}: another ${this.role} uses it`);
    const open = new Set<Socket>();
    const attached = (socket: Socket): void => {
      open.add(socket.once('close', () => open.delete(socket)));
      accept(socket);
    };
    this.#accept = attached;
    return async () => {
      if (this.#accept === attached) this.#accept = null;
      await Promise.all([...open].map((socket) => new Promise((resolve) => socket.once('close', resolve))));
    };
  }

  pass(socket: Socket): void {
    if (this.#accept === null) socket.destroy();
    else this.#accept(socket);
  }
}

/** Opens a shared port. Port 0 picks a free port. Rejects with PORT_IN_USE, ADDRESS_UNAVAILABLE or BAD_OPTION. */
export async function openSharedPort(at: { readonly host: string; readonly port: number }): Promise<SharedPort> {
  const undecided = socketLimiter({ capacity: MAX_UNDECIDED });
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    enterSocket(undecided, socket);
    peek(socket, asksForWorker, (isForWorker) => {
      undecided.leave(socket);
      (isForWorker ? worker : scribe).pass(socket);
    });
  });
  const port = await listen(server, at.host, at.port);
  const scribe = new PortShare('scribe', addressOf(at.host, port));
  const worker = new PortShare('worker', addressOf(at.host, port));
  const close = (): Promise<void> =>
    new Promise((resolve) => {
      undecided.close();
      server.close(() => resolve());
    });
  return { port, scribe, worker, close };
}
