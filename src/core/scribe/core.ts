/**
 * A scribe stores the log and votes, but never leads. Term, vote and entries are durable before the scribe sends a
 * message that depends on them (R3). An acknowledgement covers only durable entries that equal the leader's log (R14).
 * After the term rises, nothing is acknowledged in the old term (R4). Invalid messages never cause a crash.
 */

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
  ORIGIN,
  type SnapshotBase,
  type MembershipState,
  type Term,
  type WorkerIdentity,
} from '../types.ts';
import { decideVote } from '../vote-rule.ts';
import { ScribeReads } from './donor.ts';
import { ScribeFetch } from './fetch.ts';
import { OwnHardState } from './hard-state.ts';
import { CurrentLeader, type Leader, announceLeaderGone } from './current-leader.ts';
import { ScribeLog } from './log.ts';
import { OwnMembership } from './own-membership.ts';
import { ScribeRepair } from './repair.ts';

export class ScribeCore {
  readonly #log: ScribeLog;
  readonly #membership: OwnMembership;
  readonly #reads: ScribeReads;
  readonly #fetch: ScribeFetch;
  readonly #repair: ScribeRepair;
  readonly #peers = new Map<PeerKey, Peer>();
  readonly #hardState: OwnHardState;
  readonly #heard: CurrentLeader;
  readonly #maxLeaseMillis: number;
  #commit: EntryId;
  /** Vote requests that wait until no writes are in progress (R4). Oldest first, one per candidate. */
  #waitingVotes: { from: PeerKey; request: VoteRequest | TransferVoteRequest }[] = [];
  #acknowledged: Index = 0;
  #disbelieved: WorkerIdentity | null = null;
  #fsyncMicros = 0;
  #sends: Send[] = [];
  #repairs: readonly Batch[] = [];
  #now: number;

  constructor(start: ScribeStart, options: ScribeOptions, now: number) {
    this.#log = new ScribeLog(start);
    this.#membership = new OwnMembership(start.storageUuid, this.#log);
    this.#repair = new ScribeRepair(this.#log, options);
    this.#reads = new ScribeReads(this.#log, this.#repair);
    this.#fetch = new ScribeFetch(this.#log, options);
    this.#hardState = new OwnHardState(this.#log, start.hardState);
    this.#heard = new CurrentLeader(options, start.hardState.term, now);
    this.#maxLeaseMillis = options.maxLeaseMillis;
    this.#commit = start.commit.index < start.logStart.index ? start.logStart : start.commit;
    this.#now = now;
    // A disk stores snapshots only as a member's, so the scribe need not know its configuration to go by this one.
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
  /** The newest known configuration, used to find other scribes. It may come from a leader instead of the log. */
  get peers(): LoggedConfiguration {
    return this.#membership.newest;
  }
  get membershipState(): MembershipState {
    return this.#membership.membershipState;
  }
  /** True if this disk may store log entries and snapshots. A disk that is no member's must not come to count (R26). */
  get mayStore(): boolean {
    return this.#membership.mayStore;
  }
  /** False if the snapshot contradicts an entry that this scribe knows to be committed, or may not be stored here. */
  takes({ id }: SnapshotBase): boolean {
    const { terms } = this.#log;
    // Terms never decrease along a log, so a later entry of an earlier term is of another log.
    const isSound = id.index > this.#commit.index ? id.term >= this.#commit.term : terms.holds(id);
    return this.mayStore && isSound && id.index >= terms.base.index && !this.#jumpsTooFar(id.term);
  }
  get leader(): WorkerIdentity | null {
    const leader = this.#heard.leader;
    return leader?.linked === true ? leader.identity : null;
  }
  /** How well this scribe follows its leader; null without a link to one. `agreed`: what it may acknowledge. */
  get following(): (Pick<Leader, 'heardAt' | 'leaderTimeoutMillis' | 'commit'> & { readonly agreed: Index }) | null {
    const { leader } = this.#heard;
    return leader?.linked === true ? { ...leader, agreed: this.#agreed(leader).index } : null;
  }
  /** The worker that last named a term too far ahead to be believed (P26); null if none did. */
  get disbelieved(): WorkerIdentity | null {
    return this.#disbelieved;
  }
  get damaged(): readonly { readonly from: Index; readonly to: Index }[] {
    return this.#repair.damaged;
  }
  get wakeAt(): number {
    return Math.min(this.#fetch.wakeAt, this.#repair.wakeAt, this.#heard.wakeAt);
  }

  /** The leader whose appends a fast path may take until the next step. Null unless the scribe just follows it, without a gap. */
  get fastPathLeader(): Readonly<Leader> | null {
    const { leader } = this.#heard;
    if (leader?.linked !== true || leader.term !== this.#commit.term || !this.#membership.mayStore) return null;
    if (leader.matched.index !== this.#log.tail.index || leader.term !== this.#log.durableTail.term) return null;
    const isBusy = this.#waitingVotes.length > 0 || this.#fetch.isActive || this.#repair.damaged.length > 0;
    return isBusy || !this.#hardState.isDurable ? null : leader;
  }

  /** The state from which a fast path goes on. `unfinished`: the writes that are not durable yet. */
  grant(leader: Readonly<Leader>, unfinished: readonly { write: number; writeSequence: number }[]): FastPathGrant {
    return {
      term: leader.term,
      incarnation: leader.identity.incarnation,
      tail: this.#log.tail.index,
      durable: this.#log.durableTail.index,
      acknowledged: this.#acknowledged,
      commit: this.#commit.index,
      round: leader.round,
      fsyncMicros: this.#fsyncMicros,
      leaseMillis: leader.leaseMillis,
      maxLeaseMillis: this.#maxLeaseMillis,
      unfinished: unfinished.map(({ write, writeSequence }) => ({ writeSequence, tail: this.#log.tailAfter(write) })),
    };
  }

  /**
   * Takes over what a fast path has done, as if the core had done it. Must come before the next step. Each of its writes gets
   * the next number, and those up to `durableWrite` are durable. `now` must not be earlier than the report.
   */
  absorb(progress: FastPathProgress, durableWrite: number, now: number): void {
    const leader = this.#heard.leader as Leader;
    const { term, leaseMillis } = leader;
    const { heard, round } = progress;
    for (const { tail } of progress.writes) this.#log.extend(tail, term);
    this.#log.completed(durableWrite);
    leader.matched = this.#log.tail;
    if (heard !== null) this.#heard.hear(leader, { ...heard, term, round, leaseMillis }, now - heard.silentMillis);
    this.#commit = { index: progress.commit, term };
    this.#acknowledged = progress.acknowledged;
    this.#fsyncMicros = progress.fsyncMicros;
  }

  step(event: ScribeEvent, now: number): ScribeEffects {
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
        // Acknowledgements that were not sent yet may cover the damaged entries. Drop them and send new ones (R29).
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
        this.#sends.push(...this.#reads.answer(event.token, event.batches, this.#commit));
        break;
      case 'tick':
        if (this.#heard.tick(now)) this.#announceLeaderGone();
        break;
    }
    this.#answerVotes();
    this.#sends.push(...this.#hardState.release());
    this.#acknowledge();
    this.#sends.push(...this.#fetch.poll(this.#now, this.#log.drained));
    if (this.#repair.damaged.length > 0) this.#sends.push(...this.#repair.poll(this.#now, this.#membership.others));
    const effects = { persists: this.#log.takePersists(), sends: this.#sends, reads, repairs: this.#repairs };
    this.#sends = [];
    this.#repairs = [];
    return effects;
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
          this.#membership.hear(message);
        break;
      case 'read': {
        const { send, read } = this.#reads.request(from, message, this.#commit);
        if (send !== null) this.#sends.push(send);
        return read === null ? [] : [read];
      }
      case 'readReply': {
        const repairs = this.#repair.receive(from, message, this.#now);
        const batches = this.#fetch.receive(from, message, this.#now);
        const { leader } = this.#heard;
        if (batches !== null && leader !== null) this.#accept(leader, batches.prev, batches.batches);
        this.#repairs = [...this.#repairs, ...repairs];
        break;
      }
      default:
        break; // ignore message types that are meant for workers
    }
    return [];
  }

  #linkUp(from: PeerKey, peer: Peer): void {
    this.#peers.set(from, peer);
    this.#reads.forget(from); // forget read requests that came over the old link
    this.#fetch.linkUp(from);
    this.#repair.linkUp(from);
    this.#heard.linkUp(from);
    this.#sends.push(...this.#heard.welcome(from, peer, this.#now));
  }

  #linkDown(from: PeerKey): void {
    this.#peers.delete(from);
    this.#reads.forget(from);
    this.#waitingVotes = this.#waitingVotes.filter((waiting) => waiting.from !== from);
    if (this.#heard.linkDown(from, this.#now)) this.#announceLeaderGone();
  }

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
      leader: this.#heard.shown(this.#now),
      leaderLive: this.#heard.forbids(null, this.#now),
      storage: this.#storageState(),
    };
  }

  #onVote(from: PeerKey, request: VoteRequest | TransferVoteRequest): void {
    const candidate = this.#workerOf(from);
    if (candidate?.incarnation !== request.incarnation || this.#isBeyondReach(request.term, candidate)) return;
    this.#waitingVotes = this.#waitingVotes.filter((waiting) => waiting.from !== from);
    this.#waitingVotes.push({ from, request });
  }

  /** Answers vote requests once no disk write is in progress (R4). While a leader is live, refuses them at once. */
  #answerVotes(): void {
    for (let next = this.#waitingVotes[0]; next !== undefined; next = this.#waitingVotes[0]) {
      const { from, request } = next;
      const askedIn = request.kind === 'vote' ? null : request.askedIn;
      const leaderLive = this.#heard.forbids(askedIn, this.#now);
      if (!this.#log.drained && !leaderLive) return;
      this.#waitingVotes.shift();
      const { reason, hardState } = decideVote(
        { hardState: this.#hardState.current, tail: this.#log.tail, leaderLive, storageOk: this.#membership.isMember },
        request,
      );
      if (hardState !== null) this.#adopt(hardState);
      const reply = { kind: 'voteReply', requestTerm: request.term, reason, tail: this.#log.tail } as const;
      this.#sendDurably(from, { ...reply, term: this.#hardState.current.term });
    }
  }

  #onAppend(from: PeerKey, message: Append): void {
    const leader = this.#heardLeader(from, message);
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

  /** The full disk cannot store these entries (S27). Do not report a log conflict: the leader would resend them. */
  #onUnstored(from: PeerKey, message: Append): void {
    const leader = this.#heardLeader(from, message);
    if (leader !== null) this.#reply(leader);
  }

  #heardLeader(from: PeerKey, message: Append): Leader | null {
    const identity = this.#workerOf(from);
    if (identity?.incarnation !== message.incarnation || this.#isBeyondReach(message.term, identity)) return null;
    if (!this.#membership.mayStore) {
      // This disk has lost the cluster configuration. A probe reply says so, and the leader sends it again (R29).
      if (this.#membership.wantsWord) this.#send(from, this.#answerProbe(0));
      return null;
    }
    if (message.term < this.#hardState.current.term) {
      this.#sendDurably(from, this.#appendReply(message.incarnation, ORIGIN, null, message.round));
      return null;
    }
    const leader = this.#recognise(from, identity, message.term);
    if (leader === null) return null;
    this.#heard.hear(leader, message, this.#now);
    return leader;
  }

  /** Accepts the sender as the leader of `term`. Returns null if another worker already leads in that term (R1). */
  #recognise(from: PeerKey, identity: WorkerIdentity, term: Term): Leader | null {
    if (term > this.#hardState.current.term) this.#adopt({ term, votedFor: null });
    const { leader } = this.#heard;
    if (leader?.term === term) return leader.key === from ? leader : null;
    this.#acknowledged = 0;
    const fresh = this.#heard.record(from, identity, term, this.#now);
    this.#sends.push(...this.#heard.announce(this.#peers));
    return fresh;
  }

  /** Stores batches of the leader's log, sent by the leader or by another scribe (R16). Returns how many are new. */
  #accept(leader: Leader, prev: EntryId, batches: readonly Batch[]): number | 'conflict' {
    if (prev.index <= this.#log.terms.base.index && this.#log.contradictsStart(prev, batches)) {
      this.#reportCommitConflict(leader);
      return 0;
    }
    const match = matchBatches(this.#log.terms, prev, batches);
    if (match.kind === 'conflict') return 'conflict';
    if (match.truncateFrom !== null) {
      if (match.truncateFrom <= leader.matched.index) return 0; // never truncate entries that equal the leader's log
      if (match.truncateFrom <= this.#commit.index) {
        this.#reportCommitConflict(leader);
        return 0;
      }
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

  /** Tells the leader that its log contradicts a committed entry. The leader then serves no reads or writes (R31). */
  #reportCommitConflict({ key, identity, term }: Leader): void {
    this.#send(key, { kind: 'commitConflict', term, incarnation: identity.incarnation, committed: this.#commit });
  }

  #learnCommit(leader: Leader, message: Append, fresh: boolean): void {
    const commit = Math.min(message.commit, leader.matched.index);
    if (commit <= this.#commit.index) return;
    this.#commit = this.#log.terms.idAt(commit);
    // Save the commit index on disk, but not for an append that only confirms a read: reads must not cause writes.
    if (fresh || !message.echo) this.#log.saveCommitHint(this.#commit);
  }

  /** Drops the log entries that a snapshot on this disk covers. They were committed, whatever this log holds there. */
  #dropCovered(snapshot: SnapshotBase): void {
    const { id } = snapshot;
    if (id.index < this.#log.terms.base.index) return;
    // There has been a leader in the snapshot's term. Obey no earlier one, whose log may lack what the snapshot covers.
    if (id.term > this.#hardState.current.term) this.#adopt({ term: id.term, votedFor: null });
    if (id.index > this.#commit.index) this.#commit = id;
    this.#log.startAfter(snapshot);
    this.#repair.forgetDropped();
    this.#fetch.stop();
  }

  #onFetch(from: PeerKey, message: Fetch): void {
    const { leader } = this.#heard;
    if (leader?.key !== from || leader.term !== message.term || message.term !== this.#hardState.current.term) return;
    leader.heardAt = this.#now;
    leader.commit = Math.max(leader.commit, message.upTo.index);
    const { terms } = this.#log;
    if (this.#log.contradictsStart(message.upTo, [])) this.#reportCommitConflict(leader);
    else if (message.upTo.index < terms.base.index || terms.holds(message.upTo)) {
      // Log Matching: all earlier entries are equal, too.
      if (message.upTo.index > leader.matched.index) leader.matched = message.upTo;
      this.#reply(leader);
    } else this.#fetch.start(message, this.#now);
  }

  /** The last entry that may be acknowledged. Damaged uncommitted entries must not count towards a commit (R29). */
  #agreed(leader: Leader): EntryId {
    const { terms, durableTail } = this.#log;
    // A snapshot covers this entry, and more. Whether the leader's log holds the rest is not known yet.
    if (leader.matched.index < terms.base.index) return leader.matched;
    const held = Math.min(leader.matched.index, durableTail.index);
    const lost = this.#repair.firstIn(this.#commit.index + 1, held);
    const index = lost === null ? held : lost - 1;
    return terms.idAt(Math.max(index, terms.base.index));
  }

  #reply(leader: Leader): void {
    const agreed = this.#agreed(leader);
    this.#acknowledged = Math.max(this.#acknowledged, agreed.index);
    this.#sendDurably(leader.key, this.#appendReply(leader.identity.incarnation, agreed, null, leader.round));
  }

  #storageState(): StorageState {
    if (!this.#membership.isMember) return 'not-member';
    return this.#repair.damaged.length === 0 ? 'ok' : 'repairing';
  }

  /** Sends one acknowledgement for all appends that have become durable since the last one (R14). */
  #acknowledge(): void {
    const { leader } = this.#heard;
    if (leader === null || leader.term !== this.#hardState.current.term || !leader.linked) return;
    if (this.#agreed(leader).index > this.#acknowledged) this.#reply(leader);
  }

  #appendReply(incarnation: string, durable: EntryId, conflict: EntryId | null, round: number): Message {
    const fsyncMicros = this.#fsyncMicros;
    const term = this.#hardState.current.term;
    const leaseMillis = this.#heard.leader?.leaseMillis ?? 0;
    return { kind: 'appendReply', term, incarnation, durable, conflict, round, leaseMillis, fsyncMicros };
  }

  #adopt(hardState: HardState): void {
    if (hardState.term > this.#hardState.current.term) {
      this.#heard.forget();
      this.#fetch.stop();
    }
    this.#hardState.save(hardState);
  }

  #jumpsTooFar(term: Term): boolean {
    return term - this.#hardState.current.term > MAX_TERM_JUMP;
  }

  /**
   * True if the term of a worker's message is implausibly far ahead (P26). A scribe that hears no leader may really have missed
   * so much, so its own term rises as far as is plausible. After some more messages it is near enough.
   */
  #isBeyondReach(term: Term, worker: WorkerIdentity): boolean {
    if (!this.#jumpsTooFar(term)) return false;
    this.#disbelieved = worker;
    const { term: own } = this.#hardState.current;
    if (!this.#heard.forbids(null, this.#now)) this.#adopt({ term: own + MAX_TERM_JUMP, votedFor: null });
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
