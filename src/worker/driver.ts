/**
 * Runs the protocol machine of one worker, which contains the Raft logic and does no I/O. Feeds it one event at a time,
 * and performs the actions that it requests. When the state machine's thread dies, the worker starts a new driver.
 */

import type { Clock } from '../base/clock.ts';
import { EventQueue } from '../base/event-queue.ts';
import { WakeTimer } from '../base/wake-timer.ts';
import type { WorkerEffects, WorkerEvent } from '../core/effects.ts';
import type { MembershipChange } from '../core/membership.ts';
import { scribeKey } from '../core/messages.ts';
import { membersOf } from '../core/quorum.ts';
import {
  type Batch,
  type Index,
  lastIndex,
  type ScribeMember,
  type StorageUuid,
  type Swap,
  type WorkerIdentity,
} from '../core/types.ts';
import { WorkerMachine } from '../core/worker/core.ts';
import { type ErrorCode, ScriptoriumError } from '../errors.ts';
import { encodeConfigurationBatch, encodeNoopBatch, encodeSkipBatch, encodeSwapBatch } from '../wire/batch/batch.ts';
import { ALARMS } from './health/alarms.ts';
import { Applier, type Reader } from './apply/applier.ts';
import { whyNotNow } from './proposals/change-precheck.ts';
import type { WorkerDriverOptions } from './driver-options.ts';
import { type Outlook, outlookOf, stillUnknown, unsettled, whyNobodyServes } from './health/cluster-view.ts';
import { Pace } from './proposals/write-throttle.ts';
import { PendingChanges } from './proposals/pending-changes.ts';
import { PendingOrders } from './proposals/pending-admin-commands.ts';
import { type Proposal, Proposals } from './proposals/proposals.ts';
import { ScribePlaces } from './scribe-addresses.ts';
import { WaitingReads } from './apply/waiting-reads.ts';

/** Time for the answer to an order to skip an entry to leave, before the links are closed for a restart. */
const ANSWER_MILLIS = 100;

/** A leader that has stopped before a deadly entry asks another worker to lead every so many election timeouts. */
const TIMEOUTS_BETWEEN_OFFERS = 2;

/** Milliseconds that a moved scribe must stay at its new address before the leader updates the configuration. */
const SETTLED_MILLIS = 1000;

export class WorkerDriver {
  readonly #options: WorkerDriverOptions;
  readonly #clock: Clock;
  readonly #machine: WorkerMachine;
  readonly #applier: Applier;
  readonly #proposals: Proposals;
  readonly #timer: WakeTimer;
  readonly #places: ScribePlaces;
  readonly pace: Pace;
  readonly #events = new EventQueue<WorkerEvent>((event) => {
    const now = this.#clock.now();
    if (event.kind === 'message' && event.message.kind === 'appendReply')
      this.#options.record.heard(event.from, event.message, now);
    const before = this.#machine.timestampMillis;
    const effects = this.#machine.step(event, now);
    const { timestampMillis, role } = this.#machine;
    if (timestampMillis > before && role !== 'leader') this.#options.loggedClock.heard(timestampMillis);
    this.#perform(effects);
    // When the link to a scribe breaks, also dial the other addresses at which the scribe may be.
    if ((event.kind === 'linkUp' || event.kind === 'linkDown') && event.from.startsWith('scribe:')) this.wantLinks();
  });
  readonly #reads: WaitingReads;
  /** Commit time of each batch whose proposals wait for results. */
  readonly #committedAt = new Map<Batch, number>();
  #committedBytes = 0;
  readonly #changes = new PendingChanges();
  readonly #orders = new PendingOrders();
  #cancelTry: (() => void) | null = null;
  #handingOver: ((isOver: boolean) => void) | null = null;
  /** True if proposals were made in this turn of the event loop, so that more may follow before it ends. */
  #proposing = false;
  #cancelLook: (() => void) | null = null;
  #cancelWait: (() => void) | null = null;
  #stopped = false;

  constructor(options: WorkerDriverOptions) {
    this.#options = options;
    this.#clock = options.clock;
    this.#machine = new WorkerMachine({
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
    this.#applier = new Applier(options.host, options.clock, options.snapshot?.id.index ?? 0, options.deadly, {
      wantsResults: (batch) => this.#committedAt.has(batch),
      applied: (batches, results) => this.#applied(batches, results),
      failed: (error) => this.#fail(error),
    });
    this.#proposals = new Proposals(options.proposals, options.record.proposals);
    this.#reads = new WaitingReads(options.proposals.maxQueuedBytes, options.clock);
    this.#places = new ScribePlaces(options.ways);
    this.pace = new Pace(this.#clock, () => this.#flush());
    this.#timer = new WakeTimer(this.#clock, () => this.step({ kind: 'tick' }));
    this.wantLinks();
    this.#timer.want(this.#machine.wakeAt);
  }

  get machine(): Pick<
    WorkerMachine,
    | 'role'
    | 'awaitsLeader'
    | 'term'
    | 'leader'
    | 'tookOver'
    | 'configuration'
    | 'tail'
    | 'halted'
    | 'lack'
    | 'commit'
    | 'durableOn'
    | 'isFenced'
  > {
    return this.#machine;
  }
  /** The leader that this worker knows of, unless it is this worker. */
  get otherLeader(): WorkerMachine['leader'] {
    const { leader } = this.#machine;
    return leader?.identity.incarnation === this.#options.identity.incarnation ? null : leader;
  }
  get holdsLease(): boolean {
    return this.#machine.holdsLease(this.#clock.now());
  }
  /** Bytes of log entries that were committed since this driver started. */
  get committedBytes(): number {
    return this.#committedBytes;
  }
  get applied(): Index {
    return this.#applier.applied;
  }
  /** Batches that this leader has sent, and that are not committed yet. */
  get batchesInFlight(): number {
    return this.#proposals.uncommitted;
  }

  step(event: WorkerEvent): void {
    const isOffer = event.kind === 'message' && event.message.kind === 'takeOver';
    if (isOffer && this.#options.deadly.trouble !== null) return; // others may be able to serve
    if (this.#stopped || !this.#events.push(event)) return;
    this.#flush();
    if (!this.#stopped) this.#timer.want(this.#machine.wakeAt);
  }

  /** The proposal gets exactly one result. During an election, it waits if its `patienceMillis` allows that. */
  propose(proposal: Proposal): void {
    if (this.#options.deadly.trouble !== null) {
      this.#options.record.proposals.fail(proposal, this.notLeader());
      return;
    }
    const leads = this.#machine.role === 'leader' && this.#machine.lack === null;
    if (this.#stopped || !(leads || this.#mayWait(proposal))) {
      this.#options.record.proposals.fail(proposal, this.notLeader());
      return;
    }
    this.#proposals.add(proposal, this.#clock);
    if (!leads) this.#waitForLeader();
    if (this.#proposing) {
      this.#flush();
      return;
    }
    this.#proposing = true;
    const flush = (): void => {
      this.#proposing = false;
      this.#flush();
    };
    // While other batches are on their way, first hear all clients that have sent something: they can share a batch.
    if (this.#proposals.uncommitted === 0) this.#clock.afterThis(flush);
    else this.#clock.soon(flush);
  }

  /** Appends the proposal at once and in `term`, or never. Returns false if this worker does not lead in it, or has no room. */
  appendIn(term: number, proposal: Proposal): boolean {
    if (term !== this.#machine.term || this.#proposals.waiting !== 'none' || !this.#hasRoom) return false;
    this.#proposals.add(proposal, this.#clock);
    this.#appendOldest();
    return true;
  }

  #mayWait({ patienceMillis }: Proposal): boolean {
    return this.#machine.awaitsLeader && patienceMillis >= this.#options.timing.electionTimeoutMinMillis;
  }

  #waitForLeader(): void {
    this.#cancelWait ??= this.#clock.setTimer(this.#options.timing.electionTimeoutMinMillis, () => {
      this.#cancelWait = null;
      if (this.#machine.role !== 'leader') this.#proposals.refuseForming(() => this.notLeader());
    });
  }

  /** A linearizable read. Rejects with OVERLOADED when the waiting queries exceed `maxQueuedBytes`. */
  read(query: Uint8Array, patienceMillis: number, reader: Reader): void {
    if (this.#stopped || this.#options.deadly.trouble !== null) {
      reader.reject(this.notLeader());
      return;
    }
    const request = this.#reads.add(query, patienceMillis, reader);
    if (request !== null) this.step({ kind: 'read', request });
  }

  /** Change the set of scribes (P27). Resolves when complete. Rejects with CHANGE_REFUSED if it cannot complete now. */
  changeMembers(change: MembershipChange): Promise<void> {
    if (this.#stopped || this.#machine.role !== 'leader') return Promise.reject(this.notLeader());
    const isReached = (uuid: StorageUuid): boolean => this.#machine.linked(scribeKey(uuid));
    const reason = whyNotNow(this.#machine.configuration.configuration, change, isReached);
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
    if (this.#stopped || !this.#machine.canPropose) return Promise.reject(this.notLeader());
    if (this.#options.deadly.skipped.has(index)) return Promise.resolve(); // the answer to the first request was lost
    const refusal = this.#options.deadly.whyNotSkip(index);
    if (refusal !== null) return Promise.reject(refusal);
    const batch = encodeSkipBatch(this.#nextPlace(), index);
    const ordered = this.#orders.add('skip', batch.firstIndex);
    this.step({ kind: 'propose', batch });
    return ordered;
  }

  /** Orders all workers to replace the state machine. Resolves when this one has. Rejects with NOT_LEADER. */
  swap(swap: Swap): Promise<void> {
    const { trouble } = this.#options.deadly;
    if (this.#stopped || trouble !== null || !this.#machine.canPropose) return Promise.reject(this.notLeader());
    const batch = encodeSwapBatch(this.#nextPlace(), swap);
    const ordered = this.#orders.add('swap', batch.firstIndex);
    this.step({ kind: 'propose', batch });
    return ordered;
  }

  #nextPlace(): Pick<Batch, 'term' | 'firstIndex' | 'timestampMillis'> {
    const { term, tail, timestampMillis } = this.#machine;
    return { term, firstIndex: tail.index + 1, timestampMillis: this.#options.loggedClock.stamp(timestampMillis) };
  }

  /** While this worker leads and has stopped before a deadly entry, another one may be able to apply it. */
  #letOthersTry(): void {
    if (this.#stopped || this.#machine.role !== 'leader' || this.#options.deadly.trouble === null) return;
    this.#cancelTry?.();
    const pause = TIMEOUTS_BETWEEN_OFFERS * this.#options.timing.electionTimeoutMinMillis;
    this.#cancelTry = this.#clock.setTimer(pause, () => {
      void this.handOver();
      this.#letOthersTry();
    });
  }

  /** An order to skip an entry is committed. If the state machine has applied the entry, it must start again without it. */
  #skip(index: Index): void {
    const wasStuck = this.#options.deadly.stuckAt === index;
    const isNew = this.#options.deadly.skip(index);
    if (!isNew || !(wasStuck || this.#applier.handed >= index)) return;
    this.#clock.setTimer(ANSWER_MILLIS, () => {
      if (this.#stopped) return;
      this.stop();
      this.#options.restart();
    });
  }

  /** Transfer leadership, by default to the most up-to-date worker. Resolves within an election timeout: true on success. */
  handOver(to: WorkerIdentity['incarnation'] | null = null): Promise<boolean> {
    if (this.#stopped || this.#machine.role !== 'leader' || this.#handingOver !== null) return Promise.resolve(false);
    return new Promise((resolve) => {
      this.#handingOver = resolve;
      this.step({ kind: 'transfer', request: 0, to });
    });
  }

  stop(code: ErrorCode = 'LEADERSHIP_LOST', message = 'the worker stopped; the command may still take effect'): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#events.clear();
    this.#timer.stop();
    this.pace.stop();
    this.#cancelWait?.();
    this.#cancelLook?.();
    const gone = () => new ScriptoriumError(code, message);
    this.#proposals.abandon(gone);
    this.#applier.stop(new ScriptoriumError('NO_LEADER', 'the worker stopped before it served the read'));
    this.#reads.refuseAll(() => this.notLeader());
    this.#changes.fail(gone);
    this.#orders.fail(gone);
    this.#cancelTry?.();
    this.#handedOver(false);
  }

  #perform(effects: WorkerEffects): void {
    if (effects.truncatedFrom !== null) this.#proposals.truncated(effects.truncatedFrom);
    for (const { to, message } of effects.sends) this.#options.send(to, message);
    if (effects.commits.length > 0) this.#committed(effects.commits);
    this.#options.record.reads += effects.readable.length;
    for (const { request, index } of effects.readable)
      this.#reads.readable(request, (...read) => this.#applier.query(index, ...read));
    this.#reads.refuse(effects.refusedReads, () => this.notLeader());
    for (const answer of effects.changes) this.#changes.answer(answer, () => this.notLeader());
    for (const { outcome, reason } of effects.transfers) {
      const isRoutine = this.#options.deadly.trouble !== null; // it is offered again and again
      this.#options.log[isRoutine ? 'debug' : 'info']({ outcome, reason }, 'leadership was to be handed over');
      this.#handedOver(outcome === 'done');
    }
    for (const alarm of effects.alarms) this.#options.log.error(alarm, ALARMS[alarm.kind]);
    if (effects.changed) this.#changed();
    if (effects.outdatedBy !== null) this.#outdated(effects.outdatedBy);
  }

  #committed(batches: readonly Batch[]): void {
    const now = this.#clock.now();
    for (const batch of batches) {
      this.#committedBytes += batch.bytes.length;
      if (batch.skipped !== undefined) this.#skip(batch.skipped);
      this.#orders.done('skip', lastIndex(batch));
      const sealedAt = this.#proposals.committed(batch);
      if (sealedAt === null) continue;
      this.#options.record.committedEntries += batch.count;
      this.#options.record.stages.record('quorum', (now - sealedAt) * 1000);
      this.#committedAt.set(batch, now);
    }
    this.#applier.push(batches);
    // Nothing after a deadly entry is applied here. It need not be kept either: the state is rebuilt from the log.
    const last = lastIndex(batches[batches.length - 1] as Batch);
    const { stuckAt } = this.#options.deadly;
    if (stuckAt !== null && stuckAt <= last) this.step({ kind: 'applied', index: last });
  }

  #applied(batches: readonly Batch[], results: readonly (Uint8Array | null)[]): void {
    const now = this.#clock.now();
    for (const [position, batch] of batches.entries()) {
      const committedAt = this.#committedAt.get(batch);
      const section = results[position];
      if (batch.swap !== undefined && !this.#options.deadly.skipped.has(batch.firstIndex))
        this.#options.log.info(batch.swap.to, 'the log names the state machine');
      if (committedAt !== undefined) this.#options.record.stages.record('apply', (now - committedAt) * 1000);
      this.#committedAt.delete(batch);
      if (section !== null && section !== undefined) this.#proposals.applied(batch, section);
    }
    this.#options.record.stages.record('reply', (this.#clock.now() - now) * 1000);
    this.#orders.done('swap', this.#applier.applied);
    this.step({ kind: 'applied', index: this.#applier.applied });
  }

  #handedOver(isOver: boolean): void {
    this.#handingOver?.(isOver);
    this.#handingOver = null;
  }

  #changed(): void {
    const { role, term, leader, tookOver } = this.#machine;
    this.#options.log.debug(
      { role, term, leader: leader?.identity.workerId ?? null, tookOver },
      'role or leader changed',
    );
    const { workerId } = this.#options.identity;
    this.#options.record.changed({ workerId, role, term, tookOver, leader });
    if (role === 'leader') this.#letOthersTry();
    else this.#orders.fail(unsettled);
    if (this.#machine.lack !== null) {
      this.#proposals.halt(() => this.notLeader(), stillUnknown);
      this.#orders.fail(stillUnknown);
    } else if (role !== 'leader' && !this.#machine.awaitsLeader) this.#proposals.refuseForming(() => this.notLeader());
    // This worker no longer leads, so its queued proposals wait for the next leader.
    else if (role !== 'leader' && this.#proposals.waiting !== 'none') this.#waitForLeader();
    this.wantLinks();
    this.#options.changed?.();
  }

  /** Append queued proposals to the log. A batch that is not full waits for more until the event loop turn ends. */
  #flush(): void {
    for (;;) {
      const { waiting } = this.#proposals;
      if (waiting === 'none' || (waiting !== 'full' && this.#proposing) || !this.#hasRoom) return;
      if (this.#proposals.isHeldBack) return;
      this.#appendOldest();
    }
  }

  get #hasRoom(): boolean {
    if (this.#stopped || !this.#machine.canPropose) return false;
    return this.#proposals.uncommitted < this.#options.proposals.maxBatchesInFlight && this.pace.mayAppend;
  }

  #appendOldest(): void {
    const now = this.#clock.now();
    const { term, firstIndex, timestampMillis } = this.#nextPlace();
    const { batch, queuedSince } = this.#proposals.seal(term, firstIndex, timestampMillis, now);
    this.#options.record.sent(batch, queuedSince, now, this.#clock.now());
    this.pace.appended(batch.bytes.length);
    this.step({ kind: 'propose', batch });
  }

  /** Known addresses of the scribes. When the state machine crashes, the worker restarts and reconnects to them. */
  get scribeAddresses(): readonly string[] {
    return [...this.#places.addressesOf(this.#machine.scribes)];
  }

  /** Addresses of the scribes in the newest configuration. The others may have left for ever. */
  get memberAddresses(): readonly string[] {
    return [...this.#places.addressesOf(membersOf(this.#machine.configuration.configuration))];
  }

  wantLinks(): void {
    const { scribes, leader, role } = this.#machine;
    const addresses = this.#places.addressesOf(scribes);
    if (this.otherLeader !== null) addresses.add(this.otherLeader.identity.address);
    const isSought = ({ storageUuid }: ScribeMember): boolean => !this.#machine.linked(scribeKey(storageUuid));
    if (leader === null || role === 'candidate' || scribes.some(isSought))
      for (const address of this.#options.contacts()) addresses.add(address);
    this.#options.want(addresses);
    if (role === 'leader' && this.#places.strays(scribes).length > 0)
      this.#cancelLook ??= this.#clock.setTimer(SETTLED_MILLIS, () => this.#learnPlaces());
  }

  /** Updates a moved scribe's configured address. Skips scribes that lack entries: their disk may be an old copy. */
  #learnPlaces(): void {
    this.#cancelLook = null;
    const { configuration } = this.#machine.configuration;
    for (const member of this.#places.strays(membersOf(configuration))) {
      const { scribeId, storageUuid, address } = member;
      const before = membersOf(configuration).find((one) => one.storageUuid === storageUuid)?.address ?? '';
      if (!this.#machine.counts(storageUuid) || !this.#places.hasMoved(member, before)) continue;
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
    return this.#options.deadly.trouble ?? whyNobodyServes(this.#machine);
  }

  get outlook(): Outlook {
    const outlook = outlookOf(this.#machine, this.#clock.now());
    const { trouble } = this.#options.deadly;
    return trouble === null ? outlook : { ...outlook, trouble };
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
