/**
 * Observes the servers of a stress run for its report: their hosts and disks, the noise on those hosts, their memory, and
 * what they went through in each fault. The servers are asked for all this, because they may run on other machines.
 */
import { formatCounted } from '../../base/format.ts';
import { workerAt } from '../../net/address.ts';
import type { ScribeStatus, WorkerStatus } from '../../net/status/status.ts';
import { answered, type ClusterStatus, ClusterWatch } from '../../ops/operator/monitor/cluster-status.ts';
import { overviewOf } from '../../ops/operator/monitor/overview.ts';
import { HostObserver } from '../load/host-observer.ts';
import { NoiseWatch } from '../load/noise.ts';
import type { Reading } from '../load/utilization.ts';
import type { Target } from './target.ts';
import type { Observed } from './timeline.ts';

/**
 * The resident memory of this process, of the largest worker and of the largest scribe, `seconds` after the run began.
 * `workerBytes` or `scribeBytes` is null if no server of that kind has answered.
 */
type MemorySample = Readonly<
  Record<'seconds' | 'ownBytes', number> & Record<'workerBytes' | 'scribeBytes', number | null>
>;

interface ServerEvent {
  /** The time of the event, in seconds since the run began. */
  readonly seconds: number;
  readonly kind: string;
  /** A short name of the event. `text` is its full description. */
  readonly label: string;
  readonly text: string;
}

const ANSWER_MILLIS = 2000;
const KEPT_EVENTS = 2000;

const shardsIn = (cluster: ClusterStatus): ClusterStatus[] => [
  cluster,
  ...(cluster.shards ?? []).map((it) => it.status),
];

const isWhole = ({ damaged, objects, dataBlobs }: ScribeStatus): boolean =>
  damaged.length + objects.damaged.length + objects.missing.length + dataBlobs.damaged + dataBlobs.missing === 0;

/**
 * A server gives the ages of its events as of its answer, which can come seconds after the question on a busy host. An
 * election would then seem to precede its fault. This function counts all ages from `wallMillis` on the local clock.
 */
function asOf(wallMillis: number, cluster: ClusterStatus): ClusterStatus {
  const shifted = <Status extends ScribeStatus | WorkerStatus>(status: Status, id: string): Status => {
    const clock = cluster.clocks.find(({ server }) => server === id);
    const lateMillis = clock === undefined ? 0 : status.host.wallMillis - clock.aheadMillis - wallMillis;
    const { history } = status;
    const events = history.events.map((event) => ({ ...event, ageMillis: event.ageMillis - lateMillis }));
    return { ...status, history: { ...history, events, runsMillis: history.runsMillis - lateMillis } };
  };
  return {
    ...cluster,
    scribes: cluster.scribes.map((it) => (answered(it) ? shifted(it, it.scribeId) : it)),
    workers: cluster.workers.map((it) => shifted(it, it.workerId)),
    ...(cluster.shards && { shards: cluster.shards.map((it) => ({ ...it, status: asOf(wallMillis, it.status) })) }),
  };
}

export class ServerWatch {
  /** The scribes' reasons why their disks may lose writes in a power cut. */
  readonly diskWarnings = new Set<string>();
  readonly #target: Target;
  readonly #observer: HostObserver;
  readonly #watch = new ClusterWatch(ANSWER_MILLIS);
  readonly #noise = new NoiseWatch(this);
  readonly #memory: MemorySample[] = [];
  #events: ServerEvent[] = [];
  #drives: string[] = [];
  #readings: readonly Reading[] = [];
  #isSampling = false;
  /** The latest status, and when it was asked for. */
  #latest: { readonly seconds: number; readonly cluster: ClusterStatus } | null = null;
  /** The status at the end of the previous phase. */
  #previous: { readonly seconds: number; readonly cluster: ClusterStatus } | null = null;

  constructor(target: Target) {
    this.#target = target;
    this.#observer = new HostObserver(target.access, target.hostNames ?? {});
  }

  get found() {
    return {
      /** Each drive with its host and its scribes at the start, in words. */
      drives: this.#drives,
      noise: this.#noise.found,
      memory: this.#memory,
      /** The latest events that the servers recorded, oldest first. */
      events: this.#events,
      /** The shortest round trip from this process to a server. Null until a server has answered. */
      roundTripMillis: this.#observer.roundTripMillis,
    };
  }

  /** The ids of the scribes whose disks were full at the latest `poll`. */
  get fullScribes(): string[] {
    const scribes = this.#latest?.cluster.scribes.filter(answered) ?? [];
    return scribes.filter(({ noSpace }) => noSpace).map(({ scribeId }) => scribeId);
  }

  get #scribes(): string[] {
    return this.#latest?.cluster.scribes.map(({ address }) => address) ?? [];
  }

  /** Finds the scribes and their drives. */
  async open(): Promise<void> {
    await this.poll(0);
    this.#previous = this.#latest;
    const drives = new Map<string, number>();
    for (const { address, host, disk, durabilityWarning } of this.#latest!.cluster.scribes.filter(answered)) {
      const where = `${this.#observer.hostAt(address)} (${formatCounted(host.cores, 'core')})`;
      const drive = `${where}, ${disk.fileSystem} on ${disk.device ?? 'an unnamed drive'}`;
      if (durabilityWarning) this.diskWarnings.add(`On ${this.#observer.hostAt(address)}: ${durabilityWarning}`);
      drives.set(drive, (drives.get(drive) ?? 0) + 1);
    }
    this.#drives = [...drives].map(([drive, count]) => (count > 1 ? `${drive}, shared by ${count} scribes` : drive));
  }

  close(): void {
    this.#observer.close();
  }

  /** Asks all servers for their status. Resolves to true if no scribe knows of anything that it lacks or must repair. */
  async poll(seconds: number): Promise<boolean> {
    const { access, workers } = this.#target;
    const cluster = asOf(Date.now(), await this.#watch.poll({ access, workers, scribes: this.#scribes }));
    this.#latest = { seconds, cluster };
    return shardsIn(cluster).every(({ scribes }) => scribes.every((it) => answered(it) && isWhole(it)));
  }

  /** Reads the counters of this process, and of each server that answers. */
  async readings(): Promise<Reading[]> {
    const scribes = this.#scribes;
    const servers = new Set([...this.#target.workers.map(workerAt), ...scribes]);
    const all = [...servers].map((it) => this.#observer.read(it, it, scribes.includes(it) ? ['scribe'] : []));
    this.#readings = (await Promise.all(all)).flat();
    return [...this.#readings, this.#observer.readOwn()];
  }

  /** Samples the noise, unless the previous sample still waits for a server. */
  async sample(): Promise<void> {
    if (this.#isSampling) return;
    this.#isSampling = true;
    await this.#noise.sample();
    this.#isSampling = false;
  }

  /**
   * Keeps the events of the latest `poll`, and returns what has changed since the previous phase. Call it after each
   * phase, because a server forgets its events when the next fault restarts it.
   */
  closePhase(): Observed {
    const { seconds, cluster } = this.#latest!;
    const previous = this.#previous!;
    this.#previous = this.#latest;
    const events = overviewOf(cluster)
      .events.map(({ ageMillis, kind, label, text }) => ({ seconds: seconds - ageMillis / 1000, kind, label, text }))
      .filter((it) => it.seconds > previous.seconds && it.kind !== 'outage') // the clients measure outages themselves
      .reverse();
    this.#events = [...this.#events, ...events].slice(-KEPT_EVENTS);
    const startsOf = (servers: readonly (ScribeStatus | WorkerStatus)[]): (number | null)[] =>
      servers
        .map(({ history }) => seconds - history.runsMillis / 1000)
        .map((at) => (at > previous.seconds ? at : null));
    const before = shardsIn(previous.cluster);
    // A server that has restarted reports the old leader as news. Only a new term proves a change.
    const hasNewTerm = shardsIn(cluster).some(({ term }, at) => term > (before[at]?.term ?? term));
    const scribes = shardsIn(cluster).flatMap((shard) => shard.scribes.filter(answered));
    const largest = (of: (scribe: ScribeStatus) => number): number => Math.max(0, ...scribes.map(of));
    return {
      hasNewTerm,
      leaders: events
        .filter(({ kind }) => hasNewTerm && kind === 'leader')
        .map(({ seconds, text }) => ({ seconds, text })),
      workerStarts: startsOf(cluster.workers),
      scribeStarts: startsOf(cluster.scribes.filter(answered)),
      electionTimeoutMillis: largest((it) => it.electionTimeoutMillis),
      logBytes: largest((it) => it.logBytesSinceSnapshot),
      snapshotBytes: largest((it) => it.snapshot?.bytes ?? 0),
    };
  }

  /** Adds a memory sample, from the latest readings. */
  noteMemory(seconds: number): void {
    const largest = (isScribe: boolean): number | null => {
      const servers = this.#readings.filter(({ roles }) => roles.includes('scribe') === isScribe);
      return Math.max(0, ...servers.map(({ usage }) => usage.residentBytes ?? 0)) || null;
    };
    const ownBytes = process.memoryUsage.rss();
    this.#memory.push({ seconds, ownBytes, workerBytes: largest(false), scribeBytes: largest(true) });
  }
}
