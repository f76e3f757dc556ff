/**
 * Runs the protocol machine of one worker, which contains the Raft logic and does no I/O. Feeds it one event at a time,
 * and performs the actions that it requests. When the state machine's thread dies, the worker starts a new driver.
 */

import type { Clock } from '../../base/clock.ts';
import { type ErrorCode, ScriptoriumError } from '../../base/errors.ts';
import { EventQueue } from '../../base/event-queue.ts';
import { WakeTimer } from '../../base/wake-timer.ts';
import type { WorkerEffects, WorkerEvent } from '../../core/effects.ts';
import type { MembershipChange } from '../../core/membership.ts';
import { scribeKey } from '../../core/messages.ts';
import { membersOf, votersOf } from '../../core/quorum.ts';
import {
  type Batch,
  type Index,
  lastIndex,
  type ScribeMember,
  type StorageUuid,
  type Swap,
  type WorkerIdentity,
} from '../../core/types.ts';
import { WorkerCore } from '../../core/worker/core.ts';
import { encodeConfigurationBatch, encodeNoopBatch, encodeSkipBatch, encodeSwapBatch } from '../../wire/batch/batch.ts';
import { Applier, type LiveState, type Reader } from './apply/applier.ts';
import { CommitTally } from './apply/commit-tally.ts';
import { WaitingReads } from './apply/waiting-reads.ts';
import type { WorkerDriverOptions } from './driver-options.ts';
import { ALARMS } from './health/alarms.ts';
import { type ClusterView, clusterViewOf, stillUnknown, unsettled, whyNobodyServes } from './health/cluster-view.ts';
import { whyNotNow } from './proposals/change-precheck.ts';
import { PendingAdminCommands } from './proposals/pending-admin-commands.ts';
import { PendingChanges } from './proposals/pending-changes.ts';
import { type Proposal, Proposals } from './proposals/proposals.ts';
import { WriteThrottle } from './proposals/write-throttle.ts';
import { ScribeAddresses } from './scribe-addresses.ts';

/** Time for the answer to an order to skip an entry to leave, before the links are closed for a restart. */
const ANSWER_MILLIS = 100;

/** A leader that has stopped before a poison entry asks another worker to lead every so many election timeouts. */
const TIMEOUTS_BETWEEN_OFFERS = 2;

/** Milliseconds that a moved scribe must stay at its new address before the leader updates the configuration. */
const SETTLED_MILLIS = 1000;

export class WorkerDriver {
  readonly #options: WorkerDriverOptions;
  readonly #clock: Clock;
  readonly #core: WorkerCore;
  readonly applier: Applier;
  readonly #proposals: Proposals;
  readonly #timer: WakeTimer;
  readonly #knownAddresses: ScribeAddresses;
  readonly throttle: WriteThrottle;
  readonly #events = new EventQueue<WorkerEvent>((event) => {
    const now = this.#clock.now();
    if (event.kind === 'message' && event.message.kind === 'appendReply')
      this.#options.metrics.heard(event.from, event.message, now);
    const before = this.#core.timestampMillis;
    const effects = this.#core.step(event, now);
    const { timestampMillis, role } = this.#core;
    if (timestampMillis > before && role !== 'leader') this.#options.loggedClock.heard(timestampMillis);
    this.#perform(effects, now);
    // When the link to a scribe breaks, also dial the other addresses at which the scribe may be.
    if ((event.kind === 'linkUp' || event.kind === 'linkDown') && event.from.startsWith('scribe:')) this.wantLinks();
  });
  readonly #reads: WaitingReads;
  readonly tally: CommitTally;
  /** The term of the last entry that this driver has applied. */
  appliedTerm = 0;
  readonly #changes = new PendingChanges();
  readonly #adminCommands = new PendingAdminCommands();
  #cancelTry: (() => void) | null = null;
  #transferring: ((isOver: boolean) => void) | null = null;
  /** True if proposals were made in this turn of the event loop, so that more may follow before it ends. */
  #proposing = false;
  #cancelPoll: (() => void) | null = null;
  #cancelWait: (() => void) | null = null;
  #mustRestart = false;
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
    this.tally = new CommitTally(this.applier.applied);
    this.#proposals = new Proposals(options.proposals, options.metrics.proposals, options.memory);
    this.#reads = new WaitingReads(options.proposals.maxQueuedBytes, options.clock);
    this.#knownAddresses = new ScribeAddresses(options.routes);
    this.throttle = new WriteThrottle(this.#clock, () => this.#flush());
    this.#timer = new WakeTimer(this.#clock, () => this.step({ kind: 'tick' }));
    this.wantLinks();
    this.#timer.want(this.#core.wakeAt);
  }

  get core(): Pick<
    WorkerCore,
    | 'role'
    | 'awaitsLeader'
    | 'term'
    | 'leader'
    | 'tookOver'
    | 'configuration'
    | 'tail'
    | 'halted'
    | 'missingEntry'
    | 'commit'
    | 'durableOn'
    | 'isFenced'
    | 'linked'
  > {
    return this.#core;
  }
  /** The leader that this worker knows of, unless it is this worker. */
  get otherLeader(): WorkerCore['leader'] {
    const { leader } = this.#core;
    return leader?.identity.incarnation === this.#options.identity.incarnation ? null : leader;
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
      isOutdated: this.#mustRestart,
      whilePaused: (work) => applier.whilePaused(() => work(applier.base(this.#options.snapshot))),
    };
  }
  get applied(): Index {
    return this.applier.applied;
  }
  /** Batches that this leader has sent, and that are not committed yet. */
  get batchesInFlight(): number {
    return this.#proposals.uncommitted;
  }

  step(event: WorkerEvent): void {
    const isOffer = event.kind === 'message' && event.message.kind === 'takeOver';
    if (isOffer && this.#options.poison.unavailableReason !== null) return; // others may be able to serve
    if (this.#stopped || !this.#events.push(event)) return;
    this.#flush();
    if (!this.#stopped) this.#timer.want(this.#core.wakeAt);
  }

  /** The proposal gets exactly one result. During an election, it waits if its `timeoutMillis` allows that. */
  propose(proposal: Proposal): void {
    if (this.#options.poison.unavailableReason !== null) {
      this.#options.metrics.proposals.fail(proposal, this.notLeader());
      return;
    }
    const leads = this.#core.role === 'leader' && this.#core.missingEntry === null;
    if (this.#stopped || !(leads || this.#mayWait(proposal))) {
      this.#options.metrics.proposals.fail(proposal, this.notLeader());
      return;
    }
    this.#proposals.add(proposal, this.#clock);
    if (!leads) this.#waitForLeader();
    if (this.#proposing) {
      this.#flush();
      return;
    }
    this.#proposing = true;
    // While other batches are on their way, first hear all clients that have sent something: they can share a batch.
    if (this.#proposals.uncommitted === 0) this.#clock.afterThis(this.#endTurn);
    else this.#clock.soon(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    this.#proposing = false;
    this.#flush();
  };

  /** Appends the proposal at once and in `term`, or never. Returns false if this worker does not lead in it, or has no room. */
  appendIn(term: number, proposal: Proposal): boolean {
    if (term !== this.#core.term || !this.#proposals.hasSpaceForCommand || !this.#mayAppend) return false;
    this.#proposals.add(proposal, this.#clock);
    this.#appendOldest();
    return true;
  }

  #mayWait({ timeoutMillis }: Proposal): boolean {
    return this.#core.awaitsLeader && timeoutMillis >= this.#options.timing.electionTimeoutMinMillis;
  }

  #waitForLeader(): void {
    this.#cancelWait ??= this.#clock.setTimer(this.#options.timing.electionTimeoutMinMillis, () => {
      this.#cancelWait = null;
      if (this.#core.role !== 'leader') this.#proposals.refuseForming(() => this.notLeader());
    });
  }

  /** A linearizable read. Rejects with OVERLOADED when the waiting queries exceed `maxQueuedBytes`. */
  read(query: Uint8Array, timeoutMillis: number, reader: Reader): void {
    if (this.#stopped || this.#options.poison.unavailableReason !== null) {
      reader.reject(this.notLeader());
      return;
    }
    const request = this.#reads.add(query, timeoutMillis, reader);
    if (request !== null) this.step({ kind: 'read', request });
  }

  /** Change the set of scribes (P27). Resolves when complete. Rejects with CHANGE_REFUSED if it cannot complete now. */
  changeMembers(change: MembershipChange): Promise<void> {
    if (this.#stopped || this.#core.role !== 'leader') return Promise.reject(this.notLeader());
    const isReached = (uuid: StorageUuid): boolean => this.#core.linked(scribeKey(uuid));
    const reason = whyNotNow(this.#core.configuration.configuration, change, isReached);
    if (reason !== null) return Promise.reject(new ScriptoriumError('CHANGE_REFUSED', reason));
    return new Promise((resolve, reject) => {
      this.step({ kind: 'change', request: this.#changes.add({ resolve, reject }), change });
    });
  }

  /**
   * Orders all workers to skip a log entry that ends their state machines (R33). Resolves when the order is committed.
   * Rejects with CHANGE_REFUSED if this worker has not stopped before that entry, and with NOT_LEADER.
   */
  skip(index: Index): Promise<void> {
    if (this.#stopped || !this.#core.canPropose) return Promise.reject(this.notLeader());
    if (this.#options.poison.skipped.has(index)) return Promise.resolve(); // the answer to the first request was lost
    const refusal = this.#options.poison.whyNotSkip(index);
    if (refusal !== null) return Promise.reject(refusal);
    const batch = encodeSkipBatch(this.#nextPlace(), index);
    const ordered = this.#adminCommands.add('skip', batch.firstIndex);
    this.step({ kind: 'propose', batch });
    return ordered;
  }

  /** Orders all workers to replace the state machine. Resolves when this one has. Rejects with NOT_LEADER. */
  swap(swap: Swap): Promise<void> {
    const { unavailableReason } = this.#options.poison;
    if (this.#stopped || unavailableReason !== null || !this.#core.canPropose) return Promise.reject(this.notLeader());
    const batch = encodeSwapBatch(this.#nextPlace(), swap);
    const ordered = this.#adminCommands.add('swap', batch.firstIndex);
    this.step({ kind: 'propose', batch });
    return ordered;
  }

  #nextPlace(): Pick<Batch, 'term' | 'firstIndex' | 'timestampMillis'> {
    const { term, tail, timestampMillis } = this.#core;
    return { term, firstIndex: tail.index + 1, timestampMillis: this.#options.loggedClock.stamp(timestampMillis) };
  }

  /** While this worker leads and has stopped before a poison entry, another one may be able to apply it. */
  #letOthersTry(): void {
    if (this.#stopped || this.#core.role !== 'leader' || this.#options.poison.unavailableReason === null) return;
    this.#cancelTry?.();
    const pause = TIMEOUTS_BETWEEN_OFFERS * this.#options.timing.electionTimeoutMinMillis;
    this.#cancelTry = this.#clock.setTimer(pause, () => {
      void this.transferLeadership();
      this.#letOthersTry();
    });
  }

  /** An order to skip an entry is committed. If the state machine has applied the entry, it must start again without it. */
  #skip(index: Index): void {
    const wasStuck = this.#options.poison.stuckAt === index;
    const isNew = this.#options.poison.skip(index);
    if (!isNew || !(wasStuck || this.applier.handed >= index)) return;
    this.#mustRestart = true;
    this.#clock.setTimer(ANSWER_MILLIS, () => {
      if (this.#stopped) return;
      this.stop();
      this.#options.restart();
    });
  }

  /** Transfer leadership, by default to the most up-to-date worker. Resolves within an election timeout: true on success. */
  transferLeadership(to: WorkerIdentity['incarnation'] | null = null): Promise<boolean> {
    if (this.#stopped || this.#core.role !== 'leader' || this.#transferring !== null) return Promise.resolve(false);
    return new Promise((resolve) => {
      this.#transferring = resolve;
      this.step({ kind: 'transfer', request: 0, to });
    });
  }

  stop(code: ErrorCode = 'LEADERSHIP_LOST', message = 'the worker stopped; the command may still take effect'): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#events.clear();
    this.#timer.stop();
    this.throttle.stop();
    this.#cancelWait?.();
    this.#cancelPoll?.();
    const gone = () => new ScriptoriumError(code, message);
    this.#proposals.abandon(gone);
    this.applier.stop(new ScriptoriumError('NO_LEADER', 'the worker stopped before it served the read'));
    this.#reads.refuseAll(() => this.notLeader());
    this.#changes.fail(gone);
    this.#adminCommands.fail(gone);
    this.#cancelTry?.();
    this.#transferred(false);
  }

  #perform(effects: WorkerEffects, now: number): void {
    if (effects.truncatedFrom !== null) this.#proposals.truncated(effects.truncatedFrom);
    for (const { to, message } of effects.sends) this.#options.send(to, message);
    if (effects.commits.length > 0) this.#committed(effects.commits, now);
    if (effects.readable.length + effects.refusedReads.length > 0) this.#answerReads(effects);
    if (effects.changes.length + effects.transfers.length + effects.alarms.length > 0) this.#report(effects);
    if (effects.changed) this.#changed();
    if (effects.outdatedBy !== null) this.#outdated(effects.outdatedBy);
  }

  #answerReads({ readable, refusedReads }: WorkerEffects): void {
    this.#options.metrics.reads += readable.length;
    for (const { request, index } of readable)
      this.#reads.readable(request, (...read) => this.applier.query(index, ...read));
    this.#reads.refuse(refusedReads, () => this.notLeader());
  }

  #report(effects: WorkerEffects): void {
    for (const answer of effects.changes) this.#changes.answer(answer, () => this.notLeader());
    for (const { outcome, reason } of effects.transfers) {
      const isRoutine = this.#options.poison.unavailableReason !== null; // it is offered again and again
      this.#options.log[isRoutine ? 'debug' : 'info']({ outcome, reason }, 'leadership was to be handed over');
      this.#transferred(outcome === 'done');
    }
    for (const alarm of effects.alarms) this.#options.log.error(alarm, ALARMS[alarm.kind]);
  }

  #committed(batches: readonly Batch[], now: number): void {
    for (const batch of batches) {
      this.tally.count(batch);
      if (batch.skipped !== undefined) this.#skip(batch.skipped);
      this.#adminCommands.done('skip', lastIndex(batch));
      const encodedAt = this.#proposals.committed(batch, now);
      if (encodedAt === null) continue;
      this.#options.metrics.committedEntries += batch.count;
      this.#options.metrics.stages.record('quorum', (now - encodedAt) * 1000);
    }
    this.applier.push(batches);
    // Nothing after a poison entry is applied here. It need not be kept either: the state is rebuilt from the log.
    const last = lastIndex(batches[batches.length - 1] as Batch);
    const { stuckAt } = this.#options.poison;
    if (stuckAt !== null && stuckAt <= last) this.step({ kind: 'applied', index: last });
  }

  #applied(batches: readonly Batch[], results: readonly (Uint8Array | null)[]): void {
    const now = this.#clock.now();
    for (let position = 0; position < batches.length; position++) {
      const batch = batches[position] as Batch;
      if (batch.swap !== undefined && !this.#options.poison.skipped.has(batch.firstIndex))
        this.#options.log.info(batch.swap.to, 'the log names the state machine');
      const committedAt = this.#proposals.applied(batch, results[position] ?? null);
      if (committedAt !== null) this.#options.metrics.stages.record('apply', (now - committedAt) * 1000);
    }
    this.#options.metrics.stages.record('reply', (this.#clock.now() - now) * 1000);
    this.appliedTerm = (batches[batches.length - 1] as Batch).term;
    this.#adminCommands.done('swap', this.applier.applied);
    this.step({ kind: 'applied', index: this.applier.applied });
    this.#options.memory?.reclaim(this.#core.base.index);
    if (this.#options.isHeld?.() === true) this.#options.changed?.();
  }

  #transferred(isOver: boolean): void {
    this.#transferring?.(isOver);
    this.#transferring = null;
  }

  #changed(): void {
    const { role, term, leader, tookOver } = this.#core;
    this.#options.log.debug(
      { role, term, leader: leader?.identity.workerId ?? null, tookOver },
      'role or leader changed',
    );
    const { workerId } = this.#options.identity;
    this.#options.metrics.changed({ workerId, role, term, tookOver, leader });
    if (role === 'leader') this.#proposals.dropWithdrawn(() => this.notLeader());
    if (role === 'leader') this.#letOthersTry();
    else this.#adminCommands.fail(unsettled);
    if (this.#core.missingEntry !== null) {
      this.#proposals.halt(() => this.notLeader(), stillUnknown);
      this.#adminCommands.fail(stillUnknown);
    } else if (role !== 'leader' && !this.#core.awaitsLeader) this.#proposals.refuseForming(() => this.notLeader());
    // This worker no longer leads, so its queued proposals wait for the next leader.
    else if (role !== 'leader' && this.#proposals.waiting !== 'none') this.#waitForLeader();
    this.wantLinks();
    this.#options.changed?.();
  }

  /** Append queued proposals to the log. A batch that is not full waits for more until the event loop turn ends. */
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
    return !this.#stopped && this.#core.canPropose && this.#options.isHeld?.() !== true && this.throttle.mayAppend;
  }

  #appendOldest(): void {
    const now = this.#clock.now();
    const { term, firstIndex, timestampMillis } = this.#nextPlace();
    const { batch, queuedSince } = this.#proposals.seal(term, firstIndex, timestampMillis, now);
    this.#options.metrics.sent(batch, queuedSince, now, this.#clock.now());
    this.throttle.appended(batch.bytes.length);
    this.step({ kind: 'propose', batch });
  }

  /** Known addresses of the scribes. When the state machine crashes, the worker restarts and reconnects to them. */
  get scribeAddresses(): readonly string[] {
    return [...this.#knownAddresses.addressesOf(this.#core.scribes)];
  }

  /** Addresses of the scribes in the newest configuration. The others may have left for ever. */
  get memberAddresses(): readonly string[] {
    return [...this.#knownAddresses.addressesOf(membersOf(this.#core.configuration.configuration))];
  }

  /** Where objects are stored. Only voters count towards a quorum, and each of them once. */
  get voterAddresses(): readonly string[] {
    return this.#knownAddresses.oneEach(votersOf(this.#core.configuration.configuration));
  }

  wantLinks(): void {
    const { scribes, leader, role } = this.#core;
    const addresses = this.#knownAddresses.addressesOf(scribes);
    if (this.otherLeader !== null) addresses.add(this.otherLeader.identity.address);
    const isSought = ({ storageUuid }: ScribeMember): boolean => !this.#core.linked(scribeKey(storageUuid));
    if (leader === null || role === 'candidate' || scribes.some(isSought))
      for (const address of this.#options.contacts()) addresses.add(address);
    this.#options.want(addresses);
    if (role === 'leader' && this.#knownAddresses.strays(scribes).length > 0)
      this.#cancelPoll ??= this.#clock.setTimer(SETTLED_MILLIS, () => this.#learnAddresses());
  }

  /** Updates a moved scribe's configured address. Skips scribes that lack entries: their disk may be an old copy. */
  #learnAddresses(): void {
    this.#cancelPoll = null;
    const { configuration } = this.#core.configuration;
    for (const member of this.#knownAddresses.strays(membersOf(configuration))) {
      const { scribeId, storageUuid, address } = member;
      const before = membersOf(configuration).find((one) => one.storageUuid === storageUuid)?.address ?? '';
      if (!this.#core.counts(storageUuid) || !this.#knownAddresses.hasMoved(member, before)) continue;
      const resolve = (): void => this.#options.log.info({ scribeId, from: before, to: address }, 'a scribe has moved');
      const request = this.#changes.add({ resolve, reject: () => undefined }); // a failed update is retried later
      this.step({ kind: 'change', request, change: { kind: 'replace', scribeId, member } });
      break; // the leader runs one membership change at a time
    }
    this.wantLinks();
  }

  /** The error for a call that this worker cannot serve: it does not lead, or the log is halted (R31). */
  notLeader(): ScriptoriumError {
    const other = this.otherLeader?.identity;
    // If another worker leads, name that worker in the error: it can serve the call even if this one is halted.
    if (other !== undefined) return new ScriptoriumError('NOT_LEADER', `${other.workerId} at ${other.address} leads`);
    return this.#options.poison.unavailableReason ?? whyNobodyServes(this.#core);
  }

  get clusterView(): ClusterView {
    const clusterView = clusterViewOf(this.#core, this.#clock.now());
    const { unavailableReason } = this.#options.poison;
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
