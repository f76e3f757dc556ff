/**
 * A TCP relay in front of a server, which simulates a network partition (a "cut") between the server and chosen
 * processes. During a cut the relay holds bytes back, in one direction or both, and the connections stay open. When the
 * cut is healed, the bytes arrive late. The relay can also add delay and limit bandwidth.
 *
 * All connections come from loopback, so their addresses do not identify the process. The relay asks the kernel which
 * process owns each connection (socket-owners.ts).
 */
import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { type Owners, ownersOf } from './socket-owners.ts';
import { type LinkSpeed, Wire } from './wire.ts';

/** Which traffic a cut blocks: both directions, only bytes to the server, or only bytes from the server. */
export type Cut = 'both' | 'to-server' | 'from-server';

/** One relayed connection. `near` is the socket to the process that connected, and `far` the socket to the server. */
interface RelayedConnection {
  readonly near: Socket;
  readonly far: Socket;
  readonly toServer: Wire;
  readonly fromServer: Wire;
}

const portOf = (address: string): number => Number(address.split(':').at(-1));
const isHeld = ({ toServer, fromServer }: RelayedConnection): boolean => toServer.held || fromServer.held;

export class Relay {
  readonly #server: Server;
  readonly #port: number;
  readonly #connections = new Set<RelayedConnection>();
  readonly #defaultSpeed: LinkSpeed;
  #speed: LinkSpeed;
  /** The cuts in force, by the id of the process that is cut off. */
  readonly #cuts = new Map<number, Cut>();

  private constructor(port: number, speed: LinkSpeed) {
    this.#port = port;
    this.#defaultSpeed = speed;
    this.#speed = speed;
    this.#server = createServer({ allowHalfOpen: true, pauseOnConnect: true }, (near) => this.#take(near));
  }

  /** Starts a relay from one loopback address to another. The server need not be listening at `to` yet. */
  static async start(from: string, to: string, speed: LinkSpeed = {}): Promise<Relay> {
    const relay = new Relay(portOf(to), speed);
    await once(relay.#server.listen(portOf(from), '127.0.0.1'), 'listening');
    return relay;
  }

  /** Blocks the traffic between these processes and the server until `heal`, in one or both directions. */
  cutOff(pids: readonly number[], cut: Cut = 'both', owners: Owners = ownersOf(pids)): void {
    for (const pid of pids) this.#cuts.set(pid, cut);
    for (const connection of this.#connections) this.#holdBack(connection, owners);
  }

  /** Limits all connections to this delay and bandwidth, until `heal`. */
  slowDown(speed: LinkSpeed): void {
    this.#speed = speed;
    for (const { toServer, fromServer } of this.#connections)
      for (const wire of [toServer, fromServer]) wire.speed = speed;
  }

  /** Closes the current connections of the process `pid`. Bytes in flight are lost. */
  interrupt(pid: number): void {
    const owners = ownersOf([pid]);
    for (const connection of [...this.#connections])
      if (owners.get(connection.near.remotePort!) === pid) this.#end(connection);
  }

  /** Ends all cuts and slowdowns, and delivers the bytes that were held back. */
  heal(): void {
    this.#cuts.clear();
    this.slowDown(this.#defaultSpeed);
    for (const connection of [...this.#connections].filter(isHeld)) {
      connection.toServer.release();
      connection.fromServer.release();
      if (connection.near.destroyed || connection.far.destroyed) this.#end(connection);
    }
  }

  close(): void {
    this.#server.close();
    for (const connection of [...this.#connections]) this.#end(connection);
  }

  #take(near: Socket): void {
    const far = connect({ host: '127.0.0.1', port: this.#port, allowHalfOpen: true });
    const connection = {
      near,
      far,
      toServer: new Wire(near, far, this.#speed),
      fromServer: new Wire(far, near, this.#speed),
    };
    this.#connections.add(connection);
    if (this.#cuts.size > 0) this.#holdBack(connection, ownersOf([...this.#cuts.keys()]));
    for (const socket of [near, far]) {
      socket.setNoDelay(true);
      socket.on('error', () => {}); // a 'close' event follows
      socket.on('close', (hadError) => {
        // After a clean close, the wire still delivers its delayed bytes, and then closes the other socket.
        const isOver = hadError || (near.destroyed && far.destroyed);
        if (isOver && !isHeld(connection)) this.#end(connection);
      });
    }
  }

  #holdBack({ near, toServer, fromServer }: RelayedConnection, owners: Owners): void {
    const cut = this.#cuts.get(owners.get(near.remotePort!) ?? -1);
    if (cut === undefined) return;
    if (cut !== 'from-server') toServer.hold();
    if (cut !== 'to-server') fromServer.hold();
  }

  #end(connection: RelayedConnection): void {
    this.#connections.delete(connection);
    connection.near.destroy();
    connection.far.destroy();
  }
}
