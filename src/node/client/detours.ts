/** What a client does when it cannot reach every worker, as behind a load balancer or a forwarded port (decision 0070). */
import { systemClock } from '../../base/clock.ts';
import type { Connection } from '../../net/rpc/connection.ts';

/** After so many milliseconds of refusals, an address that may lead to several workers is dialled again. */
const REDIAL_MILLIS = 1_000;

export class Detours {
  /** The leader that a worker has named, and that did not answer. */
  #unreached: string | null = null;
  /** For whom the worker on each connection was asked to relay, and when. */
  readonly #relays = new WeakMap<Connection, { readonly leader: string; readonly since: number }>();
  /** The first and the last of the recent refusals on each connection. */
  readonly #refusals = new WeakMap<Connection, { readonly first: number; readonly last: number }>();

  missed(leader: string): void {
    this.#unreached = leader;
  }

  /** The worker at `address` has answered. If it leads, `used` need not relay to it any more. */
  reached(address: string, used: Connection | null): void {
    if (address === this.#unreached) this.#unreached = null;
    const relay = used === null ? undefined : this.#relays.get(used);
    if (used === null || relay === undefined || relay.leader === this.#unreached) return;
    this.#relays.delete(used);
    used.askToRelay(null);
  }

  /** Whether the client stays with a worker that names this leader. The worker gets `timeoutMillis` to begin relaying. */
  staysWith(worker: Connection, leader: string, timeoutMillis: number): boolean {
    if (leader !== this.#unreached) {
      this.#unreached = null;
      return false;
    }
    const relay = this.#relays.get(worker);
    if (relay?.leader === leader) return systemClock.now() - relay.since < timeoutMillis;
    this.#relays.set(worker, { leader, since: systemClock.now() });
    worker.askToRelay(leader);
    return true;
  }

  /** Notes a refusal. True if a new connection to the same address may meet a better worker, and it is time to try. */
  isDeadEnd(worker: Connection): boolean {
    if (!worker.isIndirect) return false;
    const last = systemClock.now();
    const before = this.#refusals.get(worker);
    const first = before !== undefined && last - before.last < REDIAL_MILLIS ? before.first : last;
    this.#refusals.set(worker, { first, last });
    return last - first >= REDIAL_MILLIS;
  }
}
