/**
 * Connection and memory quotas: what the clients of a server may take of its links and its memory, so that neither servers,
 * operators nor other clients go short (N12, N14).
 */

import { ScriptoriumError } from '../../base/errors.ts';
import { randomHex } from '../../base/random.ts';
import type { Security } from '../security.ts';
import type { Link } from './transport/transport.ts';

/** Maximum share of the incoming links that clients may use. The rest is reserved for the cluster's own nodes and its operators. */
const CLIENTS_SHARE = 7 / 8;
/** The share of the incoming links that operators get beyond that. */
const OPERATORS_SHARE = 1 / 16;
/** Maximum share of the clients' links for one holder of a certificate. It is large, as many processes may share a certificate. */
const HOLDER_SHARE = 3 / 4;
/** Maximum number of unsent bytes on the links of all clients together. */
const MAX_OUTBOXES_BYTES = 512 * 1024 * 1024;

/** Servers also call each other as clients: for status, objects and log, and to forward commands. Their keys begin so. */
const SERVER_PREFIX = 'f'.repeat(12);
const OPERATOR_PREFIX = 'e'.repeat(12);

/** A new key for the handshake of a client or of a reader of the log. */
export function callerKey(security: Security | undefined): string {
  if (security?.isServer === true) return SERVER_PREFIX + randomHex(10);
  return security?.isApplication === true ? randomHex(16) : OPERATOR_PREFIX + randomHex(10);
}

/** Whether a caller may use the places that are reserved for servers. With TLS, its certificate must be a server's. */
const isServerCalling = ({ certified }: Pick<Link, 'certified'>, key: string): boolean =>
  key.startsWith(SERVER_PREFIX) && (certified === null || certified.role === 'scribe' || certified.role === 'worker');

/** The same for the places of operators. With TLS, a client's certificate will not do. */
const isOperatorCalling = ({ certified }: Pick<Link, 'certified'>, key: string): boolean =>
  key.startsWith(OPERATOR_PREFIX) && certified?.role !== 'client';

type ClientLink = Pick<Link, 'certified' | 'outboxBytes' | 'abort'>;

export class ClientLimits {
  readonly #maxLinks: number;
  readonly #links = new Set<ClientLink>();
  readonly #maxReserved: number;
  /** Those of the links that have one of the operators' places, the oldest first. */
  readonly #reserved = new Set<ClientLink>();

  /** `maxLinks`: how many incoming links the server may have in all. */
  constructor(maxLinks: number) {
    this.#maxLinks = maxLinks * CLIENTS_SHARE;
    this.#maxReserved = Math.floor(maxLinks * OPERATORS_SHARE);
  }

  /** Throws OVERLOADED if there is no room for this client. `openLinks` counts the incoming links with a handshake, and this one. */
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

  /** The oldest link makes way, so that forgotten commands cannot keep the next one out. */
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

  /** If too much waits to be sent, ends the links of the clients that have left most of it unread. */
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
