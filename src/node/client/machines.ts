/**
 * Implements `Client.machine`. Each shard has its own leader, so a client holds a further client for each shard of a
 * named machine. This file tells those clients what only shard 0 knows, and learns it from the statuses of its workers:
 *
 * - The numbers of a machine's shards. They are taken only from a committed configuration. An entry that is not
 *   committed can be lost, and another machine can then get the same numbers.
 * - Where to look for a shard's workers. Every process that serves a shard also runs a worker of shard 0, and the leader
 *   of shard 0 knows all those workers.
 * - Whether a machine was deleted. A shard's own servers cannot tell a deleted shard from a shard that has not started.
 *
 * Calls to a shard never wait for shard 0. A shard's client asks for news only while it finds no leader.
 */
import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { checkArgument, matching } from '../../base/options.ts';
import { isDeletedShard, MACHINE_NAME_PATTERN, machineNamed, shardsOfMachine } from '../../core/shards.ts';
import { hostAndPort } from '../../net/address.ts';
import type { WorkerStatus } from '../../net/status/status.ts';
import type { ShardSearch } from './leader-finder.ts';
import { type CallOptions, checkCallOptions } from './log-service.ts';
import { type Sharded, sharded } from './sharded.ts';

/** The shortest time between two requests for news, however many shards lack a leader. */
const NEWS_PAUSE_MILLIS = 250;
const MACHINE_NAME = matching('a letter followed by up to 63 letters, digits, `_` or `-`', MACHINE_NAME_PATTERN);

/** What this file needs from the client of shard 0. */
export interface FirstShard<Service> {
  /** The addresses of the workers that the client knows. */
  addresses(): readonly string[];
  /** Asks for statuses, moving towards the leader, until `whyNot` returns null for a status. */
  statusWhere(whyNot: (status: WorkerStatus) => string | null, options: CallOptions): Promise<WorkerStatus>;
  /** Makes the client of a shard, without connecting. */
  open(clusterId: string, shard: number, search: ShardSearch): Service;
  /** Closes the client of a shard. Its open and future calls reject with NO_SUCH_MACHINE and this message. */
  retire(service: Service, why: string): void;
}

const isCommitted = ({ commitIndex, configuration }: WorkerStatus): boolean =>
  configuration.index > 0 && commitIndex >= configuration.index;

export class Machines<Service> {
  readonly #first: FirstShard<Service>;
  /** The machines that were asked for, by the number of their first shard. A later namesake has another number. */
  readonly #opened = new Map<number, Sharded<Service>>();
  /** The workers that the leader of shard 0 has reported last. */
  #workers: readonly string[] = [];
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
    const machine = machineNamed(status.configuration, name);
    if (machine === undefined) throw noSuchMachine(name, status);
    let opened = this.#opened.get(machine.firstShard);
    if (opened === undefined) {
      const contacts = (): readonly string[] => [...new Set([...this.#first.addresses(), ...this.#workers])];
      const shards = shardsOfMachine(machine).map(({ shard, label }) =>
        this.#first.open(status.clusterId, shard, { label, contacts, askForNews: () => this.#askForNews() }),
      );
      opened = sharded(name, shards);
      this.#opened.set(machine.firstShard, opened);
    }
    return opened;
  }

  /** Any worker can say that a machine exists. Only the leader can say that it does not, because the others may lag. */
  #whyUndecided(status: WorkerStatus, name: string): string | null {
    this.#learn(status);
    if (!isCommitted(status)) return `worker ${status.workerId} does not know the committed list of machines yet`;
    if (status.role === 'leader' || machineNamed(status.configuration, name) !== undefined) return null;
    return `worker ${status.workerId} knows no machine called ${name}, and no leader has confirmed that there is none`;
  }

  #learn(status: WorkerStatus): void {
    if (status.role === 'leader') this.#workers = status.workers.map(({ address }) => hostAndPort(address));
    if (!isCommitted(status)) return;
    for (const [firstShard, { name, shards }] of this.#opened) {
      if (!isDeletedShard(status.configuration, firstShard)) continue;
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
