/**
 * A TCP relay in front of a server, which can cut a process off from it as a network would: bytes are held back, in one
 * direction or both, and nothing is seen to close, until the cut is healed and all of it arrives late. Which connections are
 * that process's, the kernel says. It can also be as far away, or as narrow, as a network is.
 */
import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { type Owners, ownersOf } from './socket-owners.ts';
import { type LinkSpeed, Wire } from './wire.ts';

/** What does not pass: everything, what the process says to the server, or what the server says to it. */
export type Cut = 'both' | 'to-server' | 'from-server';

interface Direction {
  readonly near: Socket;
  readonly far: Socket;
  readonly toServer: Wire;
  readonly fromServer: Wire;
}

const portOf = (address: string): number => Number(address.split(':').at(-1));
const isHeld = ({ toServer, fromServer }: Direction): boolean => toServer.held || fromServer.held;

export class Relay {
  readonly #server: Server;
  readonly #port: number;
  readonly #directions = new Set<Direction>();
  readonly #defaultSpeed: LinkSpeed;
  #speed: LinkSpeed;
  /** By process id. */
  readonly #cuts = new Map<number, Cut>();

  private constructor(port: number, speed: LinkSpeed) {
    this.#port = port;
    this.#defaultSpeed = speed;
    this.#speed = speed;
    this.#server = createServer({ allowHalfOpen: true, pauseOnConnect: true }, (near) => this.#take(near));
  }

  /** Listens at the first address and passes on to the second, loopback both; nobody need listen there yet. */
  static async start(from: string, to: string, speed: LinkSpeed = {}): Promise<Relay> {
    const relay = new Relay(portOf(to), speed);
    await once(relay.#server.listen(portOf(from), '127.0.0.1'), 'listening');
    return relay;
  }

  /** From now on nothing passes between these processes and the server, or nothing in one direction. */
  cutOff(pids: readonly number[], cut: Cut = 'both', owners: Owners = ownersOf(pids)): void {
    for (const pid of pids) this.#cuts.set(pid, cut);
    for (const direction of this.#directions) this.#holdBack(direction, owners);
  }

  /** From now on everything takes so long, until `heal`. */
  slowDown(speed: LinkSpeed): void {
    this.#speed = speed;
    for (const { toServer, fromServer } of this.#directions)
      for (const wire of [toServer, fromServer]) wire.speed = speed;
  }

  /** Ends the connections that this process has now. What is under way to it is lost. */
  interrupt(pid: number): void {
    const owners = ownersOf([pid]);
    for (const direction of [...this.#directions])
      if (owners.get(direction.near.remotePort!) === pid) this.#end(direction);
  }

  heal(): void {
    this.#cuts.clear();
    this.slowDown(this.#defaultSpeed);
    for (const direction of [...this.#directions].filter(isHeld)) {
      direction.toServer.release();
      direction.fromServer.release();
      if (direction.near.destroyed || direction.far.destroyed) this.#end(direction);
    }
  }

  close(): void {
    this.#server.close();
    for (const direction of [...this.#directions]) this.#end(direction);
  }

  #take(near: Socket): void {
    const far = connect({ host: '127.0.0.1', port: this.#port, allowHalfOpen: true });
    const direction = { near, far, toServer: new Wire(this.#speed), fromServer: new Wire(this.#speed) };
    this.#directions.add(direction);
    if (this.#cuts.size > 0) this.#holdBack(direction, ownersOf([...this.#cuts.keys()]));
    for (const socket of [near, far]) {
      socket.setNoDelay(true);
      socket.on('error', () => {}); // its close follows
      socket.on('close', () => {
        if (!isHeld(direction)) this.#end(direction);
      });
    }
    near.pipe(direction.toServer).pipe(far);
    far.pipe(direction.fromServer).pipe(near);
  }

  #holdBack({ near, toServer, fromServer }: Direction, owners: Owners): void {
    const cut = this.#cuts.get(owners.get(near.remotePort!) ?? -1);
    if (cut === undefined) return;
    if (cut !== 'from-server') toServer.hold();
    if (cut !== 'to-server') fromServer.hold();
  }

  #end(direction: Direction): void {
    this.#directions.delete(direction);
    for (const stream of [direction.near, direction.far, direction.toServer, direction.fromServer]) stream.destroy();
  }
}
