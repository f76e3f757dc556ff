/**
 * A TCP relay in front of a server, which can cut a process off from it as a network would: bytes are held back, in one
 * direction or both, and nothing is seen to close, until the cut is healed and all of it arrives late. Which connections are
 * that process's, the kernel says. It can also be as far away, or as narrow, as a network is.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { type Owners, ownersOf } from './socket-owners.ts';
import { type Pace, Wire } from './wire.ts';

/** What does not pass: everything, what the process says to the server, or what the server says to it. */
export type Cut = 'both' | 'to-server' | 'from-server';

interface Way {
  readonly near: Socket;
  readonly far: Socket;
  readonly toServer: Wire;
  readonly fromServer: Wire;
}

const portOf = (address: string): number => Number(address.split(':').at(-1));
const isHeld = ({ toServer, fromServer }: Way): boolean => toServer.held || fromServer.held;

export class Relay {
  readonly #server: Server;
  readonly #port: number;
  readonly #ways = new Set<Way>();
  readonly #usualPace: Pace;
  #pace: Pace;
  /** By process id. */
  readonly #cuts = new Map<number, Cut>();

  private constructor(port: number, pace: Pace) {
    this.#port = port;
    this.#usualPace = pace;
    this.#pace = pace;
    this.#server = createServer({ allowHalfOpen: true, pauseOnConnect: true }, (near) => this.#take(near));
  }

  /** Listens at the first address and passes on to the second, loopback both; nobody need listen there yet. */
  static async start(from: string, to: string, pace: Pace = {}): Promise<Relay> {
    const relay = new Relay(portOf(to), pace);
    await new Promise<void>((resolve, reject) => {
      relay.#server.once('error', reject).listen(portOf(from), '127.0.0.1', resolve);
    });
    return relay;
  }

  /** From now on nothing passes between these processes and the server, or nothing in one direction. */
  cutOff(pids: readonly number[], cut: Cut = 'both', owners: Owners = ownersOf(pids)): void {
    for (const pid of pids) this.#cuts.set(pid, cut);
    for (const way of this.#ways) this.#holdBack(way, owners);
  }

  /** From now on everything takes so long, until `heal`. */
  slowDown(pace: Pace): void {
    this.#pace = pace;
    for (const { toServer, fromServer } of this.#ways) for (const wire of [toServer, fromServer]) wire.pace = pace;
  }

  /** Ends the connections that this process has now. What is under way to it is lost. */
  interrupt(pid: number): void {
    const owners = ownersOf([pid]);
    for (const way of [...this.#ways]) if (owners.get(way.near.remotePort!) === pid) this.#end(way);
  }

  heal(): void {
    this.#cuts.clear();
    this.slowDown(this.#usualPace);
    for (const way of [...this.#ways].filter(isHeld)) {
      way.toServer.release();
      way.fromServer.release();
      if (way.near.destroyed || way.far.destroyed) this.#end(way);
    }
  }

  close(): void {
    this.#server.close();
    for (const way of [...this.#ways]) this.#end(way);
  }

  #take(near: Socket): void {
    const far = connect({ host: '127.0.0.1', port: this.#port, allowHalfOpen: true });
    const way = { near, far, toServer: new Wire(this.#pace), fromServer: new Wire(this.#pace) };
    this.#ways.add(way);
    if (this.#cuts.size > 0) this.#holdBack(way, ownersOf([...this.#cuts.keys()]));
    for (const socket of [near, far]) {
      socket.setNoDelay(true);
      socket.on('error', () => {}); // its close follows
      socket.on('close', () => {
        if (!isHeld(way)) this.#end(way);
      });
    }
    near.pipe(way.toServer).pipe(far);
    far.pipe(way.fromServer).pipe(near);
  }

  #holdBack({ near, toServer, fromServer }: Way, owners: Owners): void {
    const cut = this.#cuts.get(owners.get(near.remotePort!) ?? -1);
    if (cut === undefined) return;
    if (cut !== 'from-server') toServer.hold();
    if (cut !== 'to-server') fromServer.hold();
  }

  #end(way: Way): void {
    this.#ways.delete(way);
    for (const stream of [way.near, way.far, way.toServer, way.fromServer]) stream.destroy();
  }
}
