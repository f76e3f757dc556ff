/**
 * Lets the scribe and the worker of a node share one port, together with the scribes and workers of its
 * other shards. The first bytes of a connection say which server the dialler wants (first-bytes.ts),
 * and the socket is passed to that server. Nothing is authenticated here: the chosen server performs the handshake, with
 * its own certificate and its own limits. The handshake checks the shard again, so false first bytes achieve nothing.
 *
 * A dialler may want a shard that has no server here. The port cannot tell the dialler so, because TLS has not begun.
 * The port passes such a connection to the server of shard 0, whose handshake refuses it with WRONG_SHARD.
 */
import { createServer, type Socket } from 'node:net';
import { ScriptoriumError } from '../base/errors.ts';
import { addressOf } from './address.ts';
import { enterSocket, socketLimiter } from './connection-limiter.ts';
import { countShardServer, descriptorLimit, MIN_CONNECTIONS } from './descriptor-budget.ts';
import { type Destination, destinationOf, peek } from './first-bytes.ts';
import { listen } from './listen.ts';

/** The maximum number of connections that have not yet sent enough bytes to show which server they want. */
const MAX_UNDECIDED = 128;
/** These connections are in no server's budget, so they may take only this share of the process's file descriptors. */
const UNDECIDED_SHARE = 1 / 16;

export interface SharedPort {
  readonly port: number;
  /** The scribe's side of shard 0. */
  readonly scribe: PortShare;
  /** The worker's side of shard 0. */
  readonly worker: PortShare;
  /** Returns the side for the scribe or the worker of a shard. The same arguments give the same object. */
  share(role: PortShare['role'], shard: number): PortShare;
  /** Stops listening. Resolves when all connections have ended, so stop the servers first. */
  close(): Promise<void>;
}

interface ShareOptions {
  readonly shard?: number;
  readonly isOnlyRole?: boolean;
  /** Called with 1 when a server attaches, and with -1 when it detaches. */
  readonly count?: ((change: 1 | -1) => void) | undefined;
  /** Returns the side of the same port and role for another shard. */
  readonly forShard?: (shard: number) => PortShare;
}

/** One server's side of a shared port. While no server is attached, `pass` closes the connections that it gets. */
export class PortShare {
  readonly role: 'scribe' | 'worker';
  readonly shard: number;
  /** True if all servers on the port have this role. */
  readonly isOnlyRole: boolean;
  /** Returns the side of the same port and role for another shard. */
  readonly forShard: (shard: number) => PortShare;
  readonly #address: string;
  readonly #count: ShareOptions['count'];
  #accept: ((socket: Socket) => void) | null = null;

  constructor(role: PortShare['role'], address: string, options: ShareOptions = {}) {
    const { shard = 0, isOnlyRole = false, count } = options;
    this.forShard = options.forShard ?? ((other) => new PortShare(role, address, { ...options, shard: other }));
    this.role = role;
    this.shard = shard;
    this.isOnlyRole = isOnlyRole;
    this.#address = address;
    this.#count = count;
  }

  get isAttached(): boolean {
    return this.#accept !== null;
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
    this.#count?.(1);
    return async () => {
      if (this.#accept === attached) {
        this.#accept = null;
        this.#count?.(-1);
      }
      await Promise.all([...open].map((socket) => new Promise((resolve) => socket.once('close', resolve))));
    };
  }

  pass(socket: Socket): void {
    if (this.#accept === null) socket.destroy();
    else this.#accept(socket);
  }
}

/**
 * Opens a shared port. Port 0 picks a free port. Rejects with PORT_IN_USE, ADDRESS_UNAVAILABLE or BAD_OPTION.
 * @param onlyRole Give this if the port serves the shards of only a scribe, or of only a worker. A connection then goes
 * to a server of that role whichever role the dialler asks for, as on a port that is not shared.
 */
export async function openSharedPort(
  at: { readonly host: string; readonly port: number },
  onlyRole?: PortShare['role'],
): Promise<SharedPort> {
  const shares = { scribe: new Map<number, PortShare>(), worker: new Map<number, PortShare>() };
  const share = (role: PortShare['role'], shard: number): PortShare => {
    const options = {
      shard,
      isOnlyRole: onlyRole !== undefined,
      count: shard === 0 ? undefined : countShardServer,
      forShard: (other: number) => share(role, other),
    };
    const found = shares[role].get(shard) ?? new PortShare(role, addressOf(at.host, port), options);
    shares[role].set(shard, found);
    return found;
  };
  const shareFor = (wanted: Destination): PortShare => {
    const role = onlyRole ?? wanted.role;
    const found = shares[role].get(wanted.shard);
    return found?.isAttached === true ? found : share(role, 0);
  };
  const affordable = Math.max(MIN_CONNECTIONS, Math.floor(UNDECIDED_SHARE * descriptorLimit()));
  const undecided = socketLimiter({ capacity: Math.min(MAX_UNDECIDED, affordable) });
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    enterSocket(undecided, socket);
    peek(socket, destinationOf, (wanted) => {
      undecided.leave(socket);
      shareFor(wanted).pass(socket);
    });
  });
  const port = await listen(server, at.host, at.port);
  const close = (): Promise<void> =>
    new Promise((resolve) => {
      undecided.close();
      server.close(() => resolve());
    });
  return { port, scribe: share('scribe', 0), worker: share('worker', 0), share, close };
}
