/**
 * Decides whether a worker is ready for clients. Readiness probes and the worker's status report the result. A worker
 * is ready if the cluster is available, commits make progress, and the worker keeps up with them. This file polls the
 * worker twice a second, unless it is idle and healthy, and also logs the outages that it sees.
 */

import { announceChange } from '../../../base/changes.ts';
import { type Clock, systemClock } from '../../../base/clock.ts';
import { Debounce } from '../../../base/debounce.ts';
import type { Logger } from '../../../base/log.ts';
import { PeriodicTask, type Rest } from '../../../base/periodic-task.ts';
import type { ClusterView } from './cluster-view.ts';
import { EXCUSED_MILLIS, PlannedStops } from './planned-stops.ts';

const POLL_MILLIS = 500;
/** A worker is not ready if a log entry stays uncommitted or unapplied for this many polls. */
const POLLS_ALLOWED = 4;
/** For this many polls after startup, a missing scribe or leader is not logged, because it may still be starting. */
const STARTING_POLLS = 60;
/** The reasons for unavailability that are normal while servers start or restart. */
const WHILE_STARTING: readonly unknown[] = ['UNREACHABLE', 'NO_QUORUM', 'NO_LEADER'];

export type ReadinessInput = ClusterView & {
  readonly applied: number;
  /** Why the worker's engine cannot accept clients; null or absent if it can, or if there is no engine. */
  readonly engineFault?: string | null | undefined;
};

export class Readiness {
  readonly plannedStops: PlannedStops;
  readonly #readInput: () => ReadinessInput;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #outages: OutageLog;
  /** Commit index and last log index, recorded every half second to see whether commits progress. Oldest first. */
  #seen: { readonly commit: number; readonly tail: number }[] = [];
  #polls: PeriodicTask | null = null;

  constructor(readInput: () => ReadinessInput, log: Logger, clock = systemClock) {
    this.#readInput = readInput;
    this.#clock = clock;
    this.#log = log;
    this.plannedStops = new PlannedStops(clock);
    this.#outages = new OutageLog(log, this.plannedStops);
  }

  /**
   * @param wasReady - Is called after each poll that has found the worker ready.
   * @param events - Wakes the polls, and says whether every change of the input would now come with such a wake-up.
   */
  start(wasReady = (): void => {}, events?: Rest): void {
    const rest = events && { ...events, isAllowed: () => events.isAllowed() && this.#isSettled };
    const poll = (): void => this.#poll(wasReady);
    const crash = (bug: unknown): never => {
      throw bug;
    };
    this.#polls = new PeriodicTask(POLL_MILLIS, poll, crash, { rest, clock: this.#clock });
  }

  stop(): void {
    this.#polls?.stop();
  }

  /** Whether most scribes have just been stopped on purpose. Nothing can be stored on the scribes then. */
  get isClusterStopping(): boolean {
    return this.plannedStops.haveTakenMajority(this.#readInput());
  }

  /**
   * Logs the failure of background work that needs the scribes. While the cluster is being stopped, such a failure is
   * no fault. If the scribes stay away, this worker warns of that.
   */
  logFailedWork(level: 'warn' | 'error', fields: object, message: string): void {
    if (this.isClusterStopping) this.#log.info(fields, `while most scribes are stopped: ${message}`);
    else this.#log[level](fields, message);
  }

  /** An index that healthy servers should have reached: the oldest commit index in `#seen`. Null if unknown. */
  get settledIndex(): number | null {
    return this.#seen[0]?.commit ?? null;
  }

  /** Returns why the worker is not ready; null if it is ready. */
  whyNot(): string | null {
    const { unavailableReason, commit, tail, applied, engineFault } = this.#readInput();
    if (unavailableReason !== null) return `${unavailableReason.code}: ${unavailableReason.message}`;
    if (engineFault) return engineFault;
    const before = this.#seen[0];
    if (before === undefined || this.#seen.length < POLLS_ALLOWED)
      return applied < commit ? behind(applied, commit) : null;
    if (applied < before.commit) return behind(applied, commit);
    const isStuck = before.tail > commit && before.commit === commit && tail > commit;
    return isStuck
      ? `nothing is committed after entry ${commit}: too few scribes are storing new entries; check their disks`
      : null;
  }

  #poll(wasReady: () => void): void {
    const input = this.#readInput();
    this.#outages.poll(input, this.#clock.now());
    // Start the history afresh while the worker is unavailable, because it may not know the commit index then.
    this.#seen = input.unavailableReason === null ? [...this.#seen, input].slice(-POLLS_ALLOWED) : [];
    if (this.whyNot() === null) wasReady();
    announceChange(); // the worker may have caught up or lost its leader, which nothing else announces
  }

  /** True if further polls would find nothing new: all is well and logged, and the whole log has long been applied. */
  get #isSettled(): boolean {
    const { commit, tail, applied } = this.#readInput();
    const isStill = this.#seen.length === POLLS_ALLOWED && this.#seen[0]!.commit === commit;
    return isStill && tail === commit && applied === commit && this.#outages.isSettled;
  }
}

const behind = (applied: number, commit: number): string =>
  `behind: its state is at index ${applied}, and the log is at index ${commit}`;

/**
 * Logs when scribes, the quorum or the leader come and go. Ignores brief changes, and rate-limits frequent ones. What
 * follows from planned stops is no warning, unless it lasts too long.
 */
class OutageLog {
  readonly #log: Logger;
  /** Whether each scribe is reachable, by storage uuid. */
  #scribes = new Map<string, Debounce<boolean>>();
  readonly #quorum = new Debounce(true);
  /** Error code of the last reported problem, or null. Does not cover a lost quorum, which is reported separately. */
  readonly #unavailableReason = new Debounce<string | null>(null);
  /** The incarnation of the last reported leader. A restarted worker therefore counts as a new leader. */
  readonly #leader = new Debounce<string | null>(null);
  #leaderBefore: string | null = null;
  #polls = 0;
  #hasServed = false;
  #reachesAll = false;
  readonly #plannedStops: PlannedStops;
  /** The storage uuids of the scribes whose planned stop was logged, and that have not returned. */
  readonly #stopped = new Set<string>();
  /** Until this time, the lack of a quorum or a leader follows from planned stops. It covers the next election too. */
  #excusedUntil = Number.NEGATIVE_INFINITY;

  constructor(log: Logger, plannedStops: PlannedStops) {
    this.#log = log;
    this.#plannedStops = plannedStops;
  }

  /** True if the start is over, all scribes are reached, and no change waits to be logged. */
  get isSettled(): boolean {
    const all = [...this.#scribes.values(), this.#quorum, this.#unavailableReason, this.#leader];
    return this.#polls > STARTING_POLLS && this.#reachesAll && all.every(({ isSettled }) => isSettled);
  }

  poll(clusterView: ClusterView, now: number): void {
    const { unavailableReason, leader, scribes } = clusterView;
    this.#reachesAll = scribes.every(({ isReached }) => isReached);
    const isEarly = ++this.#polls <= STARTING_POLLS;
    this.#hasServed ||= leader !== null && unavailableReason === null;
    this.#checkScribes(clusterView, now, isEarly);
    const isExpected = this.#isOutagePlanned(clusterView, now) || (isEarly && !this.#hasServed);
    if (!isExpected || !WHILE_STARTING.includes(unavailableReason?.code)) this.#checkAvailability(clusterView, now);
    this.#checkLeader(clusterView, now);
  }

  #checkScribes({ scribes }: ClusterView, now: number, isEarly: boolean): void {
    // Only the scribes in `#scribes` are logged. Rebuild that map without the scribes that were removed from the
    // cluster. During startup, also leave out a scribe that was never reached, because it may still be starting.
    const expected = scribes.filter(
      ({ storageUuid, isReached }) => isReached || !isEarly || this.#scribes.has(storageUuid),
    );
    this.#scribes = new Map(
      expected.map(({ storageUuid: uuid }) => [uuid, this.#scribes.get(uuid) ?? new Debounce(true)]),
    );
    const reached = `${scribes.filter(({ isReached }) => isReached).length} of ${scribes.length}`;
    for (const { scribeId, storageUuid, address, isReached } of scribes) {
      const fields = { scribeId, address, reached };
      const isExcused = !isReached && this.#plannedStops.excuses(storageUuid);
      if (isExcused && !this.#stopped.has(storageUuid)) {
        this.#stopped.add(storageUuid);
        this.#log.info(fields, 'scribe stopped as planned');
      }
      if (isReached && this.#stopped.delete(storageUuid)) this.#log.info(fields, 'scribe restarted');
      if (isExcused || this.#scribes.get(storageUuid)?.shouldReport(isReached, now, !isReached) !== true) continue;
      const reason = `it was stopped on purpose, but has not returned within ${EXCUSED_MILLIS / 1000} s`;
      const isOverdue = this.#stopped.delete(storageUuid);
      this.#log.warn({ ...fields, ...(isOverdue && { reason }) }, isReached ? 'scribe back' : 'scribe lost');
    }
  }

  /** Whether planned stops explain an outage now. They do not if a scribe is also missing without a goodbye. */
  #isOutagePlanned({ scribes, unavailableReason }: ClusterView, now: number): boolean {
    const missing = scribes.filter(({ storageUuid, isReached }) => !isReached && this.#scribes.has(storageUuid));
    const isLost = missing.some(({ storageUuid }) => !this.#plannedStops.excuses(storageUuid));
    if (isLost || (missing.length === 0 && unavailableReason === null)) this.#excusedUntil = now;
    else if (missing.length > 0) this.#excusedUntil = now + EXCUSED_MILLIS;
    return now < this.#excusedUntil;
  }

  #checkAvailability({ unavailableReason }: ClusterView, now: number): void {
    const code = unavailableReason?.code ?? null;
    const fields = unavailableReason === null ? {} : { code, reason: unavailableReason.message };
    const hasQuorum = code !== 'NO_QUORUM';
    if (this.#quorum.shouldReport(hasQuorum, now, !hasQuorum))
      this.#log.warn(fields, hasQuorum ? 'quorum back' : 'quorum lost');
    if (this.#unavailableReason.shouldReport(hasQuorum ? code : null, now, unavailableReason !== null))
      this.#log.warn(fields, unavailableReason === null ? 'serves again' : 'cannot serve');
  }

  #checkLeader({ leader, leads, tookOver }: ClusterView, now: number): void {
    if (leader === null || !this.#leader.shouldReport(leader.incarnation, now)) return;
    const before = this.#leaderBefore;
    this.#leaderBefore = leader.workerId;
    const fields = { leader: leader.workerId, term: leader.term, before };
    if (!leads) this.#log.info(fields, 'follows a leader');
    else if (before === null) this.#log.info(fields, 'leads: there was no leader');
    else
      this.#log.info(
        fields,
        tookOver ? 'leads: the previous leader handed over' : 'leads: the previous leader was lost',
      );
  }
}
