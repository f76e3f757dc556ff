/**
 * The protocol logic of a worker. A worker is the half of a Raft server that needs no disk: it can lead, and it applies
 * committed entries. It stores nothing and has no vote; scribes do both (see ../scribe/core.ts). A worker that restarts
 * is a new incarnation with an empty log.
 *
 * `WorkerCore` does no I/O and reads no clock. The driver (node/worker/driver.ts) calls `step` with one event, such as
 * a message or a proposal, and carries out the returned effects. This file decides the role and passes each event to
 * the object for that role. All of those objects share one `WorkerState` (state.ts).
 *
 *   learner    Receives the log from the leader and applies what is committed (following.ts). When the leader falls
 *              silent or its link closes, the learner becomes a candidate (election-timing.ts says when).
 *   candidate  Probes the scribes, reads the entries that it lacks from them, and asks for their votes (election.ts).
 *              Because the candidate catches up first, a worker with a short log can win, unlike in plain Raft.
 *   leader     Appends batches, replicates them, and commits what a quorum of scribes has on disk (leadership.ts). It
 *              steps down when it sees a higher term or loses its quorum. In the second case it keeps probing the
 *              scribes as a learner, and leads again if no other worker has been elected (resumption.ts).
 *
 * Guarantees: committed batches are reported once and in log order, and are never truncated. A message that makes no
 * sense is ignored or refused; it never makes an assertion fail.
 */

import { assert } from '../assert.ts';
import type { MissingEntry, Role, WorkerEffects, WorkerEvent, WorkerStart } from '../effects.ts';
import { MAX_LEADER_TIMEOUT_MILLIS, MAX_TERM_JUMP } from '../limits.ts';
import {
  type Append,
  type AppendReply,
  type ConfigurationNotice,
  type Fetch,
  type LeaderGone,
  type Message,
  type PeerKey,
  type ProbeReply,
  type TakeOver,
  workerKey,
} from '../messages.ts';
import { membersOf, votersOf } from '../quorum.ts';
import {
  type EntryId,
  type Index,
  type LoggedConfiguration,
  type ScribeMember,
  type StorageUuid,
  sameId,
  type Term,
} from '../types.ts';
import { Election, type ElectionResult } from './election.ts';
import { ElectionTiming, lagShare, NO_REPLIES } from './election-timing.ts';
import { Following } from './following.ts';
import { ForwardedReads } from './forwarded-reads.ts';
import { Leadership } from './leadership.ts';
import type { Resumption } from './resumption.ts';
import { type KnownLeader, WorkerState } from './state.ts';

/** What this worker last heard from a leader. */
export interface LeaderContact {
  /** When the last message from a leader arrived. */
  readonly at: number;
  /** How long that leader may be silent before it counts as dead. */
  readonly leaderTimeoutMillis: number;
  /** The highest commit index that any leader has reported. */
  readonly commit: Index;
}

export class WorkerCore {
  readonly #state: WorkerState;
  readonly #following: Following;
  readonly #electionTiming: ElectionTiming;
  readonly #forwardedReads: ForwardedReads;
  /** Non-null if and only if the role is `candidate`. */
  #election: Election | null = null;
  /** Non-null if and only if the role is `leader`. */
  #leadership: Leadership | null = null;
  /**
   * Non-null while this worker is a former leader that has lost its quorum. It resumes leading in the same term if the
   * quorum returns before another worker is elected.
   */
  #resumption: Resumption | null = null;
  /** True if the last election was started by a leadership transfer. */
  #tookOver = false;
  /** How long the last leader may be silent before it counts as dead, as that leader announced (R8). */
  #leaderTimeoutMillis = 0;
  /** The time at which this worker, as a learner, starts an election. Each message from the leader postpones it. */
  #electionAt: number;
  #leaderContact: LeaderContact = { at: Number.NEGATIVE_INFINITY, leaderTimeoutMillis: 0, commit: 0 };

  constructor(start: WorkerStart) {
    this.#state = new WorkerState(start);
    this.#following = new Following(this.#state);
    this.#electionTiming = new ElectionTiming(this.#state);
    this.#forwardedReads = new ForwardedReads(this.#state);
    // Start the first election soon. It begins with a probe, which cannot depose a leader (R7), and which usually finds
    // the current leader. The random wait keeps workers that start together from splitting the votes. A single vote
    // cannot be split.
    const waitMillis = start.random() * start.options.heartbeatMillis;
    const hasSoleVoter = votersOf(this.#state.configuration.configuration).length === 1;
    this.#electionAt = start.now + (hasSoleVoter ? 0 : waitMillis);
  }

  get role(): Role {
    return this.#state.role;
  }
  get term(): Term {
    return this.#state.term;
  }
  get leader(): KnownLeader | null {
    return this.#state.leader;
  }
  /** The last entry that this worker has dropped from its memory. */
  get base(): EntryId {
    return this.#state.log.base;
  }
  get tail(): EntryId {
    return this.#state.log.tail;
  }
  get commit(): Index {
    return this.#state.commit;
  }
  get applied(): Index {
    return this.#state.applied;
  }
  /** Index of the missing or unreadable entry that halts this worker (R31). Null if the worker is not halted. */
  get halted(): Index | null {
    return this.#state.missingEntry?.index ?? this.#state.halted;
  }
  /**
   * A committed entry that seems to be lost (R31), or null. The entry is missing from the leader's log, or from the
   * most up-to-date log that an election found on the scribes.
   */
  get missingEntry(): MissingEntry | null {
    return this.#state.missingEntry;
  }
  get heard(): LeaderContact {
    return this.#leaderContact;
  }
  get configuration(): LoggedConfiguration {
    return this.#state.configuration;
  }
  /** True if this worker leads because the previous leader handed over (P38), not because that leader was lost. */
  get tookOver(): boolean {
    return this.#leadership !== null && this.#tookOver;
  }
  /** True if this worker has a link to the peer now. */
  linked(key: PeerKey): boolean {
    return this.#state.linked(key);
  }
  /** True if this worker leads, and the scribe has acknowledged an entry of the current term. */
  counts(storageUuid: StorageUuid): boolean {
    return this.#leadership?.counts(storageUuid) === true;
  }
  /** The last entry that a scribe is known to have on its disk; 0 if this worker does not lead. */
  durableOn(storageUuid: StorageUuid): Index {
    return this.#leadership?.durableOn(storageUuid) ?? 0;
  }
  /** True if this worker leads and has found that the scribe's disk lost entries that it acknowledged (R26). */
  isFenced(storageUuid: StorageUuid): boolean {
    return this.#leadership?.isFenced(storageUuid) === true;
  }
  /** True if reads can be answered now without asking a quorum (R22). */
  holdsLease(now: number): boolean {
    return this.#leadership?.holdsLease(now) === true;
  }
  /** The scribes that this worker must keep links to. */
  get scribes(): readonly ScribeMember[] {
    return [...membersOf(this.#state.configuration.configuration), ...(this.#leadership?.leaving ?? [])];
  }
  /** Highest timestamp in the log so far. A new batch must not have a lower one. */
  get timestampMillis(): number {
    return this.#state.log.timestampMillis;
  }
  /** True if this worker leads and has room for another batch. */
  get canPropose(): boolean {
    return this.#leadership?.takesProposals === true && !this.#state.congested;
  }
  /** True if no leader is known but one is likely to be found soon, so client calls can wait here. */
  get awaitsLeader(): boolean {
    if (this.#leadership !== null || this.halted !== null) return false;
    return this.#election !== null || this.#resumption !== null || this.#electionTiming.isLeaderMissed;
  }
  /** The time at which the driver must send the next `tick`. */
  get wakeAt(): number {
    if (this.#leadership !== null) return this.#leadership.wakeAt;
    if (this.#resumption !== null) return this.#resumption.wakeAt;
    if (this.#election !== null) return this.#election.wakeAt;
    return Math.min(this.#electionAt, this.#electionTiming.turnAt, this.#following.wakeAt);
  }

  /** Handles one event, and returns what the driver must do. `now` is a time on a monotonic clock. */
  step(event: WorkerEvent, now: number): WorkerEffects {
    const commitBefore = this.#state.commit;
    this.#state.now = now;
    const waited = this.awaitsLeader;
    switch (event.kind) {
      case 'linkUp':
        this.#state.peers.set(event.from, event.peer);
        this.#following.linkUp(event.from);
        this.#forwardedReads.refuse(event.from); // answers to reads that were forwarded on an earlier link may be lost
        this.#onElectionResult(this.#election?.linkUp(event.from));
        this.#resumption?.linkUp(event.from);
        if (this.#leadership !== null) this.#leadership.linkUp(event.from, event.peer);
        else this.#state.tellIfRemoved(event.from, this.#state.configuration.id.term);
        break;
      case 'linkDown':
        this.#linkDown(event.from);
        break;
      case 'message':
        if (this.#state.linked(event.from)) this.#receive(event.from, event.message);
        break;
      case 'moving':
        this.#election?.moving(event.from);
        this.#following.moving(event.from);
        break;
      case 'propose':
        this.#leadership?.propose(event.batch);
        break;
      case 'read':
        if (this.#leadership !== null) this.#leadership.read(null, event.request);
        else this.#forwardedReads.ask(event.request);
        break;
      case 'change': {
        const { request, change } = event;
        if (this.#leadership !== null) this.#leadership.change(request, change);
        else this.#state.answerChange({ request, outcome: 'not-leader', reason: 'this worker does not lead' });
        break;
      }
      case 'transfer': {
        const { request, to } = event;
        if (this.#leadership !== null) this.#leadership.transfer(request, to);
        else this.#state.answerTransfer({ request, outcome: 'refused', reason: 'this worker does not lead' });
        break;
      }
      case 'applied':
        this.#state.markApplied(event.index, this.#leadership?.shared ?? 0);
        this.#onElectionResult(this.#election?.applied());
        this.#following.applied();
        break;
      case 'tick':
        this.#tick();
        break;
    }
    if (this.#resumption?.isOver === true) this.#abandonResumption();
    if (this.#leadership === null) this.#following.follow();
    if (waited && !this.awaitsLeader) this.#state.changed = true;
    this.#assertInvariants(commitBefore);
    return this.#state.takeEffects();
  }

  /** Checks the state at the end of each step, before any effect of that step leaves the core. */
  #assertInvariants(commitBefore: Index): void {
    const { role, log, commit, applied, accepted } = this.#state;
    assert((role === 'leader') === (this.#leadership !== null), 'exactly a leader has the state of a leader');
    assert((role === 'candidate') === (this.#election !== null), 'exactly a candidate runs an election');
    assert(this.#resumption === null || role === 'learner', 'only a learner waits to resume its leadership');
    assert(commit >= commitBefore, "a worker's commit index never decreases");
    assert(log.base.index <= applied, 'a worker drops only applied entries');
    assert(applied <= commit, 'the applied index never passes the commit index');
    assert(commit <= log.tail.index, "the commit index is within the worker's log");
    assert(accepted <= log.tail.index, 'entries accepted from the leader are in the log');
  }

  /** True if this worker leads, or has lost contact with its quorum but may lead again without an election (R8). */
  get #holdsTerm(): boolean {
    return this.#leadership !== null || this.#resumption !== null;
  }

  #receive(from: PeerKey, message: Message): void {
    if ('term' in message && this.#jumpsTooFar(message.term)) {
      if (this.#leadership !== null) this.#state.distrustTerm(from);
      if (message.kind === 'probeReply') this.#onFarTerm(from, message);
      return;
    }
    switch (message.kind) {
      case 'append':
        this.#onLeader(message, message.commit, () => this.#following.append(from, message));
        break;
      case 'fetch':
        this.#onLeader(message, message.upTo.index, () => this.#following.fetch(from, message));
        break;
      case 'configurationNotice':
        if (!this.#holdsTerm) this.#hearConfiguration(message);
        break;
      case 'takeOver':
        this.#takeOver(from, message);
        break;
      case 'appendReply':
        this.#onAppendReply(from, message);
        break;
      case 'commitConflict':
        if (message.term === this.#state.term && message.incarnation === this.#state.identity.incarnation)
          this.#leadership?.onCommitConflict(from, message);
        break;
      case 'probeReply':
        if (message.leader !== null && message.leaderLive) this.#hearLeader(message.leader);
        if (this.#resumption?.receive(from, message) === true) this.#lead(this.#resumption.term, new Set());
        else this.#leadership?.probed(from, message);
        this.#onElectionResult(this.#election?.receive(from, message));
        break;
      case 'voteReply':
        this.#onElectionResult(this.#election?.receive(from, message));
        break;
      case 'readReply':
        this.#following.receiveRead(from, message);
        this.#onElectionResult(this.#election?.receive(from, message));
        break;
      case 'follow':
        this.#onFollow(from, message.tail);
        break;
      case 'leaderNotice':
        this.#onNotice(message.term, message.leader);
        break;
      case 'leaderGone':
        this.#onGone(from, message);
        break;
      case 'indexRequest':
        if (this.#leadership !== null) this.#leadership.read(from, message.request);
        else this.#state.send(from, { kind: 'indexReply', request: message.request, index: null });
        break;
      case 'indexReply':
        this.#forwardedReads.receive(from, message);
        break;
      default:
        break; // ignore messages that are meant for scribes
    }
  }

  /**
   * Handles a probe reply with a term that is implausibly far ahead (`#jumpsTooFar`). One scribe alone must not make
   * this worker adopt such a term. So the reply is passed only to the running election, if there is one. The election
   * adopts the term only if a quorum reports it (P26).
   */
  #onFarTerm(from: PeerKey, reply: ProbeReply): void {
    if (this.#resumption !== null) this.#abandonResumption();
    this.#onElectionResult(this.#election?.receive(from, reply));
  }

  /** Records the configuration that another server has sent in a notice (R28). */
  #hearConfiguration({ term, configuration }: ConfigurationNotice): void {
    this.#state.hearLog({ index: configuration.id.index, term }, configuration);
  }

  /**
   * Handles a message from a leader. If this worker leads too, it ignores the message unless the sender's term is
   * higher.
   * @param commit The index up to which the message shows that entries are committed.
   * @param take Processes the message. Returns false if the sender is not accepted as the leader.
   */
  #onLeader({ term, leaderTimeoutMillis }: Append | Fetch, commit: Index, take: () => boolean): void {
    if (this.#holdsTerm && term <= this.#state.term) return;
    if (this.#leadership !== null) this.#stepDown();
    if (!take()) return;
    this.#leaderContact = {
      at: this.#state.now,
      leaderTimeoutMillis,
      commit: Math.max(commit, this.#leaderContact.commit),
    };
    this.#electionTiming.leaderSeen(term, true);
    // A leader is alive, so end this worker's election, unless that leader itself asked this worker to take over.
    if (this.#election?.askedIn !== term) this.#endElection();
    this.#leaderTimeoutMillis = Math.min(leaderTimeoutMillis, MAX_LEADER_TIMEOUT_MILLIS);
    this.#electionAt = this.#timeoutFromNow();
  }

  /**
   * Handles the leader's request that this worker take over (P38). Starts an election only if this worker's log ends at
   * the same entry as the leader's log.
   */
  #takeOver(from: PeerKey, { term, incarnation, tail }: TakeOver): void {
    const { leader, log } = this.#state;
    const isLeader = leader?.term === term && leader.identity.incarnation === incarnation;
    if (!isLeader || from !== workerKey(incarnation) || this.#leadership !== null || !sameId(log.tail, tail)) return;
    this.#endElection();
    this.#startElection(term);
  }

  /** Starts an election. `askedIn` is the term of the leader that asked this worker to take over, or null. */
  #startElection(askedIn: Term | null): void {
    assert(this.#leadership === null, 'a leader starts no election');
    assert(this.#election === null, 'a worker runs one election at a time');
    this.#following.stop();
    this.#enter('candidate');
    this.#election = new Election(this.#state, askedIn);
    this.#onElectionResult(this.#election.begin(askedIn === null ? this.#electionTiming.take() : NO_REPLIES));
  }

  #onAppendReply(from: PeerKey, reply: AppendReply): void {
    if (this.#leadership === null || reply.incarnation !== this.#state.identity.incarnation) return;
    // A leader steps down if a scribe reports a higher term. Reports from workers do not count: they cannot vote (R7).
    if (reply.term > this.#state.term && this.#state.peers.get(from)?.role === 'scribe') {
      this.#state.term = reply.term;
      this.#stepDown();
    } else if (reply.term === this.#state.term) this.#leadership.receive(from, reply);
  }

  /** Handles a learner's request for the log. If this worker does not lead, it answers with the leader it knows. */
  #onFollow(from: PeerKey, tail: EntryId): void {
    if (this.#leadership !== null) this.#leadership.follow(from, { kind: 'follow', tail });
    else if (this.#resumption !== null) this.#resumption.learners.add(from);
    else {
      const { leader } = this.#state;
      const notice = { kind: 'leaderNotice', term: leader?.term ?? 0, leader: leader?.identity ?? null } as const;
      this.#state.send(from, notice);
    }
  }

  #onNotice(term: Term, leader: KnownLeader['identity'] | null): void {
    if (leader !== null) this.#hearLeader({ identity: leader, term });
    else if (term >= (this.#state.leader?.term ?? 0)) this.#leaderMayBeGone();
  }

  /** Handles a scribe's report that its link to the leader has closed (R9). */
  #onGone(from: PeerKey, gone: LeaderGone): void {
    if (this.#leadership !== null || this.#jumpsTooFar(gone.answer.term)) return;
    if (this.#election !== null) this.#onElectionResult(this.#election.receive(from, gone));
    else this.#electionTiming.leaderReportedGone(from, gone);
    this.#startElectionInTurn();
  }

  /** Called when another server reports who leads. If that leader has a higher term, this worker stops leading. */
  #hearLeader(leader: KnownLeader): void {
    if (this.#jumpsTooFar(leader.term)) return;
    if (this.#holdsTerm && leader.term <= this.#state.term) return;
    if (this.#leadership !== null) this.#stepDown();
    if (leader.term > (this.#state.leader?.term ?? 0)) this.#electionAt = this.#timeoutFromNow();
    this.#state.hearLeader(leader);
    this.#electionTiming.leaderSeen(leader.term, false);
  }

  /**
   * Notes that the leader seems lost, and starts an election if it is this worker's turn. Does nothing if this worker
   * still has its own link to the leader.
   */
  #leaderMayBeGone(): void {
    const { leader } = this.#state;
    if (this.#holdsTerm || this.#election !== null) return;
    if (leader !== null && this.#state.linked(workerKey(leader.identity.incarnation))) return;
    this.#electionTiming.miss();
    this.#startElectionInTurn();
  }

  /**
   * Starts an election if this worker's turn has come. Workers take turns to replace a lost leader, so that they do not
   * split the votes (election-timing.ts).
   */
  #startElectionInTurn(): void {
    if (this.#holdsTerm || this.#election !== null) return;
    if (this.#electionTiming.turnAt <= this.#state.now) this.#startElection(null);
  }

  #linkDown(from: PeerKey): void {
    this.#state.peers.delete(from);
    this.#following.linkDown(from);
    this.#onElectionResult(this.#election?.linkDown(from));
    this.#leadership?.linkDown(from);
    this.#resumption?.linkDown(from);
    this.#forwardedReads.refuse(from);
    const { leader } = this.#state;
    if (leader !== null && workerKey(leader.identity.incarnation) === from) this.#leaderMayBeGone();
  }

  #tick(): void {
    const { now } = this.#state;
    if (this.#leadership !== null) {
      if (!this.#leadership.tick()) this.#suspend();
      return;
    }
    this.#resumption?.tick();
    if (this.#resumption !== null) return;
    this.#following.tick();
    if (this.#election !== null) this.#onElectionResult(this.#election.tick());
    else if (now >= Math.min(this.#electionAt, this.#electionTiming.turnAt)) this.#startElection(null);
  }

  /** Acts on the result of the election, once it has one. */
  #onElectionResult(result: ElectionResult | undefined): void {
    if (result === undefined || result.kind === 'going') return;
    this.#tookOver = this.#election?.isTransfer === true;
    this.#endElection();
    const { now, options, random } = this.#state;
    if (result.kind === 'won') this.#lead(result.term, result.caughtUp);
    else if (result.kind === 'leader-lives') {
      // Forget a leader that was reported falsely, so that this worker can follow the real leader (P26). The scribes'
      // answers show that no leader was elected in a term above `result.term`.
      if ((this.#state.leader?.term ?? 0) > result.term) {
        this.#following.forgetLeader();
        this.#electionTiming.leaderSeen(Number.POSITIVE_INFINITY, true);
      }
      this.#electionAt = this.#timeoutFromNow();
    } else this.#electionAt = now + options.heartbeatMillis + random() * options.electionTimeoutMinMillis;
  }

  /** Becomes the leader of `term`. `caughtUp` has the scribes whose logs are known to end at this worker's tail. */
  #lead(term: Term, caughtUp: ReadonlySet<PeerKey>): void {
    assert(this.#leadership === null, 'a worker that becomes leader does not lead already');
    assert(this.#election === null, 'the election is over before its winner leads');
    this.#following.stop();
    this.#state.term = term;
    this.#state.halted = null;
    this.#state.leader = null; // a reported leader of a later term may be false (P26); a real one will depose this one
    this.#state.hearLeader({ identity: this.#state.identity, term });
    this.#electionTiming.leaderSeen(term, true);
    this.#enter('leader');
    this.#leadership = new Leadership(this.#state, caughtUp, this.#resumption);
    this.#resumption = null;
  }

  /** Stops leading because no commit quorum answers (R8). The worker may resume later in this term. */
  #suspend(): void {
    assert(this.#resumption === null, 'a leader is not waiting to resume its leadership');
    const resumption = this.#leadership?.suspend() ?? null;
    this.#stepDown();
    this.#resumption = resumption;
  }

  /** Gives up waiting to lead again in the same term (R8), because there may be a newer leader. */
  #abandonResumption(): void {
    this.#resumption = null;
    this.#electionAt = this.#timeoutFromNow();
  }

  #stepDown(): void {
    assert(this.#leadership !== null, 'only a leader steps down');
    this.#leadership.resign();
    this.#leadership = null;
    this.#state.leader = null;
    this.#electionAt = this.#timeoutFromNow();
    this.#enter('learner');
  }

  #endElection(): void {
    if (this.#election === null) return;
    this.#election = null;
    this.#enter('learner');
  }

  /** True if the term is implausibly far ahead. Accepting such terms would exhaust the range of terms (P26). */
  #jumpsTooFar(term: Term): boolean {
    return term - this.#state.term > MAX_TERM_JUMP;
  }

  #enter(role: Role): void {
    this.#state.role = role;
    this.#state.changed = true;
  }

  /**
   * Returns the time at which a random election timeout that starts now expires. The timeout is longer if this worker's
   * log lags behind, so that an up-to-date worker starts its election first.
   */
  #timeoutFromNow(): number {
    const { now, random, options } = this.#state;
    const { electionTimeoutMinMillis, electionTimeoutMaxMillis } = options;
    const min = Math.max(electionTimeoutMinMillis, this.#leaderTimeoutMillis);
    const spread = electionTimeoutMaxMillis - electionTimeoutMinMillis;
    return now + min + random() * spread + min * lagShare(this.#following.lag);
  }
}
