/**
 * Runs a scribe's logs for the shards of named machines. Each shard has its own `ScribeLog`, with its own links, on the
 * journal and the port of the scribe's host. The configuration of shard 0 says which shards exist, and
 * core/scribe/shard-logs.ts turns that into a step for each shard. This file carries out the steps. A scribe loads it
 * only if its cluster has, or has had, a named machine.
 *
 * Shards do not share their fate. Each shard's steps run on their own, and a step that fails raises an alarm and is
 * repeated. Every step may be repeated after a crash, too.
 */
import { FAILED_SHARD } from '../../base/alarms/kinds.ts';
import { systemClock } from '../../base/clock.ts';
import type { Logger } from '../../base/log.ts';
import { assert } from '../../core/assert.ts';
import { planShardLogs, type ShardStage, type ShardStep, stageOf } from '../../core/scribe/shard-logs.ts';
import { shardNumbered, shardsOf } from '../../core/shards.ts';
import { FIRST_TERM, type Voters } from '../../core/types.ts';
import { History } from '../../net/status/event-history.ts';
import type { ClusterConfiguration, ScribeStatus, ShardSummary } from '../../net/status/status.ts';
import { CLUSTER_SUBLOG } from '../../storage/journal-types.ts';
import { encodeConfigurationBatch } from '../../wire/batch/batch.ts';
import type { ScribeHost } from './host.ts';
import { forgetWorkers } from './known-workers.ts';
import { type LogOptions, ScribeLog } from './log.ts';
import type { LogHost, OtherShards, StatusOfShards } from './log-host.ts';
import { JournalStore } from './log-store.ts';

const RETRY_MILLIS = 1000;
/**
 * After its start, a scribe is not ready until each shard's leader has found it, or this time has passed. Workers
 * redial at least once a second. A scribe cannot wait for good, because a shard may have no worker.
 */
const LEADER_WAIT_MILLIS = 3000;

export class ScribeShards implements OtherShards {
  readonly #host: ScribeHost;
  readonly #first: ScribeLog;
  readonly #options: LogOptions;
  /** The durable stage of each log in the journal. */
  readonly #stages = new Map<number, ShardStage>();
  /** The logs that answer on the port. */
  readonly #running = new Map<number, ScribeLog>();
  /** The step that is under way for a shard. */
  readonly #busy = new Map<number, Promise<void>>();
  /** The shards whose last step has failed, or whose running log has stopped. */
  readonly #failed = new Set<number>();
  /** The deleted shards whose files this process has removed. */
  readonly #removed = new Set<number>();
  /** Aborting a shard's controller ends the alarms of its log. */
  readonly #lifetimes = new Map<number, AbortController>();
  /** The shards that had begun before this scribe started. */
  readonly #found: ReadonlySet<number>;
  readonly #startedAt = systemClock.now();
  #steps: ReadonlyMap<number, ShardStep> = new Map();
  #cancelRetry: (() => void) | null = null;

  /**
   * @param first The log of shard 0.
   * @param withFolder The shards that have a folder of blobs. A crash may have left the folder of a deleted shard.
   */
  constructor(host: ScribeHost, first: ScribeLog, options: LogOptions, withFolder: readonly number[]) {
    this.#host = host;
    this.#first = first;
    this.#options = options;
    for (const shard of host.sublogs())
      if (shard !== CLUSTER_SUBLOG) this.#stages.set(shard, stageOf(host.journal.sublog(shard)));
    this.#found = new Set(this.#stages.keys());
    this.#findDeleted(withFolder);
    this.#plan();
    host.closing.addEventListener('abort', () => this.#cancelRetry?.());
  }

  /**
   * Takes the steps that shard 0's committed configuration calls for. Call this whenever that configuration changes.
   * Resolves when each shard runs, is gone, or has an alarm. Never rejects.
   */
  async follow(): Promise<void> {
    if (this.#host.closing.aborted) return;
    this.#plan();
    for (const [shard, step] of this.#steps) {
      const isDone = step.kind === 'drop' ? this.#removed.has(shard) : this.#running.has(shard);
      if (!isDone && !this.#busy.has(shard)) this.#busy.set(shard, this.#host.beforeClosing(this.#take(shard, step)));
    }
    await Promise.all(this.#busy.values());
  }

  /** True if some shard may have given this disk a vote. */
  get mayHaveVoted(): boolean {
    return [...this.#stages].some(
      ([shard, stage]) => stage === 'begun' && (this.#running.get(shard)?.past.mayHaveVoted ?? true),
    );
  }

  /** The full status of each shard whose log runs, with the shard's label. */
  statuses(): { readonly label: string; readonly status: ScribeStatus }[] {
    return [...this.#running].flatMap(([shard, log]) => {
      const listed = this.#listed(shard);
      return listed === undefined ? [] : { label: listed.label, status: log.status() };
    });
  }

  status(): StatusOfShards {
    const shards = [...this.#steps]
      .filter(([shard, { kind }]) => kind !== 'drop' && (this.#running.has(shard) || this.#failed.has(shard)))
      .map(([shard]) => this.#running.get(shard)?.summary() ?? this.#summaryOfClosed(shard))
      .sort((one, other) => one.shard - other.shard);
    const cluster = this.#cluster;
    const hasMachines = cluster !== null && cluster.machines.length > 0;
    if (!hasMachines && shards.length === 0) return {};
    return { shard: CLUSTER_SUBLOG, ...(hasMachines && { cluster }), shards };
  }

  /**
   * A shard keeps the scribe from being ready if this disk does not count for the shard, or is behind its leader. A
   * shard without a leader does not, or one stopped machine would take every node out of service.
   */
  whyNotReady(): string | null {
    const isStarting = systemClock.now() - this.#startedAt < LEADER_WAIT_MILLIS;
    for (const [shard, step] of this.#steps) {
      if (step.kind === 'drop') continue;
      const log = this.#running.get(shard);
      const isFound = this.#found.has(shard);
      let why: string | null;
      if (log !== undefined) why = log.whyNotReady({ needsLeader: isStarting && isFound && !log.hasFollowed });
      else if (this.#failed.has(shard)) why = 'this scribe cannot open the log';
      else why = !isFound && step.kind === 'begin' && step.firstVoters !== null ? null : 'this scribe opens the log';
      if (why !== null) return `${this.#describe(shard)}: ${why}`;
    }
    return null;
  }

  #plan(): void {
    const committed = this.#first.committed?.configuration ?? { scribes: [] };
    this.#findDeleted(shardsOf(committed).map(({ shard }) => shard));
    this.#steps = planShardLogs(committed, this.#stages, this.#host.identity.storageUuid);
  }

  /** The journal does not list deleted logs. So ask it about each of these shards, or one might be begun again. */
  #findDeleted(shards: readonly number[]): void {
    for (const shard of shards)
      if (!this.#stages.has(shard) && stageOf(this.#host.journal.sublog(shard)) === 'deleted')
        this.#stages.set(shard, 'deleted');
  }

  get #cluster(): ClusterConfiguration | null {
    const { committed } = this.#first;
    if (committed === undefined) return null;
    const { scribes, quorums, machines = [], archive } = committed.configuration;
    return {
      index: committed.id.index,
      voters: { scribes, ...(quorums && { quorums }) },
      machines,
      ...(archive && { archive }),
    };
  }

  #listed(shard: number) {
    return shardNumbered(this.#first.committed?.configuration ?? {}, shard);
  }

  #labelOf(shard: number): string {
    return this.#listed(shard)?.label ?? String(shard);
  }

  #describe(shard: number): string {
    return `shard ${this.#labelOf(shard)}`;
  }

  #summaryOfClosed(shard: number): ShardSummary {
    const { hardState, commitHint, tail, bytes } = this.#host.journal.sublog(shard);
    return {
      shard,
      term: hardState.term,
      leader: null,
      commitIndex: commitHint.index,
      durableIndex: tail.index,
      state: 'failed',
      configurationIndex: 0,
      voters: [],
      isChanging: false,
      usedBytes: bytes,
      noSpace: false,
    };
  }

  /** Takes one step, and then looks for the next. Never rejects. */
  async #take(shard: number, step: ShardStep): Promise<void> {
    const { metrics, closing } = this.#host;
    try {
      if (step.kind === 'begin') await this.#begin(shard, step.firstVoters);
      await (step.kind === 'drop' ? this.#drop(shard) : this.#open(shard));
    } catch (cause) {
      this.#busy.delete(shard);
      if (closing.aborted) return;
      this.#failed.add(shard);
      const what = step.kind === 'drop' ? 'remove the data of the deleted shard' : "open the shard's log";
      const message = `${this.#describe(shard)}: the scribe cannot ${what}, and tries again`;
      metrics.alarms.raise(FAILED_SHARD, message, { key: String(shard), cause });
      this.#cancelRetry ??= systemClock.setTimer(RETRY_MILLIS, () => {
        this.#cancelRetry = null;
        void this.follow();
      });
      return;
    }
    this.#busy.delete(shard);
    if (this.#failed.delete(shard)) metrics.alarms.clear(FAILED_SHARD, String(shard));
    // The machine may have been deleted while its log was being opened.
    if (step.kind !== 'drop' && this.#steps.get(shard)?.kind === 'drop') void this.follow();
  }

  /**
   * Writes the first records of a log. All first voters write the same first entry. The term comes last, because a log
   * with a term counts as begun. An earlier attempt may have written either record.
   */
  async #begin(shard: number, firstVoters: Voters | null): Promise<void> {
    assert(!this.#running.has(shard), 'a running log is never begun');
    const store = new JournalStore(this.#host.journal, shard);
    const { hardState, tail } = store.state();
    assert(hardState.term <= FIRST_TERM, 'a log that has seen an election is never begun');
    if (firstVoters !== null && tail.index === 0) {
      const batch = encodeConfigurationBatch({ term: FIRST_TERM, firstIndex: 1, timestampMillis: 0 }, firstVoters);
      store.write({ kind: 'append', batch });
    }
    await this.#host.whenDurable(store.write({ kind: 'hardState', hardState: { term: FIRST_TERM, votedFor: null } }));
    this.#stages.set(shard, 'begun');
    const what = firstVoters === null ? 'without a vote, until its leader adds this scribe' : 'as a first voter';
    this.#host.logger.info({ shard }, `the scribe begins the log of ${this.#describe(shard)} ${what}`);
  }

  async #open(shard: number): Promise<void> {
    const lifetime = new AbortController();
    const host = await this.#hostOf(shard, lifetime.signal);
    this.#host.closing.throwIfAborted();
    const knownScribes = () => this.#first.knownScribes;
    try {
      const log = await ScribeLog.open(shard, host, { ...this.#options, contacts: undefined, knownScribes });
      this.#host.closing.throwIfAborted();
      await this.#host.serve(shard, log, host.metrics.history);
      this.#running.set(shard, log);
      this.#lifetimes.set(shard, lifetime);
    } catch (error) {
      lifetime.abort();
      await this.#host.detach(shard);
      throw error;
    }
  }

  /** The blobs go only once the mark is durable. Otherwise a crash could leave a live log without its snapshot. */
  async #drop(shard: number): Promise<void> {
    const { journal, blobDisk, budget, directory, logger } = this.#host;
    this.#running.delete(shard);
    this.#lifetimes.get(shard)?.abort();
    this.#lifetimes.delete(shard);
    await this.#host.detach(shard);
    await forgetWorkers(directory, shard);
    if (this.#stages.get(shard) !== 'deleted') {
      await this.#host.whenDurable(journal.deleteSublog(shard));
      this.#stages.set(shard, 'deleted');
      logger.info({ shard }, 'the scribe has dropped the log of a deleted shard');
    }
    budget.removeShard(shard);
    await blobDisk.removeShard(shard);
    budget.remeasure();
    this.#removed.add(shard);
  }

  /** Returns the host as one shard's log sees it: the same disk and port, but its own links, history and alarms. */
  async #hostOf(shard: number, lifetime: AbortSignal): Promise<LogHost> {
    const host = this.#host;
    const { identity, directory, journal, security, reachedAt, diskRequests, timeSignal, metrics } = host;
    const transport = await host.transportFor(shard);
    const history = new History(systemClock);
    const alarms = metrics.alarms.within(String(shard), () => this.#describe(shard)).until(lifetime);
    return {
      identity,
      directory,
      journal,
      blobDisk: host.blobDisk,
      budget: host.budget,
      label: () => this.#labelOf(shard),
      quotaBytes: () => this.#listed(shard)?.machine.quotaBytes,
      readServer: host.readServer,
      transport,
      security,
      reachedAt,
      diskRequests,
      timeSignal,
      metrics: { history, alarms, syncs: metrics.syncs },
      logger: withShard(host.logger, shard),
      attach: (sublog, log) => host.attach(sublog, log),
      fail: (cause) => {
        this.#failed.add(shard);
        const message = `${this.#describe(shard)}: the journal has refused a write, so the log stops until the scribe restarts`;
        metrics.alarms.raise(FAILED_SHARD, message, { key: String(shard), cause });
      },
      halt: (error) => host.halt(error),
      status: () => {
        // Operators change the members only in shard 0, so only that shard reports the list of peers.
        const {
          peers: _,
          peerCount: _count,
          awaitedShards: _awaited,
          hasWorker: hasAnyWorker,
          ...status
        } = host.status();
        const listed = this.#listed(shard);
        // A scribe that does not know the shard's name yet must assume that its node serves the shard.
        const hasWorker = listed === undefined ? hasAnyWorker : this.#options.hasWorkerOf?.(listed.label);
        return {
          ...status,
          ...(hasWorker === true && { hasWorker }),
          history: history.status(),
          alarms: alarms.list(),
        };
      },
      shards: {
        status: () => {
          // A configuration from before the shard's creation would mislead the shard's leader.
          const cluster = this.#listed(shard) && this.#cluster;
          return { shard, ...(cluster && { cluster }) };
        },
        whyNotReady: () => null,
      },
    };
  }
}

/** Returns a logger that adds the field `shard` to each line. */
function withShard(logger: Logger, shard: number): Logger {
  const writer = (level: keyof Logger) => (fields: object, message: string) =>
    logger[level]({ shard, ...fields }, message);
  return { debug: writer('debug'), info: writer('info'), warn: writer('warn'), error: writer('error') };
}
