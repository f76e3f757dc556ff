/**
 * A worker while it leads. The leader appends proposed batches to its log in memory and replicates them (followers.ts).
 * It commits an entry when a commit quorum of scribes has the entry on disk; the leader's own copy never counts. It
 * also serves linearizable reads (read-index.ts, lease.ts), changes the members (reconfiguration.ts) and hands over
 * leadership (transfer.ts).
 *
 * An entry of an earlier term can still be overwritten even when a quorum has it (Raft §5.4.2). So the commit index
 * moves only to entries of this term, and older entries are committed together with those. Each term begins with a
 * no-op, so that it has such an entry even if nothing is proposed (R11).
 *
 * If disks have lost data, a worker can be elected although its log is missing a committed entry. Once a scribe reports
 * the missing entry, the leader is halted: it refuses all requests and commits nothing (R31).
 */

import { assert } from '../assert.ts';
import type { Peer } from '../effects.ts';
import { MAX_SCRIBES } from '../limits.ts';
import { isStable, type MembershipChange } from '../membership.ts';
import type { AppendReply, CommitConflict, Follow, PeerKey, ProbeReply } from '../messages.ts';
import { commitValue, isCommitQuorum, isMember } from '../quorum.ts';
import type { Batch, Configuration, Incarnation, Index, ScribeMember, StorageUuid } from '../types.ts';
import { DiskWatch } from './disk-watch.ts';
import { Followers } from './followers.ts';
import { Lease } from './lease.ts';
import { ReadIndex, type ReadRequest } from './read-index.ts';
import { Reconfiguration } from './reconfiguration.ts';
import { Resumption } from './resumption.ts';
import type { WorkerState } from './state.ts';
import { Transfer } from './transfer.ts';

const HALTED = "the leader's log is missing a committed entry";

export class Leadership {
  readonly #state: WorkerState;
  readonly #followers: Followers;
  readonly #disks: DiskWatch;
  readonly #reads: ReadIndex;
  readonly #lease: Lease;
  readonly #members: Reconfiguration;
  readonly #transfer: Transfer;
  /** Index of the no-op entry that starts the term. Older entries are committed only together with the no-op (R11). */
  readonly #firstOfTerm: Index;

  /**
   * Starts the term by appending its no-op.
   * @param caughtUp The scribes whose logs end where this worker's log ends.
   * @param resumed What `suspend` returned, if this worker had lost its quorum and now leads again in the same term
   * (R8). Null after an election.
   */
  constructor(state: WorkerState, caughtUp: ReadonlySet<PeerKey>, resumed: Resumption | null) {
    assert(state.term >= state.log.tail.term, "a leader's term is at least that of its last entry");
    assert(state.log.wholeAfter.index <= state.commit, 'a leader has the content of every uncommitted entry');
    assert(resumed === null || resumed.term === state.term, 'leadership is resumed only in the same term');
    this.#state = state;
    this.#reads = new ReadIndex(resumed?.round ?? 0);
    state.trustLog();
    this.#followers = new Followers(state, this.#reads, caughtUp);
    this.#disks = new DiskWatch(state);
    this.#lease = new Lease(state.options);
    this.#renewLease();
    for (const peer of state.peers.values()) this.#reportIfUnknownDisk(peer);
    this.#firstOfTerm = state.log.tail.index + 1;
    this.#members = new Reconfiguration(state, this.#firstOfTerm);
    this.#transfer = new Transfer(state, this.#followers);
    for (const learner of resumed?.learners ?? []) this.#followers.addLearner(learner, state.log.tail);
    state.append(state.encodeNoop(state.term, this.#firstOfTerm, state.log.timestampMillis));
    this.#askAdmissions();
    this.#replicate();
  }

  get leaving(): readonly ScribeMember[] {
    return this.#followers.leaving;
  }

  /** The index up to which all followers are known to have the log. */
  get shared(): Index {
    return this.#followers.lowestMatch;
  }

  get wakeAt(): number {
    return Math.min(this.#followers.heartbeatAt, this.#followers.releaseAt, this.#transfer.wakeAt);
  }

  /** True if no other leader can have been elected by `now`, so this worker's commit index is current (R22). */
  holdsLease(now: number): boolean {
    const { commit, configuration } = this.#state;
    if (this.#isHalted || !this.#lease.isOn || commit < this.#firstOfTerm || this.#transfer.wasOffered) return false;
    return isCommitQuorum(configuration.configuration, (uuid) =>
      this.#lease.isBound(this.#followers.promisedRoundOf(uuid), now),
    );
  }

  durableOn(storageUuid: StorageUuid): Index {
    return this.#followers.matchOf(storageUuid);
  }

  isFenced(storageUuid: StorageUuid): boolean {
    return this.#followers.isFenced(storageUuid);
  }

  /** True if this scribe has acknowledged an entry of this term, which implies that it has all earlier entries too. */
  counts(storageUuid: StorageUuid): boolean {
    return this.#followers.matchOf(storageUuid) >= this.#firstOfTerm;
  }

  /** Appends and replicates a batch. Ignores a batch that was built for another term or another place in the log. */
  propose(batch: Batch): void {
    const { log, term } = this.#state;
    if (!this.takesProposals || batch.term !== term || batch.firstIndex !== log.tail.index + 1) return;
    this.#state.append(batch);
    this.#replicate();
  }

  /** A leader refuses proposals while it hands over leadership, so that the next leader can catch up with the log. */
  get takesProposals(): boolean {
    return !this.#transfer.underWay && !this.#isHalted;
  }

  transfer(request: number, to: Incarnation | null): void {
    const { commit, configuration } = this.#state;
    const isSettled = commit >= this.#firstOfTerm && commit >= configuration.id.index;
    if (this.#isHalted) this.#state.answerTransfer({ request, outcome: 'refused', reason: HALTED });
    else if (isSettled && isStable(configuration.configuration)) {
      this.#transfer.begin(request, to);
    } else {
      const reason = 'the leader has only just been elected, or the members are changing';
      this.#state.answerTransfer({ request, outcome: 'refused', reason });
    }
  }

  change(request: number, change: MembershipChange): void {
    if (!this.takesProposals) {
      const reason = this.#isHalted ? HALTED : 'leadership is being handed over';
      this.#state.answerChange({ request, outcome: 'refused', reason });
      return;
    }
    this.#appendConfiguration(this.#members.request(request, change));
  }

  /** Serves a linearizable read. `from` is the learner that asked (R20), or null for a read of this worker. */
  read(from: PeerKey | null, request: number): void {
    const read = { kind: 'read', from, request } as const;
    if (this.#isHalted) {
      this.#refuse(read);
      return;
    }
    if (from !== null) this.#followers.hurry(from);
    if (this.holdsLease(this.#state.now)) {
      this.#serve(read, this.#state.commit);
      return;
    }
    this.#followers.noteActivity();
    this.#reads.add(read);
    this.#beginReads();
  }

  follow(from: PeerKey, { tail }: Follow): void {
    this.#followers.addLearner(from, tail);
    this.#replicate();
  }

  linkUp(from: PeerKey, peer: Peer): void {
    this.#reportIfUnknownDisk(peer);
    if (peer.role === 'scribe') this.#disks.ask(from, this.#followers.acknowledgedBy(from));
    this.#followers.linkUp(from);
    this.#askAdmissions();
    this.#followers.tellIfRemoved(from);
    this.#replicate();
  }

  linkDown(from: PeerKey): void {
    this.#followers.noteActivity();
    this.#followers.linkDown(from);
    this.#transfer.linkDown(from);
  }

  /** Handles the reply to an append. The caller has checked that it is for this term and this incarnation. */
  receive(from: PeerKey, reply: AppendReply): void {
    const progress = this.#followers.replyReceived(from, reply);
    if (progress === null) return;
    if (progress.match > this.#state.commit) this.#commitDurable();
    this.#confirmReads();
    this.#followers.supply(from, progress);
    this.#advanceMembers();
    this.#transfer.advance();
  }

  /**
   * Handles a scribe's report of an entry that was committed in an earlier term. If this leader's log does not contain
   * the entry, the leader halts.
   */
  onCommitConflict(from: PeerKey, { committed }: CommitConflict): void {
    const { peers, configuration, log } = this.#state;
    const peer = peers.get(from);
    if (peer?.role !== 'scribe' || !isMember(configuration.configuration, peer.storageUuid)) return;
    if (this.#isHalted || log.terms.holds(committed)) return;
    this.#state.missingEntry = { ...committed, knownBy: peer.scribeId };
    this.#transfer.abandon(HALTED);
    this.resign();
  }

  /**
   * Handles the reply to an election probe. The leader probes a scribe after each reconnect (disk-watch.ts). If the
   * reply shows that the scribe's disk has lost acknowledged entries, the leader fences the scribe (R26).
   */
  probed(from: PeerKey, reply: ProbeReply): void {
    if (reply.storage === 'not-member') this.#followers.tellUnsure(from);
    const peer = this.#state.peers.get(from);
    if (peer?.role !== 'scribe' || !this.#disks.wentBack(from, reply)) return;
    this.#followers.fence(from);
    this.#state.reportAnomaly({ kind: 'disk-went-back', scribeId: peer.scribeId, storageUuid: peer.storageUuid });
  }

  /**
   * Does the periodic work, such as sending heartbeats. Returns false if no commit quorum has answered within the
   * maximum election timeout, which is twice the configured one. The worker must then stop leading (R8).
   */
  tick(): boolean {
    const { now, configuration } = this.#state;
    const hasAnswered = (uuid: StorageUuid): boolean => this.#followers.hasAnswered(uuid);
    if (!isCommitQuorum(configuration.configuration, hasAnswered)) return false;
    if (now >= this.#followers.heartbeatAt) this.#renewLease();
    this.#followers.releaseIfDue();
    this.#followers.heartbeat();
    this.#members.tick();
    this.#transfer.tick();
    this.#advanceMembers();
    return true;
  }

  /** True if this leader's log is missing a committed entry. A halted leader refuses all requests (R31). */
  get #isHalted(): boolean {
    return this.#state.missingEntry !== null;
  }

  #refuse({ from, request }: ReadRequest): void {
    if (from === null) this.#state.refuseRead(request);
    else this.#state.send(from, { kind: 'indexReply', request, index: null });
  }

  #serve({ from, request }: ReadRequest, index: Index): void {
    assert(index >= this.#firstOfTerm, 'a read is served only after an entry of this term is committed');
    assert(index <= this.#state.commit, 'a read is served at a committed index');
    if (from === null) this.#state.readable(request, index);
    else this.#state.send(from, { kind: 'indexReply', request, index });
  }

  #renewLease(): void {
    if (this.#lease.isOn) this.#lease.begin(this.#reads.renew(), this.#state.now);
  }

  /**
   * Returns the state that this worker needs to lead again in the same term, without an election. Returns null in the
   * cases in which resuming would be unsafe:
   * - The term's no-op is not committed.
   * - Another worker may be taking over.
   * - The leader is halted (R31).
   * - A scribe is fenced. A resumed leader would not remember that, and would count the scribe again (R26).
   */
  suspend(): Resumption | null {
    const { commit } = this.#state;
    const isOffered = this.#transfer.underWay || this.#transfer.wasOffered;
    if (commit < this.#firstOfTerm || isOffered || this.#followers.hasFenced || this.#isHalted) return null;
    const acknowledged = new Map(this.#state.scribes.map((key) => [key, this.#followers.acknowledgedBy(key)]));
    return new Resumption(this.#state, this.#reads.round, this.#followers.learners, acknowledged);
  }

  /** Answers everything that still waits for this leader: reads, membership changes and a transfer. */
  resign(): void {
    this.#members.resign();
    this.#transfer.resign();
    for (const read of this.#reads.abandon()) this.#refuse(read);
  }

  /** Appends the next step of a membership change, if one is due. */
  #advanceMembers(): void {
    if (this.#isHalted) return;
    this.#appendConfiguration(this.#members.next((uuid) => this.#followers.matchOf(uuid)));
  }

  #appendConfiguration(next: Configuration | null): void {
    if (next === null) return;
    const { log, term, encodeConfiguration, commit, configuration } = this.#state;
    assert(commit >= this.#firstOfTerm, 'the configuration changes only after an entry of this term is committed');
    assert(commit >= configuration.id.index, 'a configuration is committed before the next one is appended');
    assert(!this.#isHalted, 'a halted leader does not change the configuration');
    assert(
      next.scribes.length > 0 && next.scribes.length <= MAX_SCRIBES,
      'a configuration has 1 to MAX_SCRIBES voters',
    );
    assert(next.outgoing === undefined || next.target === undefined, 'a change is in one phase at a time');
    const place = { term, firstIndex: log.tail.index + 1, atLeastMillis: log.timestampMillis };
    this.#state.append(encodeConfiguration(place, next));
    this.#followers.reconfigure();
    this.#askAdmissions();
    this.#replicate();
  }

  /**
   * Reports an anomaly if a scribe has the id of a member, but a different storage uuid. The replies of such a scribe
   * do not count towards any quorum (R13).
   */
  #reportIfUnknownDisk(peer: Peer): void {
    if (peer.role !== 'scribe') return;
    const { scribeId, storageUuid } = peer;
    const { configuration } = this.#state.configuration;
    if (isMember(configuration, storageUuid) || !configuration.scribes.some((it) => it.scribeId === scribeId)) return;
    this.#state.reportAnomaly({ kind: 'unknown-disk', scribeId, storageUuid });
  }

  #replicate(): void {
    this.#followers.noteActivity();
    this.#followers.supplyAll();
  }

  /** Commits the entries that a commit quorum has on disk, if the last of them is of this term (R11). */
  #commitDurable(): void {
    if (this.#isHalted) return;
    const state = this.#state;
    const durable = commitValue(state.configuration.configuration, (uuid) => this.#followers.matchOf(uuid));
    if (durable < this.#firstOfTerm || durable <= state.commit) return;
    assert(state.log.terms.termAt(durable) === state.term, 'a leader commits only up to an entry of its own term');
    state.advanceCommit(durable);
    this.#followers.tellRemoved();
    this.#beginReads();
    this.#followers.tellCommit();
  }

  /**
   * Queues admissions, which are the messages that tell new scribes that they are members. Like reads, admissions wait
   * until a quorum has confirmed that this worker still leads (R26).
   */
  #askAdmissions(): void {
    for (const admission of this.#followers.takeAdmissions()) this.#reads.add(admission);
    this.#beginReads();
  }

  #beginReads(): void {
    // Reads wait until the term's first entry is committed: only then is the commit index known to be current (R11).
    if (this.#state.commit < this.#firstOfTerm || !this.#reads.begin(this.#state.commit)) return;
    this.#followers.askScribes();
  }

  /**
   * Serves the waiting reads and admissions once a commit quorum has confirmed that this worker still leads. The leader
   * asks for these confirmations in numbered rounds (read-index.ts).
   */
  #confirmReads(): void {
    if (!this.#reads.isAsking) return;
    const { configuration } = this.#state.configuration;
    const confirmed = this.#reads.confirm((round) =>
      isCommitQuorum(configuration, (uuid) => this.#followers.roundOf(uuid) >= round),
    );
    if (confirmed === null) return;
    for (const request of confirmed.requests) {
      if (request.kind === 'admission') this.#followers.admit(request);
      else this.#serve(request, confirmed.index);
    }
    this.#beginReads();
  }
}
