/**
 * Changes a setting on the servers of a running cluster, under a lease. Each server takes the change back by itself if the
 * lease is not renewed, so nothing depends on how this process ends.
 */
import { allEnded } from '../../base/all-ended.ts';
import { overrideSettings } from '../../net/rpc/settings.ts';
import type { Access } from '../../net/security.ts';
import { ownerOf, type Setting } from './subject.ts';

const LEASE_MILLIS = 10_000;
const RENEWAL_MILLIS = LEASE_MILLIS / 4;

type Servers = Readonly<Record<ReturnType<typeof ownerOf>, readonly string[]>>;

export class Overrides {
  readonly #servers: Servers;
  readonly #access: Access;
  #current: Setting | null = null;
  #renewal: NodeJS.Timeout | undefined;
  /** The requests in their order: a renewal must not overtake a change. After a failure, it stays rejected. */
  #sent: Promise<void> = Promise.resolve();

  constructor(servers: Servers, access: Access) {
    this.#servers = servers;
    this.#access = access;
  }

  /** Null: the servers' own settings. Rejects if a server has not taken this change, or an earlier change or renewal. */
  set(setting: Setting | null): Promise<void> {
    const before = this.#current;
    if (setting === before) return this.#sent;
    clearInterval(this.#renewal);
    this.#current = setting;
    const isReplaced = before === null || (setting !== null && ownerOf(setting) === ownerOf(before));
    if (!isReplaced) this.#send(before, false);
    if (setting !== null) {
      this.#send(setting, true);
      this.#renewal = setInterval(() => this.#send(setting, true), RENEWAL_MILLIS).unref();
    }
    return this.#sent;
  }

  /** Takes the change back without waiting for the lease to end. That is left to the servers that do not answer. */
  async close(): Promise<void> {
    clearInterval(this.#renewal);
    await this.#sent.catch(() => {});
    if (this.#current !== null) await this.#tell(this.#current, false).catch(() => {});
  }

  #send(setting: Setting, isOn: boolean): void {
    this.#sent = this.#sent.then(() => this.#tell(setting, isOn));
    this.#sent.catch(() => {}); // the next `set` reports it
  }

  async #tell(setting: Setting, isOn: boolean): Promise<void> {
    const settings = isOn ? { [setting.option]: setting.value } : {};
    await allEnded(
      this.#servers[ownerOf(setting)].map((address) => overrideSettings(address, this.#access, settings, LEASE_MILLIS)),
    );
  }
}
