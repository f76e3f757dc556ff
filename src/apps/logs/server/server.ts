/** Stands between the readers of named logs and the state machine, on every worker. It never changes a log but by an operation. */

import { type Clock, systemClock } from '../../../base/clock.ts';
import type { LogsStatus } from '../../../net/status/logs-status.ts';
import { CHANGES_QUERY, decodeChangesQuery } from '../format/changes.ts';
import { decodeOfferQuery, GROUP_QUERY } from '../format/groups.ts';
import { decodeRead, QUERY } from '../format/queries.ts';
import { ChangeFeed } from './change-feed.ts';
import { Expiry } from './expiry.ts';
import { groupSummary } from './group-summary.ts';
import type { LogHost } from './host.ts';
import { PageReader } from './page-reader.ts';
import { LogSummary } from './summary.ts';
import { Evictor } from './tiers/evictor.ts';
import { storageFigures } from './tiers/figures.ts';
import { Packer } from './tiers/packer.ts';
import type { Throttle } from './tiers/throttle.ts';
import { Waiters } from './waiters.ts';
import { WaitingConsumers } from './waiting-consumers.ts';
import { WaitingPages } from './waiting-pages.ts';

export class LogServer {
  readonly #host: LogHost;
  readonly #pages: PageReader;
  readonly #packer: Packer;
  readonly #evictor: Evictor;
  readonly #waiters = new Waiters();
  readonly #reads: WaitingPages;
  readonly #consumers: WaitingConsumers;
  readonly #expiry: Expiry;
  readonly #summary: LogSummary;
  readonly #feed: ChangeFeed;

  constructor(host: LogHost, clock: Clock = systemClock) {
    this.#host = host;
    this.#pages = new PageReader(host.packs, host.barrier);
    this.#packer = new Packer(host);
    this.#evictor = new Evictor(host);
    this.#consumers = new WaitingConsumers(host, this.#waiters, clock);
    this.#expiry = new Expiry(host);
    this.#summary = new LogSummary(host.readApplied, [groupSummary(host.readApplied), () => storageFigures(host)]);
    this.#reads = new WaitingPages(host, this.#pages, this.#waiters);
    this.#feed = new ChangeFeed(host, this.#waiters);
  }

  get status(): LogsStatus {
    const evicting = this.#evictor.error === null ? null : `evicting: ${this.#evictor.error}`;
    const packingError = [this.#packer.error, evicting].filter((error) => error !== null).join('; ');
    return packingError === '' ? this.#summary.status : { ...this.#summary.status, packingError };
  }

  /** Every command that may append must pass it before it is proposed. */
  get throttle(): Throttle {
    return this.#packer.throttle;
  }

  /** A linearizable read. Queries that need nothing but the state machine are passed on. `signal`: see `Caller`. */
  async read(query: Uint8Array, timeoutMillis: number, signal?: AbortSignal): Promise<Uint8Array> {
    const caller = { timeoutMillis, signal };
    switch (query[0]) {
      case QUERY.read:
        return await this.#reads.read(decodeRead(query), caller);
      case GROUP_QUERY.offer:
        return await this.#consumers.offer(decodeOfferQuery(query), caller);
      case CHANGES_QUERY:
        return await this.#feed.read(decodeChangesQuery(query), caller);
      default:
        return await this.#host.read(query, timeoutMillis);
    }
  }

  /** Called when commands were applied. `names`: the logs that they have changed, with spaces between them. */
  applied(names: string): void {
    this.#packer.applied();
    this.#evictor.changed();
    this.#summary.applied(names);
    this.#expiry.schedule();
    if (this.#waiters.size === 0 && this.#reads.isIdle && this.#consumers.isIdle && this.#feed.isIdle) return;
    for (const log of names === '' ? [] : names.split(' ')) {
      this.#reads.changed(log);
      this.#waiters.changed(log);
      this.#consumers.changed(log);
      this.#feed.changed(log);
    }
  }

  /** Called when this worker may have begun or ceased to lead. */
  roleChanged(): void {
    this.#packer.roleChanged();
    this.#evictor.changed();
    this.#expiry.schedule();
  }

  stop(): void {
    this.#packer.stop();
    this.#evictor.stop();
    this.#host.packs.close();
    this.#summary.stop();
    this.#waiters.stop();
  }
}
