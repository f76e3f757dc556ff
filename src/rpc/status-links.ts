/**
 * Asks the same servers for their status again and again, over links that stay open. A leader does so while it serves
 * writes, and each new link with TLS would hold those up for some milliseconds.
 */
import { pause } from '../base/clock.ts';
import type { Access } from '../net/security.ts';
import type { ScribeStatus, WorkerStatus } from '../status/status.ts';
import type { Connection } from './connection.ts';
import { connectTo, statusOver } from './status-queries.ts';

/** New links are opened this long apart, so that writes never wait for several handshakes in a row. */
const APART_MILLIS = 50;

export class StatusLinks {
  readonly #access: Access;
  readonly #links = new Map<string, Connection>();
  #wanted: readonly string[] = [];

  constructor(access: Access) {
    this.#access = access;
  }

  /**
   * Returns the status of the server at each address, or null if it gives none. Closes the links to all other servers. Calls
   * must not overlap.
   */
  ask(addresses: readonly string[]): Promise<(ScribeStatus | WorkerStatus | null)[]> {
    this.keepOnly(addresses);
    let opened = 0;
    const askOne = async (address: string): Promise<ScribeStatus | WorkerStatus | null> => {
      const kept = this.#links.get(address);
      const link = kept?.isOpen === true ? kept : await this.#open(address, APART_MILLIS * opened++);
      return link === null ? null : await statusOver(link);
    };
    const answers = new Map([...new Set(addresses)].map((address) => [address, askOne(address).catch(() => null)]));
    return Promise.all(addresses.map((address) => answers.get(address) ?? null));
  }

  /** Closes the links to all other servers, also those that are still being opened. */
  keepOnly(addresses: readonly string[]): void {
    this.#wanted = addresses;
    for (const [address, link] of this.#links) {
      if (addresses.includes(address)) continue;
      link.close();
      this.#links.delete(address);
    }
  }

  /** Returns null if the link is no longer wanted. */
  async #open(address: string, afterMillis: number): Promise<Connection | null> {
    if (afterMillis > 0) await pause(afterMillis);
    if (!this.#wanted.includes(address)) return null;
    const link = await connectTo(address, this.#access);
    this.#links.set(address, link);
    this.keepOnly(this.#wanted);
    return link.isOpen ? link : null;
  }
}
