/**
 * Connection and memory quotas: what the clients of a server may take of its links and its memory, so that neither servers
 * nor other clients go short (N12, N14).
 */

import { ScriptoriumError } from '../../base/errors.ts';
import { randomHex } from '../../base/random.ts';
import type { Security } from '../security.ts';
import type { Link } from './transport/transport.ts';

/** Maximum share of the incoming links that clients may use. The rest is reserved for the cluster's own nodes. */
const CLIENTS_SHARE = 7 / 8;
/** Maximum share of the clients' links for one holder of a certificate. It is large, as many processes may share a certificate. */
const HOLDER_SHARE = 3 / 4;
/** Maximum number of unsent bytes on the links of all clients together. */
const MAX_OUTBOXES_BYTES = 512 * 1024 * 1024;

/** Servers also call each other as clients: for status, objects and log, and to forward commands. Their keys begin so. */
const SERVER_PREFIX = 'f'.repeat(12);

/** A new key for the handshake of a client or of a reader of the log. */
export const callerKey = (security: Security | undefined): string =>
  security?.isServer === true ? SERVER_PREFIX + randomHex(10) : randomHex(16);

/** Whether a caller may use the places that are reserved for servers. With TLS, its certificate must be a server's. */
const isServerCalling = ({ certified }: Pick<Link, 'certified'>, key: string): boolean =>
  key.startsWith(SERVER_PREFIX) && (certified === null || certified.role === 'scribe' || certified.role === 'worker');

type ClientLink = Pick<Link, 'certified' | 'outboxBytes' | 'abort'>;

export class ClientLimits {
  readonly #maxLinks: number;
  readonly #links = new Set<ClientLink>();

  /** `maxLinks`: how many incoming links the server may have in all. */
  constructor(maxLinks: number) {
    this.#maxLinks = maxLinks * CLIENTS_SHARE;
  }

  /** Throws OVERLOADED if there is no room for this client. `openLinks` counts all incoming links, with this one. */
  enter(link: ClientLink, key: string, openLinks: number): void {
    if (!isServerCalling(link, key)) this.#checkLimits(link, openLinks);
    this.#links.add(link);
  }

  #checkLimits(link: ClientLink, openLinks: number): void {
    if (openLinks > this.#maxLinks) throw new ScriptoriumError('OVERLOADED', 'too many links');
    if (link.certified !== null) {
      const { role, id } = link.certified;
      const own = [...this.#links].filter(({ certified }) => certified?.role === role && certified.id === id);
      if (own.length >= this.#maxLinks * HOLDER_SHARE)
        throw new ScriptoriumError('OVERLOADED', `${role} ${id} has ${own.length} links already`);
    }
  }

  leave(link: ClientLink): void {
    this.#links.delete(link);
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
