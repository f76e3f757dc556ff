/**
 * Lets a scribe that has moved to a new address find the workers. They still look for it at its old address, so the
 * scribe must connect to them. It asks the other scribes which workers they know, and also tries the workers that it
 * knew before the move. The leader then writes the new address into the configuration, which ends the search.
 */

import type { Alarms } from '../../base/alarms/alarms.ts';
import { periodicJob } from '../../base/alarms/periodic-job.ts';
import type { PeriodicTask, Rest } from '../../base/periodic-task.ts';
import { membersOf } from '../../core/quorum.ts';
import type { LoggedConfiguration, StorageUuid, WorkerIdentity } from '../../core/types.ts';
import { Peers } from '../../net/rpc/peers.ts';
import type { Access } from '../../net/security.ts';
import { type KnownWorkers, MAX_KNOWN_WORKERS } from './known-workers.ts';

const POLL_MILLIS = 1000;
/**
 * A scribe that has moved starts to search after this many polls that found no leader. If no worker at all is connected
 * to the scribe, one poll is enough.
 */
const POLLS_BEFORE_SEARCH = 5;

export interface Searching {
  readonly access: Access;
  readonly alarms: Alarms;
  /** Lets an idle scribe poll less often. It must allow that only while the scribe hears from a leader. */
  readonly rest: Rest;
  readonly storageUuid: StorageUuid;
  /** `host:port` at which this scribe can be reached now. */
  address(): string;
  configuration(): LoggedConfiguration;
  /** True if this scribe has a link to a leader. */
  isLed(): boolean;
  /** The workers that are connected to this scribe now. */
  workers(): readonly WorkerIdentity[];
  readonly known: KnownWorkers;
  /** Dials the workers at these addresses, and keeps the links open. */
  call(addresses: readonly string[]): void;
}

export class WorkerSearch {
  readonly #searching: Searching;
  readonly #peers: Peers;
  #polls: PeriodicTask | null = null;
  /** The number of consecutive polls that found this scribe at a new address and without a leader. */
  #pollsWithoutLeader = 0;
  /** True while this scribe dials workers itself. */
  #calls = false;
  #stopped = false;

  constructor(searching: Searching) {
    this.#searching = searching;
    this.#peers = new Peers(searching.access);
  }

  /** Starts polling. Call this once the port is open, because only then is the scribe's own address known. */
  start(): void {
    const { alarms, rest } = this.#searching;
    const failure = 'the scribe cannot search for the workers';
    this.#polls = periodicJob(alarms, failure, POLL_MILLIS, () => this.#poll(), rest);
  }

  stop(): void {
    this.#stopped = true;
    this.#peers.close();
    this.#polls?.stop();
  }

  async #poll(): Promise<void> {
    const { storageUuid, known } = this.#searching;
    const address = this.#searching.address();
    const members = membersOf(this.#searching.configuration().configuration);
    const hasMoved = members.some((member) => member.storageUuid === storageUuid && member.address !== address);
    const isLed = this.#searching.isLed();
    const workers = this.#searching.workers().map((worker) => worker.address);
    if (isLed) void known.note(workers);
    this.#pollsWithoutLeader = hasMoved && !isLed ? this.#pollsWithoutLeader + 1 : 0;
    if (!hasMoved && this.#calls) this.#call([]);
    const pollsBeforeSearch = workers.length === 0 ? 1 : POLLS_BEFORE_SEARCH;
    if (this.#pollsWithoutLeader < pollsBeforeSearch) return;
    const others = members.filter((member) => member.storageUuid !== storageUuid);
    const answers = await this.#peers.scribes(others.map((other) => other.address));
    const named = answers.flatMap(({ status }) => [
      ...(status.leader ? [status.leader] : []),
      ...(status.workers ?? []),
    ]);
    const found = new Set([...named.map((worker) => worker.address), ...known.addresses]);
    if (found.size > 0 && !this.#stopped) this.#call([...found].slice(0, MAX_KNOWN_WORKERS));
  }

  #call(addresses: readonly string[]): void {
    this.#calls = addresses.length > 0;
    this.#searching.call(addresses);
  }
}
