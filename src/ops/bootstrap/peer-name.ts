/**
 * Follows a DNS name that has one address for each peer, as a headless service or an auto-scaling group provides it.
 *
 * An answer from DNS is less reliable than a list that an operator has written. It lacks a pod that is not ready, it
 * has an extra address during a rollout, and two nodes may get different answers at the same moment. The operator
 * therefore also gives the number of voters. Every answer is good for finding a cluster that exists, but only an answer
 * with exactly that many addresses may form a new cluster.
 */
import { networkInterfaces } from 'node:os';
import { MAX_PEERS, MAX_SCRIBES } from '../../core/limits.ts';
import { splitAddress } from '../../net/address.ts';

/** The most addresses to remember from earlier answers. */
const MAX_FORMER = 2 * MAX_SCRIBES;

export class PeerName {
  /** The name with its port, as `host:port`. */
  readonly name: string;
  readonly count: number;
  readonly #resolve: () => Promise<readonly string[]>;
  #addresses: readonly string[] = [];
  #former: readonly string[] = [];
  /** The number of addresses in the last answer. */
  #size = 0;
  /** Why the last look-up has failed; null if it has succeeded. */
  #failure: string | null = null;

  /** `resolve` returns the name's addresses as `ip:port`, and rejects if the look-up fails. */
  constructor(name: string, count: number, resolve: () => Promise<readonly string[]>) {
    this.name = name;
    this.count = count;
    this.#resolve = resolve;
  }

  /** The sorted addresses of the last successful look-up, at most MAX_PEERS. A failed look-up does not clear them. */
  get addresses(): readonly string[] {
    return this.#addresses;
  }

  /** The addresses that earlier answers had, and that the last answer lacks. */
  get former(): readonly string[] {
    return this.#former;
  }

  /** True if the last answer had more addresses than `addresses` keeps. */
  get isCut(): boolean {
    return this.#size > MAX_PEERS;
  }

  /** Says why `addresses` may lack a peer. Null if the last look-up has given a complete list. */
  get whyIncomplete(): string | null {
    const isComplete = this.#failure === null && this.#size >= this.count && !this.isCut;
    return isComplete ? null : this.whyNotExact;
  }

  /** Says how the last look-up differs from the expected number of peers. Null if it does not differ. */
  get whyNotExact(): string | null {
    const { host } = splitAddress(this.name);
    if (this.#failure !== null) return `the name ${host} cannot be resolved (${this.#failure})`;
    if (this.#size === this.count) return null;
    return `the name ${host} should have ${this.count} addresses, but has ${this.#size}: ${this.#addresses.join(', ')}`;
  }

  /** Looks the name up again. Never rejects. */
  async refresh(): Promise<void> {
    try {
      const found = [...new Set(await this.#resolve())].sort();
      const kept = found.slice(0, MAX_PEERS);
      this.#former = [...this.#addresses, ...this.#former].filter((one) => !kept.includes(one)).slice(0, MAX_FORMER);
      this.#addresses = kept;
      this.#size = found.length;
      this.#failure = null;
    } catch (error) {
      this.#failure = (error as NodeJS.ErrnoException).code ?? String(error);
    }
  }
}

/** Returns those of `addresses` whose IP address belongs to a network interface of this host. */
export function localAmong(addresses: readonly string[]): readonly string[] {
  const local = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
  return addresses.filter((address) => local.includes(splitAddress(address).host));
}
