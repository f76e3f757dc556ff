/**
 * Serves named machines in one process. This is the main file of the folder.
 *
 * Each shard of a named machine has a worker of its own. Workers that shared an event loop would share its limits and its
 * failures, so each runs in a thread of its own, beside the thread of its state machine. `ServedMachines` lives in the
 * thread that has the process's port and its worker of shard 0. It learns from shard 0 which numbers the shards have,
 * creates the machines that the cluster lacks, and keeps one thread running for each shard.
 *
 * It never deletes a machine. If a machine was deleted, before or after this process has started, its calls are refused
 * and an alarm is raised. The other machines are served all the same.
 *
 * This class does not depend on `startNode`. To use it:
 *
 *     const source = portable(await sourceOf(moduleUrl, secrets, settings));           // ../machine-source.ts
 *     const machines = new ServedMachines({ machines: [{ name: 'seats', source, shards: 8 }], options: {}, log });
 *
 * Then pass `machines` as `WorkerRole.machines` to `Servers.start` (../by-peers.ts), which starts and stops it, and
 * includes it in `whyNotReady`. Without `Servers`, open a port with `openSharedPort(at, 'worker')`, launch the worker of
 * shard 0 on `port.worker`, and call `start` and `stop` yourself. If shard 0 has no state machine, launch its worker with
 * `machine: null`.
 *
 * - In this thread: shard-thread.ts supervises one shard's thread, and memory-quotas.ts divides the memory.
 * - In a shard's thread: shard-entry.ts loads shard-worker.ts.
 * - In the application's thread: options.ts reads the option `machines`, and handles.ts makes `node.machines`.
 */

import { setMaxListeners } from 'node:events';
import { availableParallelism } from 'node:os';
import { setTimeout } from 'node:timers/promises';
import { type Alarm, shown } from '../../base/alarms/alarms.ts';
import { UNSERVED_MACHINE } from '../../base/alarms/kinds.ts';
import { announceChange, nextChange } from '../../base/changes.ts';
import { systemClock } from '../../base/clock.ts';
import { Semaphore } from '../../base/concurrency.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { formatBytes } from '../../base/format.ts';
import type { Logger } from '../../base/log.ts';
import { isDeletedShard, labelOf, machineNamed, NAME_USED_UP } from '../../core/shards.ts';
import type { NamedMachine } from '../../core/types.ts';
import { Peers } from '../../net/rpc/peers.ts';
import type { FoundScribe } from '../../net/rpc/status-queries.ts';
import type { SharedPort } from '../../net/shared-port.ts';
import { listingIn } from '../../net/status/shard-reports.ts';
import type { IndexedConfiguration } from '../../net/status/status.ts';
import { noteServedShards } from '../../node/machine/memory/memory-gauge.ts';
import { limitBytes } from '../../node/machine/memory/process-memory.ts';
import type { WorkerNode } from '../../node/worker/node.ts';
import { createMachine, wasMachineDeleted } from '../../ops/operator/control/machines.ts';
import { encodeError } from '../channel/errors.ts';
import { type MemoryQuota, planMemory } from './memory-quotas.ts';
import type { Reports, ServedMachine, ShardEvent, ShardPlace, ShardState, ShardWorkerOptions } from './messages.ts';
import { ShardThread } from './shard-thread.ts';

/** How often the list of machines is read from the worker of shard 0: until it is first known, and afterwards. */
const LOOK_MILLIS = { first: 25, later: 1000 };
/** While the worker of shard 0 does not know the list, the scribes are asked for it at this interval. */
const ASK_MILLIS = 1000;
/** The deadline of one attempt to create a machine, and the pause after a failed attempt. */
const CREATION_MILLIS = { attempt: 5000, pause: 500 };

export interface ServedMachinesOptions {
  readonly machines: readonly ServedMachine[];
  readonly options: ShardWorkerOptions;
  readonly log: Logger;
  /** Receives what an application needs to call the shards. */
  tell?(name: string, position: number, event: ShardEvent): void;
}

/** What the shards share with the process's worker of shard 0. */
export interface MachinesBase {
  readonly worker: WorkerNode;
  readonly port: SharedPort;
  readonly place: ShardPlace;
}

/** A committed configuration of shard 0. A scribe does not tell `nextShard`. */
type Listing = IndexedConfiguration;

/** How far this process is with one machine. */
interface Progress {
  readonly wanted: ServedMachine;
  /** The number of the machine's first shard; null until the machine is known to exist. */
  firstShard: number | null;
  /** The index of the first listing that had the machine. A later listing without it proves its deletion. */
  listedAt: number;
  /** The threads of the served shards, by position. */
  readonly threads: Map<number, ShardThread>;
  /** Why the machine is not known to exist yet. */
  whyAbsent: string;
  /** True if the cluster has refused to create the machine, for example because some servers are too old. */
  isPostponed: boolean;
  /** Set if this process will never serve the machine, or never again. */
  end: ScriptoriumError | null;
}

const awaitsCreation = ({ firstShard, end }: Progress): boolean => firstShard === null && end === null;

const positionsOf = ({ shards, only }: ServedMachine): readonly number[] =>
  only ?? Array.from({ length: shards }, (_, position) => position);

function isMajorityOf({ scribes: voters }: Listing, answers: readonly FoundScribe[]): boolean {
  const heard = voters.filter(({ storageUuid }) => answers.some(({ status }) => status.storageUuid === storageUuid));
  return 2 * heard.length > voters.length;
}

export class ServedMachines {
  /**
   * Set if the cluster has one of the machines with another number of shards. That is a mistake in this process's
   * options, so the process never counts as ready. Its other machines are served all the same.
   */
  refusal: ScriptoriumError | null = null;
  readonly #options: ServedMachinesOptions;
  readonly #machines: readonly Progress[];
  readonly #stopping = new AbortController();
  /** Loading modules takes a whole core. Too many threads at once would delay the heartbeats of this process. */
  readonly #starts = new Semaphore(availableParallelism());
  /** The stops of the threads of deleted machines. */
  readonly #leaving: Promise<void>[] = [];
  #quotas: readonly MemoryQuota[] = [];
  #base!: MachinesBase;
  #givenScribes: readonly string[] = [];
  /** The addresses of the voters in the newest listing. All given scribes may have been replaced since the start. */
  #voters: readonly string[] = [];
  #listedIndex = 0;

  constructor(options: ServedMachinesOptions) {
    this.#options = options;
    setMaxListeners(0, this.#stopping.signal);
    const whyAbsent = 'this node does not know yet which machines the cluster has';
    this.#machines = options.machines.map((wanted) => ({
      wanted,
      firstShard: null,
      listedAt: Number.POSITIVE_INFINITY,
      threads: new Map(),
      whyAbsent,
      isPostponed: false,
      end: null,
    }));
  }

  /** Begins to serve the machines, and returns at once. Failures become alarms of the worker of shard 0. */
  start(base: MachinesBase): void {
    if (this.#stopping.signal.aborted) return;
    const { machines, log } = this.#options;
    const { worker } = base;
    this.#base = base;
    worker.awaitedShards = () => this.awaitedShards;
    this.#givenScribes = base.place.scribes;
    const { quotas, budgetBytes, promisedBytes } = planMemory(machines, limitBytes(), !worker.isIdle);
    this.#quotas = quotas;
    noteServedShards();
    if (promisedBytes > budgetBytes)
      log.warn(
        { quotas: formatBytes(promisedBytes), room: formatBytes(budgetBytes) },
        'the memory quotas of the shards add up to more than this process has room for, so shards that grow may fill ' +
          'it for all; give the process more memory, serve fewer shards, or lower `memoryBytes`',
      );
    const { credentials } = worker.security;
    const unwatch = credentials?.onChange(() => {
      for (const { thread } of this.#served) thread.post({ kind: 'credentials', credentials: credentials.copy });
    });
    this.#stopping.signal.addEventListener('abort', () => unwatch?.());
    void this.#watchList();
  }

  /**
   * Returns why a rollout must not go past this process yet, or null. Each shard must have been ready once. Its later
   * troubles do not count, because a load balancer would otherwise take all nodes away from all shards. Nor does a
   * postponed creation count, because the rollout may be what upgrades the servers that postpone it.
   */
  whyNotReady(): string | null {
    if (this.refusal !== null) return this.refusal.message;
    const absent = this.#machines.find((progress) => awaitsCreation(progress) && !progress.isPostponed);
    if (absent !== undefined) return `the machine ${absent.wanted.name} is not ready: ${absent.whyAbsent}`;
    const late = this.#served.find(({ thread }) => !thread.hasSettled);
    if (late === undefined) return null;
    // Every worker reports this code until the first answer of a scribe, so it is no sign of an outage here.
    const why = late.thread.notReady?.replace(/^UNREACHABLE: /, '');
    return `the shard ${late.label} is not ready: ${why}`;
  }

  /** The labels of the shards that `whyNotReady` waits for. `scriptorium status` fails while there are any. */
  get awaitedShards(): readonly string[] {
    return this.#machines.flatMap((progress) => {
      const { wanted, threads, isPostponed, end } = progress;
      const isDeleted = end?.code === 'CLOSED';
      if (isDeleted || (isPostponed && awaitsCreation(progress))) return [];
      return positionsOf(wanted)
        .filter((position) => threads.get(position)?.hasSettled !== true)
        .map((position) => labelOf(wanted, position));
    });
  }

  /** The state of each shard that this process is meant to serve. */
  get states(): readonly ShardState[] {
    return this.#machines.flatMap(({ wanted, threads, end, whyAbsent }) =>
      positionsOf(wanted).map((position) => {
        const thread = threads.get(position);
        const notReady = thread === undefined ? (end?.message ?? whyAbsent) : thread.notReady;
        return { label: labelOf(wanted, position), notReady, leader: thread?.view.leader ?? null };
      }),
    );
  }

  /** The alarms of the shards' workers. Each subject ends with the shard's label. */
  get alarms(): readonly Alarm[] {
    return this.#served.flatMap(({ thread }) => thread.view.alarms);
  }

  /** True while a ready shard may still deploy the code that this process was started with. */
  get isDeploying(): boolean {
    return this.#served.some(
      ({ thread }) => thread.notReady === null && (thread.view.code?.state ?? 'waiting') === 'waiting',
    );
  }

  /** Asks the worker of each shard for its status or its metrics. Shards that do not answer are left out. */
  async reports<Name extends keyof Reports>(name: Name): Promise<{ label: string; report: Reports[Name] }[]> {
    const ask = async ({ label, thread }: { label: string; thread: ShardThread }) => {
      const report = await thread.report(name);
      return report === null ? [] : [{ label, report: report as Reports[Name] }];
    };
    return (await Promise.all(this.#served.map(ask))).flat();
  }

  /** Sets new addresses at which the workers look for scribes. */
  setScribeAddresses(scribes: readonly string[]): void {
    this.#givenScribes = scribes;
    for (const { thread } of this.#served) thread.post({ kind: 'scribes', scribes });
  }

  /** Lets each shard's worker transfer its leadership, and resolves when all threads have ended. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    announceChange();
    await Promise.all([...this.#leaving, ...this.#served.map(({ thread }) => thread.stop(true))]);
  }

  get #scribes(): readonly string[] {
    return [...new Set([...this.#givenScribes, ...this.#voters])];
  }

  get #served(): { readonly label: string; readonly thread: ShardThread }[] {
    return this.#machines.flatMap(({ wanted, threads }) =>
      [...threads].map(([position, thread]) => ({ label: labelOf(wanted, position), thread })),
    );
  }

  /**
   * Follows the committed list of machines. An uncommitted entry would not do: if it is lost, another machine may get its
   * shard numbers. The scribes know the list too, so the shards start even while shard 0 is halted or has no leader.
   */
  async #watchList(): Promise<void> {
    const { worker, place } = this.#base;
    const { signal } = this.#stopping;
    const peers = new Peers({ clusterId: place.clusterId, security: worker.security }, signal);
    let askAt = systemClock.now() + ASK_MILLIS;
    while (!signal.aborted) {
      const { isCurrent, committedConfiguration: own } = worker.summary;
      if (isCurrent && own !== undefined) this.#listed({ ...own.configuration, index: own.id.index });
      else if (systemClock.now() >= askAt || (worker.isDormant && this.#listedIndex === 0)) {
        const answers = await peers.scribes(this.#scribes).catch(() => []);
        const [newest] = answers.flatMap(({ status }) => listingIn(status) ?? []).sort((a, b) => b.index - a.index);
        if (newest !== undefined && newest.index > this.#listedIndex) this.#noteVoters(newest);
        // A single scribe may have been down, and so may not know of a deletion or a creation yet.
        if (newest !== undefined && isMajorityOf(newest, answers)) this.#listed(newest);
        askAt = systemClock.now() + ASK_MILLIS;
      }
      await nextChange(this.#listedIndex === 0 ? LOOK_MILLIS.first : LOOK_MILLIS.later);
    }
    peers.close();
  }

  #noteVoters({ scribes }: Listing): void {
    this.#voters = scribes.map(({ address }) => address);
  }

  #listed(listing: Listing): void {
    if (listing.index <= this.#listedIndex || this.#stopping.signal.aborted) return;
    const isFirst = this.#listedIndex === 0;
    this.#listedIndex = listing.index;
    this.#noteVoters(listing);
    this.#base.worker.listing = listing;
    for (const progress of this.#machines) {
      const { wanted, firstShard, listedAt, end } = progress;
      const machine = machineNamed(listing, wanted.name);
      if (end !== null) continue;
      if (firstShard === null && machine !== undefined) this.#found(progress, machine);
      if (machine !== undefined && machine.firstShard === progress.firstShard)
        progress.listedAt = Math.min(listedAt, listing.index);
      else if (firstShard !== null && (listing.index > listedAt || isDeletedShard(listing, firstShard)))
        this.#deleted(progress);
    }
    if (isFirst) void this.#createMissing();
  }

  /** Creates the machines that the cluster lacks. Other nodes may do the same, because a repeat changes nothing. */
  async #createMissing(): Promise<void> {
    const { signal } = this.#stopping;
    const isMissing = (progress: Progress): boolean => awaitsCreation(progress) && !signal.aborted;
    for (const progress of this.#machines) if (isMissing(progress)) this.#wait(progress, 'it is being created');
    while (this.#machines.some(isMissing)) {
      for (const progress of this.#machines) if (isMissing(progress)) await this.#create(progress);
      if (this.#machines.some(isMissing)) await setTimeout(CREATION_MILLIS.pause, null, { signal }).catch(() => {});
    }
  }

  async #create(progress: Progress): Promise<void> {
    const { worker, place } = this.#base;
    const { name, shards, quotaBytes } = progress.wanted;
    const contacts = { clusterId: place.clusterId, security: worker.security, scribes: this.#scribes, workers: [] };
    const options = { deadlineMillis: CREATION_MILLIS.attempt };
    const isOver = (): boolean => !awaitsCreation(progress) || this.#stopping.signal.aborted;
    try {
      const machine = await createMachine(contacts, { name, shards, quotaBytes }, options);
      if (!isOver()) this.#found(progress, machine);
    } catch (cause) {
      const isRefused = isScriptoriumError(cause) && cause.code === 'CHANGE_REFUSED';
      const isDeleted = isRefused && (await wasMachineDeleted(contacts, name, options).catch(() => false));
      if (isDeleted && !isOver()) return this.#deleted(progress);
      // If another node has just created the machine with another number of shards, the next listing shows that.
      if (isRefused) await setTimeout(LOOK_MILLIS.later, null, { signal: this.#stopping.signal }).catch(() => {});
      if (isOver()) return;
      progress.isPostponed ||= isRefused;
      this.#wait(progress, `it cannot be created yet: ${shown(cause)}`);
      worker.alarms.raise(UNSERVED_MACHINE, `the machine ${name} cannot be created yet: ${shown(cause)}`, {
        key: name,
      });
    }
  }

  #wait(progress: Progress, why: string): void {
    progress.whyAbsent = why;
    this.#tellAll(progress, { kind: 'waiting', why });
    announceChange();
  }

  #found(progress: Progress, { name, firstShard, shards }: NamedMachine): void {
    const { wanted, threads } = progress;
    progress.firstShard = firstShard;
    this.#base.worker.alarms.clear(UNSERVED_MACHINE, name);
    if (shards === wanted.shards)
      for (const position of positionsOf(wanted)) threads.set(position, this.#run(progress, firstShard, position));
    else {
      const message =
        `the machine ${name} was created with shards: ${shards}, and cannot be served with ${wanted.shards}, because ` +
        `its keys would move to other shards; start again with ${shards}, or create a machine with another name`;
      const refusal = new ScriptoriumError('BAD_OPTION', message);
      this.refusal ??= refusal;
      this.#end(progress, refusal);
    }
    announceChange();
  }

  #run(progress: Progress, firstShard: number, position: number): ShardThread {
    const { wanted } = progress;
    const { worker, port, place } = this.#base;
    const { options, log, tell } = this.#options;
    const { memoryBytes, resourceLimits } = this.#quotas[this.#machines.indexOf(progress)]!;
    const { receives = [], shards } = wanted;
    const receiving = { receives, name: wanted.name, position, shards };
    const shard = firstShard + position;
    const share = port.share('worker', shard);
    tell?.(wanted.name, position, { kind: 'waiting', why: 'its thread is starting' });
    return new ShardThread({
      label: labelOf(wanted, position),
      share,
      starts: this.#starts,
      alarms: worker.alarms,
      log,
      data: () => ({
        shard,
        source: {
          ...wanted.source,
          memoryBytes,
          resourceLimits: { ...resourceLimits, ...wanted.source.resourceLimits },
        },
        options: { ...options, ...place, scribes: this.#scribes, receiving, shardLabel: labelOf(wanted, position) },
        isOnlyRole: share.isOnlyRole,
        insecure: worker.security.insecure,
        credentials: worker.security.credentials?.copy ?? null,
        commandMemory: wanted.commandMemories?.[position],
      }),
      tell: (event) => tell?.(wanted.name, position, event),
    });
  }

  #deleted(progress: Progress): void {
    const message =
      `the machine ${progress.wanted.name} ${NAME_USED_UP}; take it out of this process's options, ` +
      'or give it another name there to create an empty machine';
    for (const thread of progress.threads.values()) this.#leaving.push(thread.stop(false, message));
    progress.threads.clear();
    this.#end(progress, new ScriptoriumError('CLOSED', message));
    announceChange();
  }

  #end(progress: Progress, error: ScriptoriumError): void {
    progress.end = error;
    this.#tellAll(progress, { kind: 'refused', error: encodeError(error) });
    this.#base.worker.alarms.raise(UNSERVED_MACHINE, error.message, { key: progress.wanted.name });
  }

  #tellAll({ wanted }: Progress, event: ShardEvent): void {
    for (const position of positionsOf(wanted)) this.#options.tell?.(wanted.name, position, event);
  }
}
