/**
 * The state of one simulated run: virtual time, the network, the scribes with their disks, the workers, the committed
 * log, and the answers that clients got. The phases of run.ts, the faults and the scenarios act on it from outside.
 */

import type { Message, PeerKey } from '../../src/core/messages.ts';
import type { Configuration, LoggedConfiguration } from '../../src/core/types.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { encodeConfigurationBatch } from '../../src/wire/batch/batch.ts';
import { includes } from './agreement.ts';
import type { Cores } from './cores.ts';
import { Disk, Image, type ScribeDisk } from './disk.ts';
import { Ghost } from './ghost.ts';
import { idOf, LogTree } from './log-tree.ts';
import { Network } from './network.ts';
import { Operations } from './operations.ts';
import { makePlan, type Plan, type Span } from './plan.ts';
import { Rules } from './rules.ts';
import { Schedule } from './schedule.ts';
import { ScribeHost, type ScribeSite } from './scribe-host.ts';
import { describeMessage, type Trace } from './trace.ts';
import { WorkerHost } from './worker-host.ts';

/** How long a worker takes to start again. */
const RESTART_MILLIS = 5;

/** Where a worker is meant to run. */
export interface WorkerSite {
  readonly workerId: string;
  process: WorkerHost | null;
  /** An older process with the same id, which was taken for dead and still runs. */
  duplicate: WorkerHost | null;
}

export class World {
  readonly random: Random;
  readonly plan: Plan;
  readonly cores: Cores;
  readonly schedule = new Schedule();
  readonly network: Network;
  readonly tree = new LogTree();
  readonly rules: Rules;
  readonly operations = new Operations();
  /** Every scribe of the run, including those that were removed. */
  readonly scribes: ScribeSite[];
  readonly workers: readonly WorkerSite[];
  /** How often each rare branch was reached. */
  readonly reached = new Map<string, number>();
  /** How long a write or a read of a disk takes now. */
  diskDelays: Span;
  /** Sites whose disk is slow now. */
  readonly slowDisks = new Set<string>();
  faultsOver = false;
  readonly #trace: Trace | null;

  constructor(seed: number, cores: Cores, trace: Trace | null, adapt: (plan: Plan) => Plan = (plan) => plan) {
    this.random = new Random(seed);
    this.plan = adapt(makePlan(seed, this.random.fork()));
    this.cores = cores;
    this.#trace = trace;
    this.diskDelays = this.plan.disk;
    this.network = new Network(this.schedule, this.random.fork(), this.plan.network);
    const members = Array.from({ length: this.plan.scribes }, (_, at) => {
      const scribeId = String.fromCharCode(97 + at);
      return { scribeId, storageUuid: this.random.hex128(), address: `${scribeId}:1` };
    });
    const { quorums } = this.plan;
    const configuration: Configuration = quorums === null ? { scribes: members } : { scribes: members, quorums };
    // What formatting writes on every disk: the configuration as entry 1, of term 1.
    const first = this.tree.grow(
      encodeConfigurationBatch({ term: 1, firstIndex: 1, timestampMillis: 0 }, configuration),
      null,
      [],
    );
    this.rules = new Rules(new Ghost(first));
    this.scribes = members.map(({ scribeId, storageUuid }) => {
      const image = new Image({ term: 1, votedFor: null }, [first], { index: 0, term: 0 });
      return {
        scribeId,
        storageUuid,
        disk: this.newDisk(image, scribeId, storageUuid),
        process: null,
        isAmnesiac: false,
        gone: false,
      };
    });
    this.workers = Array.from({ length: this.plan.workers }, (_, at) => ({
      workerId: `w${at}`,
      process: null,
      duplicate: null,
    }));
  }

  /** Returns a new disk that holds `image`. */
  newDisk(image: Image, scribeId: string, storageUuid: string): ScribeDisk {
    return this.cores.newDisk?.(image, this.tree, scribeId, storageUuid) ?? new Disk(image);
  }

  startAll(): void {
    for (const site of this.scribes) this.startScribe(site);
    for (const site of this.workers) this.startWorker(site);
  }

  startScribe(site: ScribeSite): void {
    if (site.gone) return;
    if (site.disk.opens) site.process ??= new ScribeHost(this, site);
    else this.reach('start refused for want of room');
  }

  addScribe(site: ScribeSite): void {
    this.scribes.push(site);
  }

  /** The newest committed configuration. */
  get members(): Configuration {
    return this.rules.ghost.configurations[0] as Configuration;
  }

  isMember(storageUuid: string): boolean {
    return includes(this.members, storageUuid);
  }

  /**
   * The scribes that a new worker is given: the newest committed configuration, or sometimes the previous one (R28).
   */
  #contact(): LoggedConfiguration {
    const [newest, before] = this.rules.ghost.configurations as [Configuration, Configuration | undefined];
    const configuration = this.faultsOver || before === undefined || this.random.chance(0.7) ? newest : before;
    return { id: { index: 0, term: 0 }, configuration };
  }

  /** Starts the worker, unless it is running. `needed` is the index that its snapshot should cover. */
  startWorker(site: WorkerSite, needed = 0): void {
    if (site.process !== null) return;
    const contact = this.#contact();
    const first = this.#firstReached(contact, needed);
    const snapshot = first === null || first.disk.image.base === null ? null : first.disk.image.snapshot;
    if (snapshot !== null) this.reach('worker starts from a snapshot');
    const outdated = (dropped: number): void => {
      this.reach('worker needs a newer snapshot');
      this.trace(() => `${site.workerId} ends: the log is dropped up to ${dropped}`);
      this.schedule.after(RESTART_MILLIS, () => {
        if (site.duplicate === host) this.#endDuplicate(site);
        if (site.process !== host) return;
        this.stopWorker(site, false);
        this.startWorker(site, dropped);
      });
    };
    const host = new WorkerHost(this, {
      workerId: site.workerId,
      incarnation: this.random.hex128(),
      contact: snapshot === null ? contact : (first?.process?.core.peers ?? contact),
      snapshot,
      outdated,
    });
    site.process = host;
  }

  #endDuplicate(site: WorkerSite): void {
    site.duplicate?.crash(false);
    site.duplicate = null;
  }

  /** The scribe that a new worker reaches first. It has the whole log, or the snapshot with which its log starts. */
  #firstReached({ configuration }: LoggedConfiguration, needed: number): ScribeSite | null {
    const reached = this.scribes.filter(
      ({ process, disk, storageUuid }) =>
        process !== null && includes(configuration, storageUuid) && idOf(disk.image.base).index >= needed,
    );
    return reached.some(({ disk }) => disk.image.base !== null) ? this.random.pick(reached) : null;
  }

  /**
   * Restarts each worker that knows none of the current members, with a newer list of scribes, as an operator would.
   */
  rescueWorkers(): void {
    for (const site of this.workers) {
      const known = site.process?.core.scribes ?? [];
      if (site.process === null || known.some(({ storageUuid }) => this.isMember(storageUuid))) continue;
      this.reach('worker left behind');
      this.stopWorker(site, false);
      this.startWorker(site);
    }
  }

  stopWorker(site: WorkerSite, late: boolean): void {
    site.process?.crash(late);
    site.process = null;
  }

  get liveWorkers(): readonly WorkerHost[] {
    const live: WorkerHost[] = [];
    for (const { process, duplicate } of this.workers) {
      if (process !== null) live.push(process);
      if (duplicate !== null) live.push(duplicate);
    }
    return live;
  }

  /** The worker that leads the highest term, if any does. */
  get leader(): WorkerHost | null {
    let best: WorkerHost | null = null;
    for (const host of this.liveWorkers) {
      if (host.core.role === 'leader' && host.core.term > (best?.core.term ?? 0)) best = host;
    }
    return best;
  }

  reach(branch: string): void {
    this.reached.set(branch, (this.reached.get(branch) ?? 0) + 1);
  }

  trace(text: () => string): void {
    this.#trace?.add(this.schedule.now, text());
  }

  nameOf(key: PeerKey): string {
    const scribe = this.scribes.find(({ storageUuid }) => key === `scribe:${storageUuid}`);
    if (scribe !== undefined) return scribe.scribeId;
    const worker = this.liveWorkers.find((host) => host.key === key);
    return `${worker?.site ?? 'w?'}:${key.slice(7, 11)}`;
  }

  describe(message: Message): string {
    return describeMessage(message);
  }
}
