/**
 * Limits how many incoming links, and how much memory for unsent replies, the clients of a server may use. Greedy
 * clients must not lock out the cluster's own servers, its operators or other clients (N12, N14). Some links are
 * therefore reserved for servers and operators.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import { randomHex } from '../../base/random.ts';
import type { Security } from '../security.ts';
import type { Link } from './transport/transport.ts';

/** The fraction of the incoming links that clients may use. The rest is reserved for servers and operators. */
const CLIENTS_SHARE = 7 / 8;
/** The fraction of the incoming links that is reserved for operators. They use it when clients have no room left. */
const OPERATORS_SHARE = 1 / 16;
/**
 * The fraction of the clients' links that may be opened with the same certificate. It is large, because many processes
 * may share a certificate.
 */
const HOLDER_SHARE = 3 / 4;
/** Maximum number of unsent bytes on the links of all clients together. */
const MAX_OUTBOXES_BYTES = 512 * 1024 * 1024;

/**
 * Prefixes with which a caller claims the reserved links. Servers and operators' tools need them because they also
 * connect as clients, for example to fetch a status or to forward commands. Every caller sends a random key in its
 * handshake, and a server or an operator's tool begins that key with its prefix.
 */
const SERVER_PREFIX = 'f'.repeat(12);
const OPERATOR_PREFIX = 'e'.repeat(12);

/** Returns the random key that a client or a log reader sends in its handshake. An application's key has no prefix. */
export function callerKey(security: Security | undefined): string {
  if (security?.isServer === true) return SERVER_PREFIX + randomHex(10);
  return security?.isApplication === true ? randomHex(16) : OPERATOR_PREFIX + randomHex(10);
}

/** Whether a caller may use the links that are reserved for servers. With TLS, it must have a server's certificate. */
const isServerCalling = ({ certified }: Pick<Link, 'certified'>, key: string): boolean =>
  key.startsWith(SERVER_PREFIX) && (certified === null || certified.role === 'scribe' || certified.role === 'worker');

/** Whether a caller may use the links that are reserved for operators. A client's certificate does not qualify. */
const isOperatorCalling = ({ certified }: Pick<Link, 'certified'>, key: string): boolean =>
  key.startsWith(OPERATOR_PREFIX) && certified?.role !== 'client';

type ClientLink = Pick<Link, 'certified' | 'outboxBytes' | 'abort'>;

export class ClientLimits {
  readonly #allLinks: () => number;
  readonly #links = new Set<ClientLink>();
  /** The members of `#links` that use the operators' reserve, oldest first. */
  readonly #reserved = new Set<ClientLink>();

  /** `allLinks` returns the server's present limit on incoming links of all kinds. */
  constructor(allLinks: () => number) {
    this.#allLinks = allLinks;
  }

  get #maxLinks(): number {
    return this.#allLinks() * CLIENTS_SHARE;
  }

  get #maxReserved(): number {
    return Math.floor(this.#allLinks() * OPERATORS_SHARE);
  }

  /**
   * Registers a client's link, or throws OVERLOADED if there is no room for it.
   * @param key - The key from the client's handshake (see `callerKey`).
   * @param openLinks - The number of incoming links that have finished their handshake, including this one.
   */
  enter(link: ClientLink, key: string, openLinks: number): void {
    const whyFull = isServerCalling(link, key) ? null : this.#whyFull(link, openLinks);
    if (whyFull !== null) {
      if (!isOperatorCalling(link, key) || this.#maxReserved === 0) throw new ScriptoriumError('OVERLOADED', whyFull);
      this.#reserve(link);
    }
    this.#links.add(link);
  }

  #whyFull(link: ClientLink, openLinks: number): string | null {
    if (openLinks > this.#maxLinks) return 'too many links';
    if (link.certified === null) return null;
    const { role, id } = link.certified;
    const own = [...this.#links].filter(({ certified }) => certified?.role === role && certified.id === id);
    return own.length >= this.#maxLinks * HOLDER_SHARE ? `${role} ${id} has ${own.length} links already` : null;
  }

  /**
   * Gives `link` a place in the operators' reserve. If the reserve is full, its oldest link is aborted, so that tools
   * that were left running cannot lock an operator out.
   */
  #reserve(link: ClientLink): void {
    const [oldest] = this.#reserved;
    if (oldest !== undefined && this.#reserved.size >= this.#maxReserved) {
      this.leave(oldest);
      oldest.abort();
    }
    this.#reserved.add(link);
  }

  leave(link: ClientLink): void {
    this.#links.delete(link);
    this.#reserved.delete(link);
  }

  /** Enforces `MAX_OUTBOXES_BYTES` by aborting the links with the most unsent bytes. Called periodically. */
  sweep(): void {
    let bytes = 0;
    for (const { outboxBytes } of this.#links) bytes += outboxBytes;
    if (bytes <= MAX_OUTBOXES_BYTES) return;
    for (const link of [...this.#links].sort((one, other) => other.outboxBytes - one.outboxBytes)) {
      bytes -= link.outboxBytes;
      link.abort();
      if (bytes <= MAX_OUTBOXES_BYTES) return;
    }
  }
}
