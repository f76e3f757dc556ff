/**
 * The protocol logic of a scribe. A scribe is the half of a Raft server that needs a disk: it stores the log and votes.
 * It never leads and never applies an entry; workers do that (see ../worker/core.ts).
 *
 * `ScribeCore` does no I/O and reads no clock. The driver (node/scribe/driver.ts) calls `step` with one event, such as
 * a message or a completed write, and carries out the returned effects. The core holds no entries, only their terms.
 * It updates its state as soon as it asks for a write, and learns from a later `durable` event that the write is on
 * disk. Every reply that depends on a write waits for that event.
 *
 * A scribe has four jobs:
 * - It stores the batches that the leader appends, and acknowledges them (log.ts, current-leader.ts).
 * - It answers the probes and vote requests of candidates (../vote-rule.ts, hard-state.ts, own-membership.ts).
 * - It serves its log to workers and scribes that catch up (donor.ts).
 * - It copies entries from other scribes, when it is far behind (fetch.ts) or its disk is damaged (repair.ts).
 *
 * Most appends never reach `step`. While the scribe simply follows its leader, the driver hands the leader's link to
 * native code, the fast path. The method `grant` gives the core's state to the fast path, and the method `absorb` later
 * updates the core with the fast path's progress.
 *
 * Guarantees:
 * - Term and vote are durable before the scribe sends a message that depends on them (R3).
 * - An acknowledgement covers only entries that are durable and known to equal the leader's (R14).
 * - After the term has risen, nothing is acknowledged in the old term (R4).
 * - An entry that the scribe knows to be committed is never truncated for a leader (R31).
 * - An invalid message is ignored or refused. It never makes an assertion fail.
 */

import { assert } from '../assert.ts';
import type {
  FastPathGrant,
  FastPathProgress,
  Peer,
  ReadLog,
  ScribeEffects,
  ScribeEvent,
  ScribeOptions,
  ScribeStart,
  Send,
} from '../effects.ts';
import { MAX_TERM_JUMP } from '../limits.ts';
import { matchBatches } from '../matching.ts';
import type {
  Append,
  Fetch,
  Message,
  PeerKey,
  Probe,
  ProbeReply,
  StorageState,
  TransferVoteRequest,
  VoteRequest,
} from '../messages.ts';
import {
  type Batch,
  type EntryId,
  type HardState,
  type Index,
  type LoggedConfiguration,
  lastIndex,
  type MembershipState,
  ORIGIN,
  type SnapshotBase,
  type Term,
  type Voters,
  type WorkerIdentity,
} from '../types.ts';
import { decideVote } from '../vote-rule.ts';
import { announceLeaderGone, CurrentLeader, type Leader } from './current-leader.ts';
import { ScribeReads, type Served } from './donor.ts';
import { ScribeFetch } from './fetch.ts';
import { OwnHardState } from './hard-state.ts';
import { ScribeLog } from './log.ts';
import { OwnMembership } from './own-membership.ts';
import { ScribeRepair } from './repair.ts';

export class ScribeCore {
  readonly #log: ScribeLog;
  readonly #membership: OwnMembership;
  readonly #reads: ScribeReads;
  readonly #fetch: ScribeFetch;
  readonly #repair: ScribeRepair;
  /** The peers that have a link to this scribe now. */
  readonly #peers = new Map<PeerKey, Peer>();
  readonly #hardState: OwnHardState;
  readonly #currentLeader: CurrentLeader;
  readonly #maxLeaseMillis: number;
  readonly #canTruncateFrom: (index: Index) => boolean;
  /**
   * The highest entry known to be committed. Its index never decreases and is never before the start of the log. It
   * lies beyond the end of the log only if the disk has lost entries.
   */
  #commit: EntryId;
  /** The highest commit index that was given to the journal. A restart forgets what `#commit` has gained since. */
  #savedCommit: Index;
  /** Vote requests that wait until no writes are in progress (R4). Oldest first, one per candidate. */
  #waitingVotes: { from: PeerKey; request: VoteRequest | TransferVoteRequest }[] = [];
  /** The highest index acknowledged to the current leader, or 0. Kept to avoid repeating an acknowledgement. */
  #acknowledged: Index = 0;
  #disbelieved: WorkerIdentity | null = null;
  /** How long the last fsync took. Replies report it for the leader's metrics. */
  #fsyncMicros = 0;
  /** Effects of the current step. Both lists are empty between steps. */
  #sends: Send[] = [];
  #repairs: readonly Batch[] = [];
  #now: number;

  /**
   * The log can be truncated only where a batch begins, and the core does not know where stored batches begin. So the
   * driver supplies `canTruncateFrom`, which returns false for an index in the middle of a batch.
   */
  constructor(start: ScribeStart, options: ScribeOptions, now: number, canTruncateFrom = (_index: Index) => true) {
    this.#canTruncateFrom = canTruncateFrom;
    this.#log = new ScribeLog(start);
    this.#membership = new OwnMembership(start.storageUuid, this.#log);
    this.#repair = new ScribeRepair(this.#log, options);
    this.#reads = new ScribeReads(this.#log, this.#repair);
    this.#fetch = new ScribeFetch(this.#log, options);
    this.#hardState = new OwnHardState(this.#log, start.hardState);
    this.#currentLeader = new CurrentLeader(options, start.hardState.term, now);
    this.#maxLeaseMillis = options.maxLeaseMillis;
    this.#commit = start.commit.index < start.logStart.index ? start.logStart : start.commit;
    this.#savedCommit = this.#commit.index;
    this.#now = now;
    // Drop the entries that the stored snapshot covers, because a crash may have left them in the log. The scribe has
    // already accepted this snapshot, so no further check is needed.
    if (start.snapshot !== null) this.#dropCovered(start.snapshot);
  }

  get hardState(): HardState {
    return this.#hardState.current;
  }
  get tail(): EntryId {
    return this.#log.tail;
  }
  get durableTail(): EntryId {
    return this.#log.durableTail;
  }
  get commit(): EntryId {
    return this.#commit;
  }
  get configuration(): LoggedConfiguration {
    return this.#membership.logged;
  }
  /** The newest readable configuration that is known to be committed. After a restart, it may be an older one again. */
  get committedConfiguration(): LoggedConfiguration | undefined {
    return this.#log.configurationThrough(this.#commit.index);
  }
  /**
   * The voters before any change that this scribe does not know to be complete and committed. A quorum of these voters
   * may still be needed to elect a leader.
   */
  get settledVoters(): Voters['scribes'] {
    const committed = this.#log.configurationAt(this.#commit.index)?.configuration;
    return (committed?.outgoing ?? committed)?.scribes ?? [];
  }
  /** The newest known configuration, used to find other scribes. It may come from a leader instead of the log. */
  get peers(): LoggedConfiguration {
    return this.#membership.newest;
  }
  get mayHaveVoted(): boolean {
    return this.#membership.mayHaveVoted;
  }
  get membershipState(): MembershipState {
    return this.#membership.membershipState;
  }
  /** True if this scribe may store entries and snapshots, which requires that it is a member or is joining (R26). */
  get mayStore(): boolean {
    return this.#membership.mayStore;
  }
  /**
   * True if the scribe accepts this snapshot as the new start of its log. For example, it refuses a snapshot that ends
   * before the current start of the log, or that contradicts a committed entry.
   */
  takes({ id }: SnapshotBase): boolean {
    const { terms } = this.#log;
    // The snapshot must agree with the committed entries:
    // - If it ends after `#commit`, its term must be at least that of `#commit`, because terms in a log never decrease.
    // - If it ends at or before `#commit`, this log must contain the snapshot's last entry.
    const isSound = id.index > this.#commit.index ? id.term >= this.#commit.term : terms.holds(id);
    return this.mayStore && isSound && id.index >= terms.base.index && !this.#jumpsTooFar(id.term);
  }
  /** The current leader, if it has a link to this scribe. */
  get leader(): WorkerIdentity | null {
    const leader = this.#currentLeader.leader;
    return leader?.linked === true ? leader.identity : null;
  }
  /**
   * The scribe's progress in following the leader, or null if it has no link to a leader. The field `agreed` is the
   * last index that the scribe may acknowledge.
   */
  get following():
    | (Pick<Leader, 'lastMessageAt' | 'leaderTimeoutMillis' | 'commit'> & { readonly agreed: Index })
    | null {
    const { leader } = this.#currentLeader;
    return leader?.linked === true ? { ...leader, agreed: this.#agreed(leader).index } : null;
  }
  /** The last worker whose message was ignored because its term was implausibly far ahead (P26), or null. */
  get disbelieved(): WorkerIdentity | null {
    return this.#disbelieved;
  }
  /** The ranges of log indexes that the disk cannot read and that are not repaired yet. */
  get damaged(): readonly { readonly from: Index; readonly to: Index }[] {
    return this.#repair.damaged;
  }
  /** The time at which the driver must send the next `tick`. Infinite if no timeout is running. */
  get wakeAt(): number {
    return Math.min(this.#fetch.wakeAt, this.#repair.wakeAt, this.#currentLeader.wakeAt);
  }

  /**
   * The leader whose appends the fast path may handle until the next step, or null if the fast path must not run. The
   * last entry, the last durable entry and the last committed entry must all have the leader's term, because the fast
   * path tracks only indexes. The scribe must also have no other work, such as a vote request, a fetch or a repair.
   */
  get fastPathLeader(): Readonly<Leader> | null {
    const { leader } = this.#currentLeader;
    if (leader?.linked !== true || leader.term !== this.#commit.term || !this.#membership.mayStore) return null;
    if (leader.matched.index !== this.#log.tail.index || leader.term !== this.#log.durableTail.term) return null;
    if (leader.term !== this.#log.tail.term) return null;
    const isBusy = this.#waitingVotes.length > 0 || this.#fetch.isActive || this.#repair.damaged.length > 0;
    return isBusy || !this.#hardState.isDurable ? null : leader;
  }

  /**
   * Returns the state from which the fast path starts.
   * @param unfinished The writes that are not durable yet. Each has the number that the core gave it (`write`, see
   *   log.ts) and the number that the journal gave it (`writeSequence`).
   */
  grant(leader: Readonly<Leader>, unfinished: readonly { write: number; writeSequence: number }[]): FastPathGrant {
    assert(leader === this.#currentLeader.leader, 'the fast path serves the current leader');
    assert(this.#hardState.isDurable, 'the fast path starts only when term and vote are durable');
    return {
      term: leader.term,
      incarnation: leader.identity.incarnation,
      tail: this.#log.tail.index,
      durable: this.#log.durableTail.index,
      acknowledged: this.#acknowledged,
      commit: this.#commit.index,
      savedCommit: this.#savedCommit,
      round: leader.round,
      fsyncMicros: this.#fsyncMicros,
      leaseMillis: leader.leaseMillis,
      maxLeaseMillis: this.#maxLeaseMillis,
      unfinished: unfinished.map(({ write, writeSequence }) => ({ writeSequence, tail: this.#log.tailAfter(write) })),
    };
  }

  /**
   * Updates the core with what the fast path has done, as if the core had done it. Call it before the next step.
   * @param progress The fast path's report. The core numbers its own writes 1, 2, 3 … (see log.ts), and the writes in
   *   this report get the next numbers, in order.
   * @param durableWrite The write number up to which all writes are durable, including those in `progress`.
   * @param now The current time. It must not be earlier than the time at which the fast path made its report.
   */
  absorb(progress: FastPathProgress, durableWrite: number, now: number): void {
    const { leader } = this.#currentLeader;
    assert(leader !== null, 'the leader stays the same while the fast path runs');
    assert(progress.commit >= this.#commit.index, 'the fast path never lowers the commit index');
    assert(progress.acknowledged >= this.#acknowledged, 'the fast path never takes an acknowledgement back');
    const { term, leaseMillis } = leader;
    const { heard, round } = progress;
    for (const { tail } of progress.writes) this.#log.extend(tail, term);
    this.#log.completed(durableWrite);
    leader.matched = this.#log.tail;
    if (heard !== null)
      this.#currentLeader.messageReceived(leader, { ...heard, term, round, leaseMillis }, now - heard.silentMillis);
    this.#commit = { index: progress.commit, term };
    this.#savedCommit = progress.savedCommit;
    this.#acknowledged = progress.acknowledged;
    this.#fsyncMicros = progress.fsyncMicros;
  }

  /** Handles one event, and returns what the driver must do. `now` is a time on a monotonic clock. */
  step(event: ScribeEvent, now: number): ScribeEffects {
    const termBefore = this.#hardState.current.term;
    const commitBefore = this.#commit.index;
    this.#now = now;
    let reads: readonly ReadLog[] = [];
    switch (event.kind) {
      case 'linkUp':
        this.#linkUp(event.from, event.peer);
        break;
      case 'linkDown':
        this.#linkDown(event.from);
        break;
      case 'message':
        reads = this.#receive(event.from, event.message);
        break;
      case 'moving':
        this.#fetch.moving(event.from, now);
        this.#repair.moving(event.from, now);
        break;
      case 'unstored':
        this.#onUnstored(event.from, event.message);
        break;
      case 'durable':
        this.#fsyncMicros = event.fsyncMicros;
        this.#log.completed(event.write);
        break;
      case 'damaged':
        this.#repair.damage(event.from, event.to);
        // Acknowledgements that `#sendDurably` is still holding back may cover the damaged entries, so discard them.
        // `#acknowledge` then sends a new acknowledgement at the end of this step (R29).
        if (this.#hardState.retract()) this.#acknowledged = 0;
        break;
      case 'repaired':
        this.#log.repaired(event.batch);
        this.#repair.repaired(event.batch.firstIndex, lastIndex(event.batch));
        break;
      case 'snapshot':
        if (this.takes(event.snapshot)) this.#dropCovered(event.snapshot);
        break;
      case 'logRead':
        reads = this.#serve(this.#reads.answer(event.token, event.batches, this.#commit));
        break;
      case 'tick':
        if (this.#currentLeader.tick(now)) this.#announceLeaderGone();
        break;
    }
    this.#answerVotes();
    this.#sends.push(...this.#hardState.release());
    this.#acknowledge();
    // A vote request waits until no write is in progress (R4). A fetch that went on would never let that happen.
    this.#sends.push(...this.#fetch.poll(this.#now, this.#waitingVotes.length === 0));
    if (this.#repair.damaged.length > 0) this.#sends.push(...this.#repair.poll(this.#now, this.#membership.others));
    this.#assertInvariants(termBefore, commitBefore);
    const effects = { persists: this.#log.takePersists(), sends: this.#sends, reads, repairs: this.#repairs };
    this.#sends = [];
    this.#repairs = [];
    return effects;
  }

  /** Checks the state at the end of each step, before any effect of that step leaves the core. */
  #assertInvariants(termBefore: Term, commitBefore: Index): void {
    const { term } = this.#hardState.current;
    assert(term >= termBefore, "a scribe's term never decreases");
    assert(this.#commit.index >= commitBefore, "a scribe's commit index never decreases");
    assert(this.#commit.index >= this.#log.terms.base.index, 'a scribe drops only committed entries');
    const { leader } = this.#currentLeader;
    if (leader === null) return;
    assert(leader.term === term, 'a scribe follows only the leader of its current term');
    assert(leader.matched.index <= this.#log.tail.index, "entries that match the leader's log are in the log");
  }

  #receive(from: PeerKey, message: Message): readonly ReadLog[] {
    if (!this.#peers.has(from)) return [];
    switch (message.kind) {
      case 'probe':
        this.#onProbe(from, message);
        break;
      case 'vote':
      case 'transferVote':
        this.#onVote(from, message);
        break;
      case 'append':
        this.#onAppend(from, message);
        break;
      case 'fetch':
        this.#onFetch(from, message);
        break;
      case 'configurationNotice':
        // A committed configuration is final, so accept it from any term.
        if (this.#workerOf(from) !== undefined && (message.committed || message.term >= this.#hardState.current.term))
          this.#membership.noticeReceived(message);
        break;
      case 'read':
        return this.#serve(this.#reads.request(from, message, this.#commit));
      case 'readReply': {
        const repairs = this.#repair.receive(from, message, this.#now);
        const batches = this.#fetch.receive(from, message, this.#now);
        const { leader } = this.#currentLeader;
        if (batches !== null && leader !== null) this.#acceptFetched(leader, batches.prev, batches.batches);
        this.#repairs = [...this.#repairs, ...repairs];
        break;
      }
      default:
        break; // ignore message types that are meant for workers
    }
    return [];
  }

  #serve({ sends, reads }: Served): readonly ReadLog[] {
    this.#sends.push(...sends);
    return reads;
  }

  #linkUp(from: PeerKey, peer: Peer): void {
    this.#peers.set(from, peer);
    this.#reads.forget(from); // forget read requests that came over the old link
    this.#fetch.linkUp(from);
    this.#repair.linkUp(from);
    this.#currentLeader.linkUp(from);
    this.#sends.push(...this.#currentLeader.welcome(from, peer, this.#now));
  }

  #linkDown(from: PeerKey): void {
    this.#peers.delete(from);
    this.#reads.forget(from);
    this.#waitingVotes = this.#waitingVotes.filter((waiting) => waiting.from !== from);
    if (this.#currentLeader.linkDown(from, this.#now)) this.#announceLeaderGone();
  }

  /** Tells all workers that the leader's link has closed, so that they need not wait for a timeout (R9). */
  #announceLeaderGone(): void {
    this.#sends.push(...announceLeaderGone(this.#peers, this.#answerProbe(0)));
  }

  #onProbe(from: PeerKey, { round }: Probe): void {
    this.#send(from, this.#answerProbe(round));
  }

  #answerProbe(round: number): ProbeReply {
    return {
      kind: 'probeReply',
      round,
      term: this.#hardState.current.term,
      tail: this.#log.durableTail,
      logStart: this.#log.terms.base,
      commit: this.#commit,
      configuration: this.#membership.shown,
      leader: this.#currentLeader.shown(this.#now),
      leaderLive: this.#currentLeader.forbids(null, this.#now),
      storage: this.#storageState(),
    };
  }

  #onVote(from: PeerKey, request: VoteRequest | TransferVoteRequest): void {
    const candidate = this.#workerOf(from);
    if (candidate?.incarnation !== request.incarnation || this.#rejectsFarTerm(request.term, candidate)) return;
    this.#waitingVotes = this.#waitingVotes.filter((waiting) => waiting.from !== from);
    this.#waitingVotes.push({ from, request });
  }

  /**
   * Answers the waiting vote requests. A request waits until no write is in progress, so that the candidate's log is
   * compared with the log on disk (R4). There is one exception: while the current leader is alive, the request will be
   * refused whatever the logs contain, so it does not wait.
   */
  #answerVotes(): void {
    for (let next = this.#waitingVotes[0]; next !== undefined; next = this.#waitingVotes[0]) {
      const { from, request } = next;
      const askedIn = request.kind === 'vote' ? null : request.askedIn;
      const leaderLive = this.#currentLeader.forbids(askedIn, this.#now);
      if (!this.#log.drained && !leaderLive) return;
      this.#waitingVotes.shift();
      const { reason, hardState } = decideVote(
        { hardState: this.#hardState.current, tail: this.#log.tail, leaderLive, storageOk: this.#membership.isMember },
        request,
      );
      assert(reason !== 'granted' || this.#log.drained, 'a vote is granted only when no write is in progress');
      if (hardState !== null) this.#adopt(hardState);
      assert(
        reason !== 'granted' || this.#hardState.current.votedFor === request.incarnation,
        'a granted vote is recorded in the hard state',
      );
      const reply = { kind: 'voteReply', requestTerm: request.term, reason, tail: this.#log.tail } as const;
      this.#sendDurably(from, { ...reply, term: this.#hardState.current.term });
    }
  }

  #onAppend(from: PeerKey, message: Append): void {
    const leader = this.#acceptLeaderOf(from, message);
    if (leader === null) return;
    const fresh = this.#accept(leader, message.prev, message.batches);
    if (fresh === 'conflict') {
      if (message.prev.index <= this.#commit.index) this.#reportCommitConflict(leader);
      const hint = this.#log.terms.hintFor(message.prev);
      this.#sendDurably(from, this.#appendReply(leader.identity.incarnation, this.#agreed(leader), hint, leader.round));
      return;
    }
    this.#learnCommit(leader, message, fresh > 0);
    if (fresh === 0 || message.echo) this.#reply(leader);
  }

  /**
   * Handles an append that could not be stored because the disk is full (S27). The reply acknowledges only what the
   * scribe already has. It must not report a mismatch between the logs, or the leader would resend the entries.
   */
  #onUnstored(from: PeerKey, message: Append): void {
    const leader = this.#acceptLeaderOf(from, message);
    if (leader !== null) this.#reply(leader);
  }

  /** Checks the sender of an append. Returns the leader, or null if the append must not be stored. */
  #acceptLeaderOf(from: PeerKey, message: Append): Leader | null {
    const identity = this.#workerOf(from);
    if (identity?.incarnation !== message.incarnation || this.#rejectsFarTerm(message.term, identity)) return null;
    if (!this.#membership.mayStore) {
      // If this scribe cannot read its configuration, it says so in an unrequested probe reply. The leader then sends
      // a copy of the configuration (R29).
      if (this.#membership.needsConfiguration) this.#send(from, this.#answerProbe(0));
      return null;
    }
    if (message.term < this.#hardState.current.term) {
      // The reply carries the newer term, which makes the outdated leader step down.
      this.#sendDurably(from, this.#appendReply(message.incarnation, ORIGIN, null, message.round));
      return null;
    }
    const leader = this.#recognise(from, identity, message.term);
    if (leader === null) return null;
    this.#currentLeader.messageReceived(leader, message, this.#now);
    return leader;
  }

  /** Accepts the sender as the leader of `term`. Returns null if another worker already leads in that term (R1). */
  #recognise(from: PeerKey, identity: WorkerIdentity, term: Term): Leader | null {
    assert(term >= this.#hardState.current.term, 'the leader of an older term is never accepted');
    if (term > this.#hardState.current.term) this.#adopt({ term, votedFor: null });
    const { leader } = this.#currentLeader;
    if (leader?.term === term) return leader.key === from ? leader : null;
    this.#acknowledged = 0;
    const fresh = this.#currentLeader.record(from, identity, term, this.#now);
    this.#sends.push(...this.#currentLeader.announce(this.#peers));
    return fresh;
  }

  /**
   * Stores batches of the leader's log that follow the entry `prev`. The batches come from the leader or from another
   * scribe (R16). Returns how many batches were new, or 'conflict' if this log does not contain `prev`.
   */
  #accept(leader: Leader, prev: EntryId, batches: readonly Batch[]): number | 'conflict' {
    assert(leader.term === this.#hardState.current.term, 'entries are stored only for the leader of the current term');
    if (prev.index <= this.#log.terms.base.index && this.#log.contradictsStart(prev, batches)) {
      this.#reportCommitConflict(leader);
      return 0;
    }
    const match = matchBatches(this.#log.terms, prev, batches);
    if (match.kind === 'conflict') return 'conflict';
    if (match.truncateFrom !== null) {
      // A leader never rewrites its own log. So if the batches would replace entries that are known to match this
      // leader's, the sender is faulty. Ignore the batches.
      if (match.truncateFrom <= leader.matched.index) return 0;
      if (match.truncateFrom <= this.#commit.index) {
        this.#reportCommitConflict(leader);
        return 0;
      }
      // If two logs share an entry, they share its whole batch, so logs can diverge only where a batch begins. Only a
      // faulty peer can cause a truncation in the middle of a batch.
      if (!this.#canTruncateFrom(match.truncateFrom)) return 0;
      this.#log.truncateFrom(match.truncateFrom);
      this.#repair.forgetDropped();
    }
    for (const batch of match.fresh) this.#log.append(batch);
    this.#repairs = this.#repair.offered(batches);
    const { tail } = this.#log;
    const through =
      match.through > tail.index ? tail : { index: match.through, term: batches.at(-1)?.term ?? prev.term };
    if (through.index > leader.matched.index) leader.matched = through;
    return match.fresh.length;
  }

  /**
   * Stores batches from another scribe, and notes that they are committed. The scribe can then register the data blobs
   * in those batches, and need not fetch these data blobs a second time.
   */
  #acceptFetched(leader: Leader, prev: EntryId, batches: readonly Batch[]): void {
    const fresh = this.#accept(leader, prev, batches);
    if (fresh !== 'conflict' && fresh > 0) this.#learnCommit(leader, { commit: leader.commit, echo: false }, true);
  }

  /** Tells the leader that its log contradicts a committed entry. The leader then serves no reads or writes (R31). */
  #reportCommitConflict({ key, identity, term }: Leader): void {
    this.#send(key, { kind: 'commitConflict', term, incarnation: identity.incarnation, committed: this.#commit });
  }

  /** Raises the commit index to the leader's, but not beyond the last entry that is known to match the leader's log. */
  #learnCommit(leader: Leader, message: Pick<Append, 'commit' | 'echo'>, hasNewBatches: boolean): void {
    const commit = Math.min(message.commit, leader.matched.index);
    if (commit > this.#commit.index) this.#commit = this.#log.terms.idAt(commit);
    // A read must not cause a disk write. So an append that only confirms a read (`echo`) leaves the commit index to be
    // saved by the next heartbeat or batch.
    const onlyConfirmsRead = message.echo && !hasNewBatches;
    if (this.#commit.index === this.#savedCommit || onlyConfirmsRead) return;
    this.#savedCommit = this.#commit.index;
    this.#log.saveCommitHint(this.#commit);
  }

  /**
   * Drops the entries that a stored snapshot covers. If the log contradicts the snapshot, the whole log is dropped: a
   * snapshot covers only committed entries, so it is the log that is wrong.
   */
  #dropCovered(snapshot: SnapshotBase): void {
    const { id } = snapshot;
    if (id.index < this.#log.terms.base.index) return;
    // Adopt the snapshot's term, so that leaders of earlier terms are refused. They may lack entries that it covers.
    if (id.term > this.#hardState.current.term) this.#adopt({ term: id.term, votedFor: null });
    if (id.index > this.#commit.index) this.#commit = id;
    this.#log.startAfter(snapshot);
    // Never acknowledge entries that are gone. If the leader or the snapshot is faulty, the log may now end before
    // `leader.matched`.
    const { leader } = this.#currentLeader;
    if (leader !== null && leader.matched.index > this.#log.tail.index) leader.matched = ORIGIN;
    this.#repair.forgetDropped();
    this.#fetch.stopIfOvertaken();
  }

  /** Handles the leader's request to copy the log up to `message.upTo` from another scribe. */
  #onFetch(from: PeerKey, message: Fetch): void {
    const { leader } = this.#currentLeader;
    if (leader?.key !== from || leader.term !== message.term || message.term !== this.#hardState.current.term) return;
    leader.lastMessageAt = this.#now;
    leader.commit = Math.max(leader.commit, message.upTo.index);
    const { terms } = this.#log;
    if (this.#log.contradictsStart(message.upTo, [])) this.#reportCommitConflict(leader);
    else if (message.upTo.index < terms.base.index || terms.holds(message.upTo)) {
      // Two logs that share an entry also share all entries before it (Log Matching).
      if (message.upTo.index > leader.matched.index) leader.matched = message.upTo;
      this.#reply(leader);
    } else this.#fetch.start(message, this.#now);
  }

  /**
   * Returns the last entry that may be acknowledged. The entries up to it must be durable and match the leader's log.
   * The uncommitted ones must also be undamaged, because an unreadable copy must not count towards a commit (R29).
   */
  #agreed(leader: Leader): EntryId {
    const { terms, durableTail } = this.#log;
    // After a snapshot, the log may start beyond `leader.matched`. Even then, acknowledge only up to `leader.matched`,
    // because the scribe does not know yet whether the leader's log contains the rest of the snapshot's entries.
    if (leader.matched.index < terms.base.index) return leader.matched;
    const held = Math.min(leader.matched.index, durableTail.index);
    const lost = this.#repair.firstIn(this.#commit.index + 1, held);
    const index = lost === null ? held : lost - 1;
    return terms.idAt(Math.max(index, terms.base.index));
  }

  #reply(leader: Leader): void {
    const agreed = this.#agreed(leader);
    assert(agreed.index <= this.#log.durableTail.index, 'only durable entries are acknowledged');
    assert(agreed.index <= leader.matched.index, "only entries of the leader's log are acknowledged");
    this.#acknowledged = Math.max(this.#acknowledged, agreed.index);
    this.#sendDurably(leader.key, this.#appendReply(leader.identity.incarnation, agreed, null, leader.round));
  }

  #storageState(): StorageState {
    if (!this.#membership.isMember) return 'not-member';
    return this.#repair.damaged.length === 0 ? 'ok' : 'repairing';
  }

  /** Sends one acknowledgement for all appends that have become durable since the last one (R14). */
  #acknowledge(): void {
    const { leader } = this.#currentLeader;
    if (leader === null || leader.term !== this.#hardState.current.term || !leader.linked) return;
    if (this.#agreed(leader).index > this.#acknowledged) this.#reply(leader);
  }

  #appendReply(incarnation: string, durable: EntryId, conflict: EntryId | null, round: number): Message {
    const fsyncMicros = this.#fsyncMicros;
    const term = this.#hardState.current.term;
    const leaseMillis = this.#currentLeader.leader?.leaseMillis ?? 0;
    return { kind: 'appendReply', term, incarnation, durable, conflict, round, leaseMillis, fsyncMicros };
  }

  /** Changes the term or the vote. If the term rises, the scribe forgets its leader and stops any running fetch. */
  #adopt(hardState: HardState): void {
    if (hardState.term > this.#hardState.current.term) {
      this.#currentLeader.forget();
      this.#fetch.stop();
    }
    this.#hardState.save(hardState);
  }

  /** True if `term` is implausibly far ahead. Accepting such jumps would soon exhaust the range of terms (P26). */
  #jumpsTooFar(term: Term): boolean {
    return term - this.#hardState.current.term > MAX_TERM_JUMP;
  }

  /**
   * Returns true if a worker's message must be ignored because its term is implausibly far ahead (P26).
   *
   * A scribe without a live leader may really be that far behind. So such a scribe also raises its own term by
   * MAX_TERM_JUMP for each ignored message, until it is close enough to accept the worker's messages.
   */
  #rejectsFarTerm(term: Term, worker: WorkerIdentity): boolean {
    if (!this.#jumpsTooFar(term)) return false;
    this.#disbelieved = worker;
    const { term: own } = this.#hardState.current;
    if (!this.#currentLeader.forbids(null, this.#now)) this.#adopt({ term: own + MAX_TERM_JUMP, votedFor: null });
    return true;
  }

  #workerOf(from: PeerKey): WorkerIdentity | undefined {
    const peer = this.#peers.get(from);
    return peer?.role === 'worker' ? peer.identity : undefined;
  }

  #send(to: PeerKey, message: Message): void {
    this.#sends.push({ to, message });
  }

  /** Sends a reply that depends on the term and vote, but only once both are durable (R3). */
  #sendDurably(to: PeerKey, message: Message): void {
    this.#sends.push(...this.#hardState.hold({ to, message }));
  }
}
