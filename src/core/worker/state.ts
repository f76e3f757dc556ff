/**
 * The state that a worker keeps in every role: its log, term, commit index and configuration. The objects that
 * implement the roles (learner, candidate, leader) share this state. Code that only one role needs does not belong in
 * this file.
 *
 * A "step" is the handling of one event by the core. This state also collects the effects of the current step, such as
 * messages to send, until `takeEffects` returns them.
 *
 * One entry is "newer" than another if it has a higher term, or the same term and a higher index. Configurations are
 * compared by their entries, and logs by their last entries.
 *
 * Invariant: `log.base.index ≤ applied ≤ commit ≤ log.tail.index`. Of these, only the tail can decrease.
 */
import { assert } from '../assert.ts';
import type {
  Anomaly,
  ChangeAnswer,
  MissingEntry,
  Peer,
  Role,
  Send,
  TransferAnswer,
  WorkerEffects,
  WorkerOptions,
  WorkerStart,
} from '../effects.ts';
import { type Message, type PeerKey, scribeKey } from '../messages.ts';
import { isMember, membersOf } from '../quorum.ts';
import {
  type Batch,
  compareIds,
  type EntryId,
  type Index,
  isBulk,
  type LoggedConfiguration,
  lastIndex,
  ORIGIN,
  sameId,
  type Term,
  type WorkerIdentity,
} from '../types.ts';
import { VolatileLog } from './log.ts';

export interface KnownLeader {
  readonly identity: WorkerIdentity;
  readonly term: Term;
}

const NONE: readonly never[] = [];

/** Removes and returns all items of a list of effects. Lists are usually empty, and then nothing is allocated. */
const take = <T>(list: T[]): readonly T[] => (list.length === 0 ? NONE : list.splice(0));

export class WorkerState {
  readonly identity: WorkerIdentity;
  readonly options: WorkerOptions;
  readonly random: () => number;
  readonly encodeNoop: WorkerStart['encodeNoop'];
  readonly encodeConfiguration: WorkerStart['encodeConfiguration'];
  readonly log: VolatileLog;
  /** The last entry of the snapshot from which this worker started, or `ORIGIN`. */
  readonly start: EntryId;
  /** The peers that have a link to this worker now. */
  readonly peers = new Map<PeerKey, Peer>();
  role: Role = 'learner';
  /** The highest term that a scribe or a leader has reported. While this worker is the leader, its own term. */
  term: Term = 0;
  /** The most recent leader known to this worker, which may be this worker itself. That leader may since have died. */
  leader: KnownLeader | null = null;
  /**
   * Up to this index, this worker's log is known to equal its leader's log. When the worker catches up by reading
   * entries from a scribe, it never truncates the entries up to this index.
   */
  accepted: Index = 0;
  /**
   * Index of the last committed batch that is a bulk batch or opens a data blob, or 0. A leader tells the scribes of
   * such a commit at once, because a client may be about to read that data blob from them.
   */
  committedBulk: Index = 0;
  /** The time of the current step. */
  now: number;
  /** True if this step has changed the role, term, leader or the like. Reported as `WorkerEffects.changed`. */
  changed = false;
  /** Bytes to request per catch-up read. Halved when a scribe times out, so that catching up works over slow links. */
  readBytes: number;
  /** Index of an entry that no scribe could read. The worker is halted until its log contains that index. */
  #unreadable: Index | null = null;
  #missingEntry: MissingEntry | null = null;
  /** The commit index. It is always the last index of a batch. */
  #commit: Index;
  #applied: Index;
  /** The newest configuration known from outside this log: from the start options or from other servers (R28). */
  #heardConfiguration: LoggedConfiguration;
  /** The newest log that any scribe or leader has reported: its last known entry and its last configuration. */
  #newestLog: { readonly tail: EntryId; readonly configuration: LoggedConfiguration };
  /**
   * The log's newest committed configuration, followed by all later configurations in the log. The later ones are not
   * committed, so a truncation may remove them.
   */
  #loggedConfigurations: LoggedConfiguration[] = [];
  #configuration: LoggedConfiguration;
  /** The keys of the active configuration's members; null until they are needed. Every commit looks them up. */
  #scribes: readonly PeerKey[] | null = null;
  /** The last number that `nextRequest` returned. */
  #requests = 0;
  // The effects of the current step. `WorkerEffects` explains them.
  readonly #sends: Send[] = [];
  readonly #commits: Batch[] = [];
  #truncatedFrom: Index | null = null;
  readonly #readable: { request: number; index: Index }[] = [];
  readonly #refusedReads: number[] = [];
  readonly #changes: ChangeAnswer[] = [];
  readonly #transfers: TransferAnswer[] = [];
  readonly #anomalies: Anomaly[] = [];
  readonly #reportedAnomalies = new Set<string>();
  #outdatedBy: Index | null = null;

  constructor(start: WorkerStart) {
    this.identity = start.identity;
    this.options = start.options;
    this.random = start.random;
    this.encodeNoop = start.encodeNoop;
    this.encodeConfiguration = start.encodeConfiguration;
    this.now = start.now;
    this.readBytes = start.options.maxAppendBytes;
    this.#heardConfiguration = start.configuration;
    this.#newestLog = { tail: ORIGIN, configuration: start.configuration };
    this.#configuration = start.configuration;
    const { snapshot } = start;
    this.start = snapshot?.id ?? ORIGIN;
    this.log = new VolatileLog(this.start, snapshot?.timestampMillis ?? 0);
    this.#commit = this.start.index;
    this.#applied = this.start.index;
    if (snapshot === null) return;
    this.#loggedConfigurations = [snapshot.configuration];
    this.#updateConfiguration();
  }

  /** The index of an entry that this log still needs and that no scribe can read, or null if there is none (R31). */
  get halted(): Index | null {
    return this.#unreadable !== null && this.log.tail.index < this.#unreadable ? this.#unreadable : null;
  }

  set halted(index: Index | null) {
    this.#unreadable = index;
  }

  /**
   * A committed entry that is missing from the leader's log or, if there is no leader, from the most complete log of
   * the scribes (R31). The worker halts, and an operator must intervene.
   */
  get missingEntry(): MissingEntry | null {
    return this.#missingEntry;
  }

  set missingEntry(missingEntry: MissingEntry | null) {
    if (this.#missingEntry === missingEntry) return;
    this.#missingEntry = missingEntry;
    this.changed = true;
    if (missingEntry !== null) this.reportAnomaly({ kind: 'lacks-committed', ...missingEntry });
  }

  /** Records that the scribes' most complete log is missing an entry that this worker knows to be committed (R31). */
  missCommitted(): void {
    this.missingEntry ??= { ...this.log.terms.idAt(this.#commit), knownBy: this.identity.workerId };
  }

  /** The commit index. The entries up to it have been passed on to the state machine. */
  get commit(): Index {
    return this.#commit;
  }

  get applied(): Index {
    return this.#applied;
  }

  /** The active configuration: the newest one in the log (Raft §6), or a newer one from another server (R28). */
  get configuration(): LoggedConfiguration {
    return this.#configuration;
  }

  get scribes(): readonly PeerKey[] {
    this.#scribes ??= membersOf(this.#configuration.configuration).map(({ storageUuid }) => scribeKey(storageUuid));
    return this.#scribes;
  }

  /** True if the state machine is so far behind that accepting more entries would only fill memory. */
  get congested(): boolean {
    return this.log.unappliedBytes > this.options.maxUnappliedBytes;
  }

  /** Returns a new number for a probe or a read, so that a late answer to an earlier request can be recognised. */
  nextRequest(): number {
    return ++this.#requests;
  }

  linked(key: PeerKey): boolean {
    return this.peers.has(key);
  }

  /** Queues a message. It is dropped if there is no link to the peer. */
  send(to: PeerKey, message: Message): void {
    if (this.linked(to)) this.#sends.push({ to, message });
  }

  /**
   * Records that another server's log ends at `tail`, and that its newest configuration is `configuration`. Returns
   * true if this changes the active configuration (R28).
   */
  hearLog(tail: EntryId, configuration: LoggedConfiguration): boolean {
    const before = this.#configuration;
    if (compareIds(configuration.id, this.#heardConfiguration.id) > 0) this.#heardConfiguration = configuration;
    // A scribe that cannot read its configuration sends an empty one with index 0 (R29). Ignore that.
    const isReadable = configuration.id.index > 0;
    if (isReadable && compareIds(tail, this.#newestLog.tail) > 0) this.#newestLog = { tail, configuration };
    this.#updateConfiguration();
    return this.#configuration !== before;
  }

  /** Forgets the configurations that other servers have reported. A new leader must use only those in its own log. */
  trustLog(): void {
    this.#heardConfiguration = this.#loggedConfigurations.at(-1) ?? this.#heardConfiguration;
    this.#newestLog = { tail: this.log.tail, configuration: this.#heardConfiguration };
    this.#updateConfiguration();
  }

  /** Notifies the scribe `key` if it was removed from the cluster, but only once the removal is committed (R27). */
  tellIfRemoved(key: PeerKey, term: Term): void {
    const peer = this.peers.get(key);
    const configuration = this.#configuration;
    const { id } = configuration;
    if (peer?.role !== 'scribe' || isMember(configuration.configuration, peer.storageUuid)) return;
    const isLogged = this.#loggedConfigurations.some((logged) => sameId(logged.id, id));
    if (id.index === 0 || id.index > this.#commit || !isLogged) return;
    this.send(key, { kind: 'configurationNotice', term, configuration, committed: true });
  }

  hearTerm(term: Term): void {
    if (term <= this.term) return;
    this.term = term;
    this.changed = true;
  }

  /** Records the leader, unless a leader of a later term is already known. */
  hearLeader(leader: KnownLeader): void {
    this.hearTerm(leader.term);
    const known = this.leader;
    if (known !== null && known.term > leader.term) return;
    // If this worker halted because a committed entry seemed lost (R31), resume: the new leader may have that entry.
    if (known === null || known.term < leader.term) this.missingEntry = null;
    if (known?.term === leader.term && known.identity.incarnation === leader.identity.incarnation) return;
    this.leader = leader;
    this.changed = true;
  }

  append(batch: Batch): void {
    assert(this.role !== 'leader' || batch.term === this.term, 'a leader appends only entries of its own term');
    this.log.append(batch);
    if (batch.configuration !== undefined) {
      const id = { index: batch.firstIndex, term: batch.term };
      this.#loggedConfigurations.push({ id, configuration: batch.configuration });
    }
    this.#updateConfiguration();
  }

  /** Removes the entry at `from` and all later ones. `from` must be the first entry of a batch. */
  truncateFrom(from: Index): void {
    assert(this.role !== 'leader', 'a leader never truncates its log');
    assert(from > this.#commit, 'committed entries are never truncated');
    if (from > this.log.tail.index) return;
    this.log.truncateFrom(from);
    this.#truncatedFrom = Math.min(from, this.#truncatedFrom ?? from);
    this.#loggedConfigurations = this.#loggedConfigurations.filter(({ id }) => id.index < from);
    this.#updateConfiguration();
  }

  /** Passes the entries up to `index` on to the state machine. They must be committed and in this log (R17). */
  advanceCommit(index: Index): void {
    assert(index <= this.log.tail.index, 'only entries in the log are committed');
    for (const batch of this.log.between(this.#commit, index)) {
      assert(batch.firstIndex === this.#commit + 1, 'batches are committed in order and without a gap');
      this.#commits.push(batch);
      this.#commit = lastIndex(batch);
      if (isBulk(batch.kind) || batch.place?.offset === 0) this.committedBulk = this.#commit;
    }
    while ((this.#loggedConfigurations[1]?.id.index ?? Number.POSITIVE_INFINITY) <= this.#commit) {
      this.#loggedConfigurations.shift(); // a newer configuration is committed, so this one is never needed again
    }
  }

  /**
   * Commits the entries up to a scribe's commit `hint`, or the whole log if the hint lies beyond its end. The caller
   * must know that the scribe's log contains every entry of this worker's log (R17).
   */
  advanceCommitWith(hint: EntryId): void {
    const { tail, terms } = this.log;
    if (hint.index <= tail.index && !terms.holds(hint)) return;
    const index = Math.min(hint.index, tail.index);
    if (index > this.#commit) this.advanceCommit(index);
  }

  /**
   * Records that the state machine has applied the entries up to `index`, so that the log may drop them from memory.
   * @param shared - The last index that all followers have, or 0 if this worker is not the leader. Later entries stay
   *   in memory longer, because a follower may still need them.
   */
  markApplied(index: Index, shared: Index): void {
    assert(index <= this.#commit, 'only committed entries are applied');
    this.#applied = Math.max(this.#applied, index);
    this.log.applied(this.#applied, shared, this.options.windowBytes);
  }

  /** Reports that a read may be served once the state machine has applied the entry at `index`. */
  readable(request: number, index: Index): void {
    this.#readable.push({ request, index });
  }

  refuseRead(request: number): void {
    this.#refusedReads.push(request);
  }

  /**
   * Reports that this worker needs a snapshot, because the next entries were dropped and no scribe can supply them.
   * Does nothing if this worker already has the given entry in its log, or has committed up to that entry's index.
   * @param start - The last entry that a scribe says it has dropped.
   */
  outdated(start: EntryId): void {
    if (start.index > this.#commit && !this.log.terms.holds(start)) this.#outdatedBy = start.index;
  }

  /** Reports as an anomaly that the scribe `from` has a term far above the terms of a quorum of scribes (P26). */
  distrustTerm(from: PeerKey): void {
    const peer = this.peers.get(from);
    if (peer?.role !== 'scribe') return;
    const { scribeId, storageUuid } = peer;
    this.reportAnomaly({ kind: 'far-term', scribeId, storageUuid });
  }

  /** Reports an anomaly, unless the same one was reported before. */
  reportAnomaly(anomaly: Anomaly): void {
    const name = JSON.stringify(anomaly);
    if (this.#reportedAnomalies.has(name)) return;
    this.#reportedAnomalies.add(name);
    this.#anomalies.push(anomaly);
  }

  answerChange(answer: ChangeAnswer): void {
    this.#changes.push(answer);
  }

  answerTransfer(answer: TransferAnswer): void {
    this.#transfers.push(answer);
  }

  takeEffects(): WorkerEffects {
    const effects: WorkerEffects = {
      sends: take(this.#sends),
      commits: take(this.#commits),
      truncatedFrom: this.#truncatedFrom,
      readable: take(this.#readable),
      refusedReads: take(this.#refusedReads),
      changes: take(this.#changes),
      transfers: take(this.#transfers),
      anomalies: take(this.#anomalies),
      outdatedBy: this.#outdatedBy,
      changed: this.changed,
    };
    this.#truncatedFrom = null;
    this.#outdatedBy = null;
    this.changed = false;
    return effects;
  }

  /**
   * True if this worker's log has a different entry at the index of `id`, and ends at an entry that is newer than `id`.
   * That proves that the leader of a later term did not have the entry `id`.
   */
  #refutes(id: EntryId): boolean {
    const { tail, terms } = this.log;
    return id.index <= tail.index && compareIds(tail, id) >= 0 && terms.termAt(id.index) !== id.term;
  }

  /** Chooses the active configuration again, after the log or the reports of other servers have changed. */
  #updateConfiguration(): void {
    const logged = this.#loggedConfigurations.at(-1);
    // `heard` is the configuration according to other servers. A reported log overrules a reported configuration,
    // unless the configuration is newer than the log's last entry. This is safe in both cases:
    // 1. The log contains the reported configuration. Then the log's last configuration is the same or a later one.
    // 2. The log lacks the reported configuration. Then a later leader wrote the log without that configuration.
    const isPast = compareIds(this.#heardConfiguration.id, this.#newestLog.tail) <= 0;
    const heard = isPast ? this.#newestLog.configuration : this.#heardConfiguration;
    const isHeard = logged === undefined || (compareIds(heard.id, logged.id) > 0 && !this.#refutes(heard.id));
    const configuration = isHeard ? heard : logged;
    if (sameId(configuration.id, this.#configuration.id)) return;
    this.#configuration = configuration;
    this.#scribes = null;
    this.changed = true;
  }
}
