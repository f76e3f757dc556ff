/**
 * Implements `Client.machine`. Each shard has its own leader, so a client holds a further client for each shard of a
 * named machine. This file tells those clients what only shard 0 knows, and learns it from the statuses of its workers:
 *
 * - The numbers of a machine's shards. They are taken only from a committed configuration. An entry that is not
 *   committed can be lost, and another machine can then get the same numbers.
 * - Where to look for a shard's workers. Every process that serves a shard also runs a worker of shard 0, and the leader
 *   of shard 0 knows most of those workers. It does not know the dormant ones (../worker/idle-host.ts), so the shard's
 *   client also asks the scribes.
 * - Whether a machine was deleted. A shard's own servers cannot tell a deleted shard from a shard that has not started.
 *
 * Calls to a shard never wait for shard 0. A shard's client asks for news only while it finds no leader.
 */
import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { checkArgument, matching } from '../../base/options.ts';
import { isDeletedShard, MACHINE_NAME_PATTERN, machineNamed, shardsOfMachine } from '../../core/shards.ts';
import { hostAndPort } from '../../net/address.ts';
import type { IndexedConfiguration, ScribeStatus, WorkerStatus } from '../../net/status/status.ts';
import type { ShardSearch } from './leader-finder.ts';
import { type CallOptions, checkCallOptions } from './log-service.ts';
import { type Sharded, sharded } from './sharded.ts';

/** The shortest time between two requests for news, however many shards lack a leader. */
const NEWS_PAUSE_MILLIS = 250;
/** The shortest time between two questions to a scribe about one shard. Each question opens a connection. */
const SCRIBE_PAUSE_MILLIS = 500;
const MACHINE_NAME = matching('a letter followed by up to 63 letters, digits, `_` or `-`', MACHINE_NAME_PATTERN);

/** What this file needs from the client of shard 0. */
export interface FirstShard<Service> {
  /** The addresses of the workers that the client knows. */
  addresses(): readonly string[];
  /** Asks for statuses, moving towards the leader, until `whyNot` returns null for a status. */
  statusWhere(whyNot: (status: WorkerStatus) => string | null, options: CallOptions): Promise<WorkerStatus>;
  /** Resolves with a scribe's status for a shard, or with null if the scribe is silent or must not be asked. */
  scribeStatus(address: string, shard: number): Promise<ScribeStatus | null>;
  /** Makes the client of a shard, without connecting. */
  open(clusterId: string, shard: number, search: ShardSearch): Service;
  /** Closes the client of a shard. Its open and future calls reject with NO_SUCH_MACHINE and this message. */
  retire(service: Service, why: string): void;
}

const committedIn = ({ commitIndex, configuration, listing }: WorkerStatus): IndexedConfiguration | undefined =>
  configuration.index > 0 && commitIndex >= configuration.index ? configuration : listing;

export class Machines<Service> {
  readonly #first: FirstShard<Service>;
  /** The machines that were asked for, by the number of their first shard. */
  readonly #opened = new Map<number, Sharded<Service>>();
  /** The workers that the leader of shard 0 has reported last. */
  #workers: readonly string[] = [];
  /** The newest committed configuration of shard 0 that a worker has reported. */
  #newest: IndexedConfiguration | undefined;
  #newsDueAt = Number.NEGATIVE_INFINITY;

  constructor(first: FirstShard<Service>) {
    this.#first = first;
  }

  /** The clients of all shards that are open. */
  get shards(): Service[] {
    return [...this.#opened.values()].flatMap(({ shards }) => shards);
  }

  async find(name: string, options: CallOptions): Promise<Sharded<Service>> {
    checkArgument('name', name, MACHINE_NAME);
    checkCallOptions(options);
    const status = await this.#first.statusWhere((seen) => this.#whyUndecided(seen, name), options);
    const machine = machineNamed(committedIn(status)!, name);
    if (machine === undefined) throw noSuchMachine(name, status);
    let opened = this.#opened.get(machine.firstShard);
    if (opened === undefined) {
      const shards = shardsOfMachine(machine).map(({ shard, label }) =>
        this.#first.open(status.clusterId, shard, this.#searchFor(shard, label)),
      );
      opened = sharded(name, shards);
      this.#opened.set(machine.firstShard, opened);
    }
    return opened;
  }

  #searchFor(shard: number, label: string): ShardSearch {
    let told: readonly string[] = [];
    let turn = shard;
    let dueAt = Number.NEGATIVE_INFINITY;
    const askNextScribe = async (): Promise<void> => {
      const { scribes = [] } = this.#newest ?? {};
      if (systemClock.now() < dueAt || scribes.length === 0) return;
      dueAt = systemClock.now() + SCRIBE_PAUSE_MILLIS;
      const status = await this.#first.scribeStatus(scribes[turn++ % scribes.length]!.address, shard);
      if (status !== null)
        told = [status.leader ?? [], status.workers].flat().map(({ address }) => hostAndPort(address));
    };
    return {
      label,
      contacts: () => [...new Set([...this.#first.addresses(), ...this.#workers, ...told])],
      askForNews: () => {
        this.#askForNews();
        askNextScribe().catch(() => {}); // a malformed status counts as no answer
      },
    };
  }

  /** Any worker can say that a machine exists. Only the leader can say that it does not, because the others may lag. */
  #whyUndecided(status: WorkerStatus, name: string): string | null {
    this.#learn(status);
    const committed = committedIn(status);
    if (committed === undefined) return `worker ${status.workerId} does not know the committed list of machines yet`;
    if (status.role === 'leader' || machineNamed(committed, name) !== undefined) return null;
    return `worker ${status.workerId} knows no machine called ${name}, and no leader has confirmed that there is none`;
  }

  #learn(status: WorkerStatus): void {
    if (status.role === 'leader') this.#workers = status.workers.map(({ address }) => hostAndPort(address));
    const committed = committedIn(status);
    if (committed === undefined) return;
    if (committed.index > (this.#newest?.index ?? 0)) this.#newest = committed;
    for (const [firstShard, { name, shards }] of this.#opened) {
      if (!isDeletedShard(committed, firstShard)) continue;
      this.#opened.delete(firstShard);
      for (const shard of shards) this.#first.retire(shard, `the machine ${name} was deleted, with all its data`);
    }
  }

  /** Fetches a status in the background. A failure needs no report, because the waiting calls have their own errors. */
  #askForNews(): void {
    if (systemClock.now() < this.#newsDueAt) return;
    this.#newsDueAt = Number.POSITIVE_INFINITY;
    let answers = 0;
    const whyNot = (status: WorkerStatus): string | null => {
      this.#learn(status);
      // Try the leader only once, because there may be none, or this client may be unable to reach it.
      return status.role === 'leader' || ++answers > 1 ? null : `worker ${status.workerId} does not lead`;
    };
    const pause = (): void => {
      this.#newsDueAt = systemClock.now() + NEWS_PAUSE_MILLIS;
    };
    this.#first.statusWhere(whyNot, {}).then(pause, pause);
  }
}

function noSuchMachine(name: string, { configuration: { machines = [] } }: WorkerStatus): ScriptoriumError {
  const names = machines.map((machine) => machine.name).join(', ');
  const known = names === '' ? 'it has no named machines' : `its machines are ${names}`;
  return new ScriptoriumError('NO_SUCH_MACHINE', `this cluster has no machine called ${name}; ${known}`);
}
