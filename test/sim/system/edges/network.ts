/**
 * The `Transport` of simulated processes. Like TCP, a link keeps the order of its frames and delays them while it is
 * cut.
 */
import type { NativeLink } from '../../../../src/base/addon/addon.ts';
import { hostAndPort, namesWorker } from '../../../../src/net/address.ts';
import type {
  DialOptions,
  Link,
  LinkHandlers,
  Listener,
  ListenOptions,
  Transport,
} from '../../../../src/net/links/transport/transport.ts';
import type { PortShare } from '../../../../src/net/shared-port.ts';
import type { Random } from '../../../../src/tools/stress/random.ts';
import type { Schedule } from '../../schedule.ts';
import type { Process } from './process.ts';

const BYTES_PER_MILLI = 100_000;
const RESEND_MILLIS = 200;
/** The bytes that the socket buffers of both sides hold before the sender's outbox begins to fill. */
const KERNEL_BYTES = 256 * 1024;
const CLOSE_ABNORMAL = 1006;

interface Port {
  readonly owner: Process;
  readonly options: ListenOptions;
  readonly accepted: Set<LinkEnd>;
}

/** Processes whose names begin with the same `SITE/` form a separate network, with addresses of its own. */
const siteOf = ({ name }: Process): string => /^\w+\//.exec(name)?.[0] ?? '';

/** What follows the address of a port in the name of one of the servers that share it. */
const nameOnPort = (role: string, shard = 0): string => (shard === 0 ? role : `${role}/${shard}`);

export class Network {
  readonly schedule: Schedule;
  /** Bytes that were sent, by the names of sender and receiver. */
  readonly carried = new Map<string, number>();
  /** The speed of each link towards a process, by the name of that process. The default is BYTES_PER_MILLI. */
  readonly bytesPerMilliTo = new Map<string, number>();
  /** Addresses that drop every packet, so that an attempt to connect neither succeeds nor fails. */
  readonly silent = new Set<string>();
  /** The IP addresses that DNS gives for any name, by the name of the process that asks. The key null is the default. */
  readonly answers = new Map<string | null, readonly string[]>();
  readonly #random: Random;
  readonly #ports = new Map<string, Port>();
  readonly #held = new Map<string, Process>();
  readonly #parted = new Set<string>();

  constructor(schedule: Schedule, random: Random) {
    this.schedule = schedule;
    this.#random = random;
  }

  delay(): number {
    return this.#random.skewed(0.1, 2);
  }

  /** No frame passes between the processes of these names, until `heal`. */
  part(one: string, other: string): void {
    this.#parted.add(`${one} ${other}`).add(`${other} ${one}`);
  }

  heal(): void {
    this.#parted.clear();
  }

  areParted(one: Process, other: Process): boolean {
    return this.#parted.size > 0 && this.#parted.has(`${one.name} ${other.name}`);
  }

  /** `share` is given for a server that shares its port. A server with its own port gets all connections. */
  transportOf(owner: Process, share?: Pick<PortShare, 'role'> & Partial<PortShare>): Transport {
    const sharesAs = share && nameOnPort(share.isOnlyRole === true ? '' : share.role, share.shard);
    return {
      name: 'memory',
      listen: async (options) => this.#listen(owner, options, sharesAs),
      dial: (options) => this.#dial(owner, options),
    };
  }

  /** Takes a port without serving links, as a scribe does until it may start. */
  hold(owner: Process, address: string): { close(): Promise<unknown> } {
    this.#held.set(address, owner);
    return { close: async () => this.#held.delete(address) };
  }

  scribeAt(address: string): Process | null {
    return [this.#held.get(address), this.#ports.get(`${address}scribe`)?.owner].find((one) => one?.isAlive) ?? null;
  }

  #listen(owner: Process, options: ListenOptions, sharesAs = ''): Listener {
    const { host, port } = options;
    const address = `${siteOf(owner)}${host}:${port}${sharesAs}`;
    if (this.#ports.get(address)?.owner.isAlive) throw new Error(`${address} is in use`);
    const accepted = new Set<LinkEnd>();
    this.#ports.set(address, { owner, options, accepted });
    const close = (): Promise<void> => {
      if (this.#ports.get(address)?.accepted === accepted) this.#ports.delete(address);
      for (const link of accepted) link.close(1001, 'going away');
      return owner.later(1, () => {});
    };
    return { host, port, close };
  }

  #dial(owner: Process, options: DialOptions): () => void {
    let isCancelled = false;
    let near: LinkEnd | null = null;
    const connect = (): void => {
      if (isCancelled) return;
      const place = siteOf(owner) + hostAndPort(options.address);
      if (this.silent.has(place)) return;
      // As on a real port, the server of shard 0 gets the connections for a shard that nobody serves, and refuses them.
      const roles = [namesWorker(options.address) ? 'worker' : 'scribe', ''];
      const port = [options.shard, 0]
        .flatMap((shard) => roles.map((role) => this.#ports.get(place + nameOnPort(role, shard))))
        .find((found) => found?.owner.isAlive);
      if (port === undefined || !port.owner.isAlive) options.failed('connect ECONNREFUSED');
      else if (owner.isCutOff || port.owner.isCutOff || this.areParted(owner, port.owner))
        owner.after(RESEND_MILLIS, connect);
      else accept(port);
    };
    const accept = (port: Port): void => {
      const forget = port.owner.onKill(() => owner.after(0, connect));
      port.owner.handle(() => {
        forget();
        if (!isCancelled && owner.isAlive) near = this.#join(owner, options, port);
      });
    };
    owner.after(3 * this.delay(), connect);
    return () => {
      isCancelled = true;
      near?.abort();
    };
  }

  #join(owner: Process, options: DialOptions, port: Port): LinkEnd {
    const near = new LinkEnd(this, owner, options.address, options.maxOutboxBytes);
    const far = new LinkEnd(this, port.owner, owner.name, port.options.maxOutboxBytes, () => {
      port.accepted.delete(far);
      port.options.closed?.(far);
    });
    near.other = far;
    far.other = near;
    port.accepted.add(far);
    far.setHandlers(port.options.accept(far));
    owner.handle(() => near.setHandlers(options.opened(near)));
    return near;
  }
}

export class LinkEnd implements Link {
  /** The simulated journal gets this link back from it. */
  readonly native = { links: this, id: 0 } as unknown as NativeLink;
  /** While the link is lent to a fast path, each frame is first offered to this function. */
  takes: ((frame: Uint8Array) => boolean) | null = null;
  readonly certified = null;
  readonly givesFramesAway = true;
  readonly remote: string;
  other: LinkEnd = this;
  received = 0;
  readonly #network: Network;
  readonly #owner: Process;
  readonly #maxOutboxBytes: number;
  readonly #closed: () => void;
  #handlers: LinkHandlers | null = null;
  /** The deliveries that are in flight to the other end, oldest first. */
  #sent: (() => void)[] = [];
  #lastArrival = 0;
  #unreadBytes = 0;
  #isOpen = true;

  constructor(network: Network, owner: Process, remote: string, maxOutboxBytes: number, closed = (): void => {}) {
    this.#network = network;
    this.#owner = owner;
    this.remote = remote;
    this.#maxOutboxBytes = maxOutboxBytes;
    const forget = owner.onKill(() => this.abort());
    this.#closed = () => {
      forget();
      closed();
    };
  }

  get outboxBytes(): number {
    return Math.max(0, this.#unreadBytes - KERNEL_BYTES);
  }

  setHandlers(handlers: LinkHandlers): void {
    this.#handlers = handlers;
  }

  send(frame: Uint8Array): boolean {
    if (this.outboxBytes + frame.length > this.#maxOutboxBytes) this.abort();
    if (!this.#isOpen) return false;
    const copy = Buffer.from(frame);
    this.#unreadBytes += copy.length;
    this.#transmit(copy.length, () => {
      this.#unreadBytes -= copy.length;
      this.other.received += copy.length;
      if (this.other.#isOpen && this.other.takes?.(copy) !== true) this.other.#handlers?.message(copy);
    });
    return true;
  }

  close(code: number, reason: string): void {
    if (!this.#isOpen) return;
    this.#end(code, reason);
    this.#transmit(0, () => this.other.#end(code, reason));
  }

  abort(): void {
    if (this.#isOpen) this.#sent = [];
    this.close(CLOSE_ABNORMAL, '');
  }

  #end(code: number, reason: string): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#owner.after(0, () => {
      this.#handlers?.closed(code, reason);
      this.#closed();
    });
  }

  #transmit(bytes: number, arrive: () => void): void {
    const { schedule, carried, bytesPerMilliTo } = this.#network;
    const bytesPerMilli = bytesPerMilliTo.get(this.other.#owner.name) ?? BYTES_PER_MILLI;
    const route = `${this.#owner.name} ${this.other.#owner.name}`;
    carried.set(route, (carried.get(route) ?? 0) + bytes);
    this.#sent.push(arrive);
    this.#lastArrival = Math.max(this.#lastArrival, schedule.now + this.#network.delay()) + bytes / bytesPerMilli;
    schedule.at(this.#lastArrival, this.#deliver);
  }

  readonly #deliver = (): void => {
    const receiver = this.other.#owner;
    if (!receiver.isAlive) return;
    const isParted = this.#network.areParted(this.#owner, receiver);
    if (isParted || receiver.isCutOff || (this.#owner.isCutOff && this.#owner.isAlive))
      this.#network.schedule.after(RESEND_MILLIS, this.#deliver);
    else receiver.handle(() => this.#sent.shift()?.());
  };
}
