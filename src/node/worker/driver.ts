/**
 * The driver connects a worker's core, which holds the Raft logic and does no I/O, to the rest of the worker. It feeds
 * the core one event at a time (a step), and performs the effects that the core returns. It sends messages, lets
 * waiting reads proceed, and passes committed batches to the `Applier`, which hands them to the state machine.
 *
 * A command takes this path: `propose` queues it in `Proposals`, `#flush` appends it as part of a batch, `#committed`
 * passes the batch to the `Applier`, and `#applied` returns the result. A query waits in `WaitingReads` for its read
 * index, and then in the `Applier`. Other parts of the worker learn of the driver's progress through `DriverObserver`.
 *
 * A stopped driver never runs again. When the state machine's thread dies, the worker starts a new driver.
 */

import { announceChange } from '../../base/changes.ts';
import type { Clock } from '../../base/clock.ts';
import { type ErrorCode, ScriptoriumError } from '../../base/errors.ts';
import { EventQueue } from '../../base/event-queue.ts';
import type { Logger } from '../../base/log.ts';
import type { LoggedClock } from '../../base/logged-clock.ts';
import type { Wakeups } from '../../base/periodic-task.ts';
import { WakeTimer } from '../../base/wake-timer.ts';
import { assert } from '../../core/assert.ts';
import type { Anomaly, WorkerEffects, WorkerEvent, WorkerOptions } from '../../core/effects.ts';
import type { PeerKey } from '../../core/messages.ts';
import { commitQuorumOf } from '../../core/quorum.ts';
import { URGENT_MILLIS } from '../../core/timing.ts';
import {
  type Batch,
  type Index,
  isBulk,
  type LoggedConfiguration,
  lastIndex,
  type SnapshotBase,
  type WorkerIdentity,
} from '../../core/types.ts';
import { WorkerCore } from '../../core/worker/core.ts';
import type { Links } from '../../net/links/links.ts';
import { encodeConfigurationBatch, encodeNoopBatch } from '../../wire/batch/batch.ts';
import { Applier, type ApplyTarget, BARRIER, type LiveState, type Reader } from './apply/applier.ts';
import { CommitTally } from './apply/commit-tally.ts';
import type { PoisonEntries } from './apply/poison-entries.ts';
import { WaitingReads } from './apply/waiting-reads.ts';
import { type ClusterView, clusterViewOf, isRecent, stillUnknown, whyNobodyServes } from './health/cluster-view.ts';
import type { WorkerMetrics } from './health/metrics.ts';
import type { BatchMemory } from './proposals/batch-memory.ts';
import { type Proposal, type ProposalLimits, Proposals } from './proposals/proposals.ts';
import { WriteThrottle } from './proposals/write-throttle.ts';

/** The dependencies of a driver. In production they come from incarnation.ts, and in tests from the simulator. */
interface WorkerDriverOptions {
  readonly identity: WorkerIdentity;
  readonly configuration: LoggedConfiguration;
  /** The snapshot from which `host` was restored, or null. */
  readonly snapshot: SnapshotBase | null;
  /**
   * Called before the first message on each link, and before each request for a vote. It sends the configuration to a
   * voter, which can then tell that it is an outdated twin of its disk (core/scribe/superseded.ts).
   */
  showConfiguration?(to: PeerKey): void;
  readonly timing: WorkerOptions;
  readonly proposals: ProposalLimits;
  /** A pool for the memory of batches. Give one only if `host` keeps no reference to a batch after applying it. */
  readonly memory?: BatchMemory | undefined;
  /** The host of the state machine, which applies the committed batches. */
  readonly host: ApplyTarget;
  /**
   * The entries that crash the state machine. The applier must skip each such entry, or stop before it. This object
   * survives restarts of the state machine.
   */
  readonly poison: PoisonEntries;
  readonly metrics: WorkerMetrics;
  readonly clock: Clock;
  /** Returns a random number in [0, 1). */
  random(): number;
  /** Assigns timestamps to log entries. Survives restarts of the state machine, so that timestamps never decrease. */
  readonly loggedClock: LoggedClock;
  readonly log: Logger;
  readonly links: Pick<Links, 'sendAll' | 'cork' | 'uncork' | 'awaitQuorum' | 'heldMillisOf'>;
  /** Called when the state machine's thread has died and this driver has stopped. */
  failed(error: unknown): void;
  /**
   * Called when this driver has stopped because the scribes have dropped log entries that it needs. The worker must
   * start again from a snapshot that covers `index`.
   */
  outdated(index: Index): void;
  /**
   * While this function returns true, queued proposals are not appended. For example, they must wait until the log has
   * a naming command, which records the state machine that the log is for.
   */
  isHeld?(): boolean;
  /**
   * Called during a step that has changed the role or the leader. While `isHeld` returns true, it is also called
   * whenever entries were applied.
   */
  changed?(): void;
  /** Wakes the worker's background jobs after each step, except for the heartbeats of an idle log and their answers. */
  readonly wakeups?: Wakeups;
}

/**
 * Hooks through which other parts of the worker observe a driver. A hook may run during a step. If the hook calls
 * `step`, the new event is queued until the current step has finished.
 */
export interface DriverObserver {
  /** Called with newly committed batches, before the state machine gets them. */
  committed?(batches: readonly Batch[]): void;
  /** Called with applied batches before their results are returned. Stopping the driver withholds the results. */
  verify?(batches: readonly Batch[]): void;
  /** Called with applied batches after their results were returned. */
  applied?(batches: readonly Batch[]): void;
  /**
   * Called after the effects of an event have been performed, unless the step was routine. A step is routine if no link
   * has come or gone, `effects.changed` is false, and no change of members was answered. A write takes only such steps.
   */
  stepped?(effects: WorkerEffects, event: WorkerEvent): void;
  /** Called when the driver has stopped. `gone` creates the error with which to reject calls that are still pending. */
  stopped?(gone: () => ScriptoriumError): void;
}

const NOBODY: Reader = { resolve() {}, reject() {} };

/** True for the events that never end on an idle log. A follower's timer fires only if its leader has fallen silent. */
function isHeartbeat(event: WorkerEvent, core: WorkerCore): boolean {
  if (event.kind === 'tick') return core.role === 'leader';
  if (event.kind !== 'message') return false;
  const { message } = event;
  if (message.kind === 'append') return message.batches.length === 0 && message.commit <= core.commit;
  return message.kind === 'appendReply';
}

const BATCH_HOOKS = ['committed', 'verify', 'applied'] as const;
type BatchHook = (typeof BATCH_HOOKS)[number];

export class WorkerDriver {
  readonly #options: WorkerDriverOptions;
  readonly #clock: Clock;
  readonly #core: WorkerCore;
  readonly applier: Applier;
  readonly #proposals: Proposals;
  readonly #timer: WakeTimer;
  readonly #dataBlobTimer: WakeTimer;
  readonly #observers: DriverObserver[] = [];
  /** The hooks that run for each batch, each in a list of its own, so that an observer without the hook costs nothing. */
  readonly #batchHooks: Record<BatchHook, ((batches: readonly Batch[]) => void)[]> = {
    committed: [],
    verify: [],
    applied: [],
  };
  /** The callers of `nextStep`. */
  readonly #awaitingStep: (() => void)[] = [];
  readonly throttle: WriteThrottle;
  readonly #events = new EventQueue<WorkerEvent>((event) => {
    const now = this.#clock.now();
    if (event.kind === 'message' && event.message.kind === 'appendReply')
      this.#options.metrics.heard(event.from, event.message, now - this.#options.links.heldMillisOf(event.from));
    const { timestampMillis: before, heard } = this.#core;
    if (event.kind === 'linkUp') this.#options.showConfiguration?.(event.from);
    const effects = this.#core.step(event, now);
    const { timestampMillis, role } = this.#core;
    if (role === 'candidate')
      for (const { to, message } of effects.sends)
        if (message.kind === 'vote' || message.kind === 'transferVote') this.#options.showConfiguration?.(to);
    if (timestampMillis > before && role !== 'leader') this.#options.loggedClock.observeTimestamp(timestampMillis);
    this.#perform(effects, now);
    // If a leader is heard after a long silence, announce that the cluster has a leader again.
    if (this.#core.heard !== heard && !isRecent(heard, now)) announceChange();
    if (effects.changed || effects.changes.length > 0 || event.kind === 'linkUp' || event.kind === 'linkDown')
      for (const observer of this.#observers) observer.stepped?.(effects, event);
    if (effects.changed || effects.commits.length > 0 || !isHeartbeat(event, this.#core)) this.#options.wakeups?.wake();
    if (this.#awaitingStep.length > 0) this.#wakeAwaiting();
    if (effects.outdatedBy !== null) this.#outdated(effects.outdatedBy);
  });
  readonly #reads: WaitingReads;
  readonly tally: CommitTally;
  /** The term of the last entry that this driver has applied. */
  appliedTerm = 0;
  /** Index of the last committed entry that was passed to the applier. */
  #committedIndex: Index;
  /** Resolves the pending `transferLeadership` call; null if no transfer is under way. */
  #transferring: ((isTransferred: boolean) => void) | null = null;
  /**
   * True from the first proposal in a turn of the event loop until `#endTurn`. During that time, a batch that is not
   * full waits for more proposals.
   */
  #proposing = false;
  /** How many queries wait at a service for the state to change, and when this worker last asked for a read index. */
  #waitingQueries = 0;
  #askedAt = Number.NEGATIVE_INFINITY;
  #cancelWait: (() => void) | null = null;
  #stopped = false;

  constructor(options: WorkerDriverOptions) {
    this.#options = options;
    this.#clock = options.clock;
    this.#core = new WorkerCore({
      identity: options.identity,
      configuration: options.configuration,
      snapshot: options.snapshot,
      options: options.timing,
      random: options.random,
      encodeNoop: (term, firstIndex, atLeastMillis) =>
        encodeNoopBatch({ term, firstIndex, timestampMillis: options.loggedClock.stamp(atLeastMillis) }),
      encodeConfiguration: ({ term, firstIndex, atLeastMillis }, members) => {
        const timestampMillis = options.loggedClock.stamp(atLeastMillis);
        return encodeConfigurationBatch({ term, firstIndex, timestampMillis }, members);
      },
      now: this.#clock.now(),
    });
    this.applier = new Applier(options.host, options.clock, options.snapshot?.id.index ?? 0, options.poison, {
      wantsResults: (batch) => this.#proposals.awaits(batch),
      applied: (batches, results) => this.#applied(batches, results),
      failed: (error) => this.#fail(error),
    });
    this.#committedIndex = this.applier.applied;
    this.tally = new CommitTally(this.applier.applied);
    this.#proposals = new Proposals(options.proposals, options.metrics.proposals, options.memory);
    this.#reads = new WaitingReads(options.proposals.maxQueuedBytes, options.clock);
    this.throttle = new WriteThrottle(this.#clock, () => this.#flush());
    this.#timer = new WakeTimer(this.#clock, () => this.step({ kind: 'tick' }));
    this.#timer.want(this.#core.wakeAt);
    this.#dataBlobTimer = new WakeTimer(this.#clock, () => this.#closeDataBlobIfDue());
  }

  get core(): Omit<WorkerCore, 'step'> {
    return this.#core;
  }
  /** The leader that this worker knows of. Null if no leader is known, or if this worker itself is the leader. */
  get otherLeader(): WorkerCore['leader'] {
    const { leader } = this.#core;
    return leader?.identity.incarnation === this.#options.identity.incarnation ? null : leader;
  }
  get isStopped(): boolean {
    return this.#stopped;
  }
  /** False if the driver has stopped, or the state machine cannot go on. */
  get isServing(): boolean {
    return !this.#stopped && this.applier.unavailableReason === null;
  }
  /**
   * True if the core is certain to accept a batch at the term and index that `nextPlace` returns. False while events
   * are queued: they reach the core first, and may append a batch at the same index or end this worker's leadership.
   */
  get canPropose(): boolean {
    return !this.#stopped && this.#core.canPropose && this.#events.isEmpty;
  }
  /** True if this worker leads, or has heard from its leader within the time that the leader has announced. */
  get isLeaderOnTime(): boolean {
    const { role, heard } = this.#core;
    return role === 'leader' || this.#clock.now() - heard.at < heard.leaderTimeoutMillis;
  }
  get holdsLease(): boolean {
    return this.#core.holdsLease(this.#clock.now());
  }
  /** Bytes of log entries that were committed since this driver started. */
  get committedBytes(): number {
    return this.tally.bytes;
  }
  get live(): LiveState {
    const applier = this.applier;
    return {
      recentQueries: applier.recentQueries,
      whilePaused: (work) => applier.whilePaused(() => work(applier.base(this.#options.snapshot))),
    };
  }
  get applied(): Index {
    return this.applier.applied;
  }
  /** Number of batches that this leader has sent, and that are not committed yet. */
  get batchesInFlight(): number {
    return this.#proposals.uncommitted;
  }

  get proposals(): Pick<Proposals, 'pendingBytes' | 'dataBlobLimits' | 'bodyTimeOffset' | 'beforeAnswers'> {
    return this.#proposals;
  }

  observe(observer: DriverObserver): void {
    this.#observers.push(observer);
    for (const name of BATCH_HOOKS)
      if (observer[name] !== undefined) this.#batchHooks[name].push(observer[name].bind(observer));
  }

  /** Removes an observer. Must not be called from one of the hooks. */
  unobserve(observer: DriverObserver): void {
    const others = this.#observers.splice(0).filter((other) => other !== observer);
    for (const name of BATCH_HOOKS) this.#batchHooks[name].length = 0;
    for (const other of others) this.observe(other);
  }

  /** Resolves after the next step of any kind, or when this driver stops. */
  nextStep(): Promise<void> {
    return new Promise((resolve) => this.#awaitingStep.push(resolve));
  }

  #wakeAwaiting(): void {
    for (const wake of this.#awaitingStep.splice(0)) wake();
  }

  /** Passes an event to the core, performs the effects, and then appends any queued proposals that are ready. */
  step(event: WorkerEvent): void {
    const isOffer = event.kind === 'message' && event.message.kind === 'takeOver';
    if (isOffer && !this.isServing) return; // decline the leadership: another worker may be able to serve
    if (this.#stopped || !this.#events.push(event)) return;
    this.#flush();
    if (!this.#stopped) this.#timer.moveTo(this.#core.wakeAt);
  }

  /**
   * Queues a proposal, which gets exactly one result. While no leader is known, the proposal may wait here for up to
   * one election timeout, in case this worker is elected. A proposal whose `timeoutMillis` is shorter than an election
   * timeout does not wait, but is refused at once.
   */
  propose(proposal: Proposal): void {
    const leads = this.#core.role === 'leader' && this.#core.missingEntry === null;
    if (!this.isServing || !(leads || this.#mayWait(proposal))) {
      this.#options.metrics.proposals.fail(proposal, this.notLeader());
      return;
    }
    this.#proposals.add(proposal, this.#clock);
    if (!leads) this.#waitForLeader();
    if (!this.#proposing) this.#beginTurn();
    // A full batch leaves at once. The rest of the turn may be long, and the scribes would be idle during that time.
    this.#flush();
  }

  /**
   * Called for the first proposal of a turn. If no batch is in flight, the turn ends as soon as the running code returns.
   * Otherwise all network data that has arrived is read first, so that the proposals of several clients share one batch.
   */
  #beginTurn(): void {
    this.#proposing = true;
    if (this.#proposals.uncommitted === 0) this.#clock.afterThis(this.#endTurn);
    else this.#clock.soon(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    this.#proposing = false;
    this.#flush();
  };

  /**
   * Appends the proposal immediately. Returns false if this worker is not the leader of `term`, or cannot append now.
   */
  appendIn(term: number, proposal: Proposal): boolean {
    if (term !== this.#core.term || !this.#proposals.hasSpaceForCommand || !this.#mayAppend) return false;
    this.#proposals.add(proposal, this.#clock);
    this.#appendOldest();
    return true;
  }

  /**
   * The leader collects out-of-line values in one open data blob. Closing that blob takes a log entry. This method
   * appends the entry if the blob is due to close and the leader can append now. Otherwise it checks again later.
   */
  #closeDataBlobIfDue(): void {
    const now = this.#clock.now();
    if (now >= this.#proposals.dataBlobClosesAt && this.#mayAppend)
      this.step({ kind: 'propose', batch: this.#proposals.sealDataBlob(this.nextPlace(), now) });
    else
      this.#dataBlobTimer.want(Math.max(this.#proposals.dataBlobClosesAt, now + this.#options.timing.heartbeatMillis));
  }

  #mayWait({ timeoutMillis }: Proposal): boolean {
    return this.#core.awaitsLeader && timeoutMillis >= this.#options.timing.electionTimeoutMinMillis;
  }

  /** Starts a timer that refuses the queued proposals unless this worker is the leader after one election timeout. */
  #waitForLeader(): void {
    this.#cancelWait ??= this.#clock.setTimer(this.#options.timing.electionTimeoutMinMillis, () => {
      this.#cancelWait = null;
      if (this.#core.role !== 'leader') this.#proposals.refuseForming(() => this.notLeader());
    });
  }

  /** Starts a linearizable read. Rejects `reader` with OVERLOADED if the waiting queries exceed `maxQueuedBytes`. */
  read(query: Uint8Array, timeoutMillis: number, reader: Reader): void {
    if (!this.isServing) {
      reader.reject(this.notLeader());
      return;
    }
    const request = this.#reads.add(query, timeoutMillis, reader);
    if (request === null) return;
    this.#askedAt = this.#clock.now();
    this.step({ kind: 'read', request });
  }

  /** Notes that somebody waits at this worker until `answer` settles. The leader then sends each batch at once. */
  waitsFor(answer: Promise<unknown>): void {
    this.#waitingQueries++;
    answer.then(this.#waitEnded, this.#waitEnded);
  }

  readonly #waitEnded = (): void => {
    this.#waitingQueries--;
  };

  /** A learner stays urgent by asking for a read index (core/worker/followers.ts). An idle log needs no such request. */
  #stayUrgent(now: number): void {
    if (this.#waitingQueries > 0 && this.#core.role === 'learner' && now - this.#askedAt >= URGENT_MILLIS / 2)
      this.read(BARRIER, URGENT_MILLIS, NOBODY);
  }

  /** Returns the term, first index and timestamp for the next batch that this leader appends. */
  nextPlace(): Pick<Batch, 'term' | 'firstIndex' | 'timestampMillis'> {
    assert(this.#core.role === 'leader', 'only a leader creates batches');
    const { term, tail, timestampMillis } = this.#core;
    return { term, firstIndex: tail.index + 1, timestampMillis: this.#options.loggedClock.stamp(timestampMillis) };
  }

  /**
   * Transfers leadership, by default to the most up-to-date worker. Resolves within an election timeout, with true if
   * the transfer succeeded.
   */
  transferLeadership(to: WorkerIdentity['incarnation'] | null = null): Promise<boolean> {
    if (this.#stopped || this.#core.role !== 'leader' || this.#transferring !== null) return Promise.resolve(false);
    return new Promise((resolve) => {
      this.#transferring = resolve;
      this.step({ kind: 'transfer', request: 0, to });
    });
  }

  /** Stops the driver permanently. Proposals that are in the log but unanswered fail with `code` and `message`. */
  stop(code: ErrorCode = 'LEADERSHIP_LOST', message = 'the worker stopped; the command may still take effect'): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#events.clear();
    this.#timer.stop();
    this.#dataBlobTimer.stop();
    this.throttle.stop();
    this.#cancelWait?.();
    const gone = () => new ScriptoriumError(code, message);
    this.#proposals.abandon(gone);
    assert(this.#proposals.waiting === 'none', 'a stopped driver has no queued proposals');
    assert(this.#proposals.uncommitted === 0, 'a stopped driver waits for no commit');
    this.applier.stop(new ScriptoriumError('NO_LEADER', 'the worker stopped before it served the read'));
    this.#reads.refuseAll(() => this.notLeader());
    for (const observer of this.#observers) observer.stopped?.(gone);
    this.#wakeAwaiting();
    this.#transferred(false);
    this.#options.wakeups?.wake();
    announceChange();
  }

  #perform(effects: WorkerEffects, now: number): void {
    if (effects.truncatedFrom !== null) {
      assert(effects.truncatedFrom > this.#committedIndex, 'no entry that was passed to the applier is truncated');
      this.#proposals.truncated(effects.truncatedFrom);
    }
    if (effects.sends.length > 0) this.#options.links.sendAll(effects.sends);
    if (effects.commits.length > 0 || effects.changed) this.#awaitQuorum();
    if (effects.commits.length > 0) this.#committed(effects.commits, now);
    if (effects.readable.length + effects.refusedReads.length > 0) this.#answerReads(effects);
    if (effects.transfers.length + effects.anomalies.length > 0) this.#report(effects);
    if (effects.changed) this.#changed();
  }

  /**
   * Tells the links how many scribes must acknowledge a batch before it can be committed. The links can then collect
   * replies, and need not wake this thread for each one.
   */
  #awaitQuorum(): void {
    const { role, configuration, commit } = this.#core;
    // A joint configuration may need more replies than this quorum. That is harmless: the thread only wakes too early.
    this.#options.links.awaitQuorum(role === 'leader' ? commitQuorumOf(configuration.configuration) : 0, commit);
  }

  #answerReads({ readable, refusedReads }: WorkerEffects): void {
    this.#options.metrics.reads += readable.length;
    for (const { request, index } of readable)
      this.#reads.readable(request, (...read) => this.applier.query(index, ...read));
    this.#reads.refuse(refusedReads, () => this.notLeader());
  }

  #report(effects: WorkerEffects): void {
    for (const { outcome, reason } of effects.transfers) {
      const isRoutine = !this.isServing; // a leader that cannot serve retries the transfer repeatedly
      this.#options.log[isRoutine ? 'debug' : 'info']({ outcome, reason }, 'a transfer of leadership has ended');
      this.#transferred(outcome === 'done');
    }
    // A new disk is expected to happen, and a scribe with peers heals by itself. The other anomalies need an operator.
    for (const anomaly of effects.anomalies)
      this.#options.log[anomaly.kind === 'unknown-disk' ? 'warn' : 'error'](anomaly, ANOMALIES[anomaly.kind]);
  }

  #committed(batches: readonly Batch[], now: number): void {
    for (const batch of batches) {
      assert(batch.firstIndex === this.#committedIndex + 1, 'batches are committed in log order, without a gap');
      this.#committedIndex = lastIndex(batch);
      this.tally.count(batch);
      const encodedAt = this.#proposals.committed(batch, now);
      if (encodedAt === null) continue;
      this.#options.metrics.committedEntries += batch.count;
      this.#options.metrics.stages.record('quorum', (now - encodedAt) * 1000);
    }
    assert(this.#committedIndex === this.#core.commit, 'the driver gets every batch that the core has committed');
    for (const hook of this.#batchHooks.committed) hook(batches);
    this.applier.push(batches);
    this.#stayUrgent(now);
  }

  #applied(batches: readonly Batch[], results: readonly (Uint8Array | null)[]): void {
    assert(!this.#stopped, 'a stopped driver returns no results');
    assert(this.applier.applied <= this.#committedIndex, 'only committed entries are applied');
    for (const hook of this.#batchHooks.verify) hook(batches);
    if (this.#stopped) return;
    const now = this.#clock.now();
    for (let position = 0; position < batches.length; position++) {
      const batch = batches[position] as Batch;
      const committedAt = this.#proposals.applied(batch, results[position] ?? null, now);
      if (committedAt !== null) this.#options.metrics.stages.record('apply', (now - committedAt) * 1000);
    }
    this.#options.metrics.stages.record('reply', (this.#clock.now() - now) * 1000);
    this.appliedTerm = (batches[batches.length - 1] as Batch).term;
    for (const hook of this.#batchHooks.applied) hook(batches);
    this.step({ kind: 'applied', index: this.applier.applied });
    this.#options.memory?.reclaim(this.#core.base.index);
    if (this.#options.isHeld?.() === true) this.#options.changed?.();
  }

  #transferred(isTransferred: boolean): void {
    this.#transferring?.(isTransferred);
    this.#transferring = null;
  }

  /** Reacts to a change of role, term or leader. Decides which queued proposals may keep waiting. */
  #changed(): void {
    const { role, term, leader, tookOver } = this.#core;
    this.#options.log.debug(
      { role, term, leader: leader?.identity.workerId ?? null, tookOver },
      'role or leader changed',
    );
    const { workerId } = this.#options.identity;
    this.#options.metrics.changed({ workerId, role, term, tookOver, leader });
    if (role === 'leader') this.#proposals.dropWithdrawn(() => this.notLeader());
    else this.#proposals.resign(() => this.notLeader());
    if (this.#core.missingEntry !== null) this.#proposals.halt(() => this.notLeader(), stillUnknown);
    else if (role !== 'leader' && !this.#core.awaitsLeader) this.#proposals.refuseForming(() => this.notLeader());
    // This worker does not lead, but may still be elected. Limit how long the queued proposals wait for that.
    else if (role !== 'leader' && this.#proposals.waiting !== 'none') this.#waitForLeader();
    this.#options.changed?.();
    announceChange();
  }

  /** Appends queued proposals to the log. A batch that is not full waits for more until the event loop's turn ends. */
  #flush(): void {
    for (;;) {
      const { waiting } = this.#proposals;
      if (waiting === 'none' || (waiting !== 'full' && this.#proposing) || !this.#hasSpace) return;
      if (this.#proposals.isHeldBack) return;
      this.#appendOldest();
    }
  }

  get #hasSpace(): boolean {
    return this.#proposals.uncommitted < this.#options.proposals.maxBatchesInFlight && this.#mayAppend;
  }

  get #mayAppend(): boolean {
    return this.canPropose && this.#options.isHeld?.() !== true && this.throttle.mayAppend;
  }

  #appendOldest(): void {
    assert(this.canPropose, 'proposals are appended only while the core accepts them');
    const now = this.#clock.now();
    const { term, firstIndex, timestampMillis } = this.nextPlace();
    const { batch, queuedSince } = this.#proposals.seal(term, firstIndex, timestampMillis, now);
    this.#options.metrics.sent(batch, queuedSince, now, this.#clock.now());
    this.throttle.appended(batch.bytes.length);
    this.#dataBlobTimer.want(this.#proposals.dataBlobClosesAt);
    // No caller waits for a piece of an out-of-line value alone. The step goes on to append the command behind the last
    // piece, so send both together: they then share an fsync, a reply, and a trip to the state machine.
    const isPiece = isBulk(batch.kind);
    if (isPiece) this.#options.links.cork();
    this.step({ kind: 'propose', batch });
    if (isPiece) this.#options.links.uncork();
  }

  /** Returns the error for a call that this worker cannot serve, because it does not lead or has halted (R31). */
  notLeader(): ScriptoriumError {
    const other = this.otherLeader?.identity;
    // If another worker leads, name that worker in the error: it can serve the call even if this one is halted.
    if (other !== undefined)
      return new ScriptoriumError(
        'NOT_LEADER',
        `the worker that was asked does not lead; ${other.workerId} at ${other.address} leads`,
      );
    return this.applier.unavailableReason ?? whyNobodyServes(this.#core);
  }

  get clusterView(): ClusterView {
    const clusterView = clusterViewOf(this.#core, this.#clock.now());
    const { unavailableReason } = this.applier;
    return unavailableReason === null ? clusterView : { ...clusterView, unavailableReason };
  }

  #outdated(index: Index): void {
    if (this.#stopped) return;
    this.stop();
    this.#options.outdated(index);
  }

  #fail(error: unknown): void {
    if (this.#stopped) return;
    this.stop('STATE_MACHINE_FAILED', 'the state machine thread died; the command may have taken effect');
    this.#options.failed(error);
  }
}

/** The log message for each anomaly that the core reports. */
const ANOMALIES: Record<Anomaly['kind'], string> = {
  'disk-went-back':
    'this scribe no longer has entries that it acknowledged: its directory is an old copy, or its disk has lost synced data; it is not counted towards a quorum; replace the scribe',
  'unknown-disk':
    'this scribe has another storage uuid than the one in the configuration, so it is not counted towards a quorum; a scribe that was started with peers asks to rejoin automatically; for any other scribe, run `members replace`',
  'far-term':
    'this scribe reports a term far above the terms of the other scribes, so it is ignored; if this persists, replace the scribe',
  'lacks-committed':
    'the scribes that elected this leader have lost an entry that this scribe or worker knows to be committed; the cluster serves no requests until you decide which log to continue with: see docs/operating/rolled-back-scribes.md',
};
