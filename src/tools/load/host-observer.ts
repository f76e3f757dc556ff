/**
 * Reads the resource counters of the servers under a load, for `bench`, `tune` and `stress`. It uses only network
 * requests, because the servers may run on other hosts.
 */
import { hostname, networkInterfaces } from 'node:os';
import { isLoopback, splitAddress } from '../../net/address.ts';
import { type Peer, Peers } from '../../net/rpc/peers.ts';
import { askUsage } from '../../net/rpc/probes.ts';
import type { Access } from '../../net/security.ts';
import { ownReading } from './subject.ts';
import type { Reading } from './utilization.ts';

/** Maps the address of a host to the name that reports show for it. */
export type HostNames = Readonly<Record<string, string>>;

export class HostObserver {
  /** The name of this host in reports. */
  readonly here: string;
  /** The connections to the servers. They stay open, so that a reading during a load needs no handshake. */
  readonly peers: Peers;
  /** The shortest round trip from this process to a server. Null until a server has answered. */
  roundTripMillis: number | null = null;
  readonly #names: HostNames;
  readonly #ownAddresses = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
  /** The addresses of the servers that did not answer their last request. */
  readonly #silent = new Set<string>();

  constructor(access: Access, names: HostNames) {
    this.#names = names;
    this.peers = new Peers(access);
    this.here = this.#ownAddresses.flatMap((address) => names[address] ?? [])[0] ?? hostname();
  }

  /** Names the host of a server by its address, because hosts made from one machine image may all have one host name. */
  hostAt(server: string): string {
    const { host } = splitAddress(server);
    return this.#names[host] ?? (isLoopback(host) || this.#ownAddresses.includes(host) ? this.here : host);
  }

  /** Reads the counters of this process, which makes the load. */
  readOwn(): Reading {
    return { ...ownReading(), host: this.here };
  }

  /** Reads the counters of one server. Resolves with an empty list if the server does not answer. */
  async read(id: string, address: string, roles: Reading['roles']): Promise<Reading[]> {
    const asked = this.#ask(this.peers.at([address])[0]!);
    // Do not wait for a server that did not answer last time, because that would delay each load. The request still
    // runs, and notices when the server is back.
    const usage = this.#silent.has(address) && !roles.includes('leader') ? null : await asked;
    return usage === null ? [] : [{ id, host: this.hostAt(address), roles, usage }];
  }

  close(): void {
    this.peers.close();
  }

  async #ask(peer: Peer): Promise<Reading['usage'] | null> {
    const startMillis = performance.now();
    const usage = await askUsage(peer);
    if (usage === null) this.#silent.add(peer.address);
    else {
      this.#silent.delete(peer.address);
      this.roundTripMillis = Math.min(this.roundTripMillis ?? Infinity, performance.now() - startMillis);
    }
    return usage;
  }
}
