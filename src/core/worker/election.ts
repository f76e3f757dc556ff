/**
 * One attempt of a worker to become leader. A worker has no disk, so its log may be short or empty, and it may have to
 * catch up before scribes vote for it. An election has three phases. The first two change nothing on any scribe, and so
 * do not disturb a live leader (R7):
 *
 *   probing      Ask the scribes for their term, the end of their log, and whether they hear from a leader (PreVote).
 *                Continue only if a vote quorum would vote.
 *   catching-up  Find the most up-to-date log among the answers, and read the entries missing here (catch-up.ts).
 *   voting       Ask for votes in a term above all reported terms.
 *
 * If the worker's log is up to date, an election takes two round trips and one fsync. Safety rests on the votes alone:
 * each is a durable promise of one scribe to one incarnation in one term (R1, R3).
 *
 * A faulty scribe may report an absurdly high term (P26). So the election ignores terms that are more than
 * MAX_TERM_JUMP above the "settled" term. To find that term, sort the answers by term, and count from the lowest until
 * they form a quorum. The last answer counted has the settled term. If three scribes report 7, 8 and 2^50, it is 8.
 */

import { assert } from '../assert.ts';
import { MAX_INTEGER, MAX_TERM_JUMP } from '../limits.ts';
import { type Message, type PeerKey, type ProbeReply, scribeKey, type VoteReply } from '../messages.ts';
import { isCommitQuorum, isVoteQuorum, votersOf } from '../quorum.ts';
import {
  compareIds,
  type EntryId,
  type Index,
  isStub,
  type LoggedConfiguration,
  type StorageUuid,
  sameId,
  type Term,
} from '../types.ts';
import { couldVote } from '../vote-rule.ts';
import { CatchUp, type CatchUpResult, type Donor } from './catch-up.ts';
import type { ProbeResults } from './election-timing.ts';
import type { WorkerState } from './state.ts';

export type ElectionResult =
  | { readonly kind: 'going' }
  /** This worker was elected for `term`. `caughtUp` lists the voters whose logs end exactly where its own log ends. */
  | { readonly kind: 'won'; readonly term: Term; readonly caughtUp: ReadonlySet<PeerKey> }
  /** A commit quorum is in contact with a live leader. No leader of a term above `term` has been elected. */
  | { readonly kind: 'leader-lives'; readonly term: Term }
  | { readonly kind: 'lost' };

const GOING: ElectionResult = { kind: 'going' };
const LOST: ElectionResult = { kind: 'lost' };

export class Election {
  /** In a leadership transfer, the term of the leader that asked this worker to take over. Otherwise null. */
  readonly askedIn: Term | null;
  readonly #state: WorkerState;
  #phase: 'probing' | 'catching-up' | 'voting' = 'probing';
  /** Number of the latest probe. Replies to earlier probes are ignored. 0 until the first probe is sent. */
  #round = 0;
  /** When the scribes were last probed. Answers that are older than an election timeout are not acted on. */
  #probedAt = 0;
  /** The configuration when the scribes were last probed. If it has changed since, they must be probed again. */
  #probedIn: LoggedConfiguration;
  /** The time at which the election is lost if the probing or voting phase has not finished. */
  #deadline = 0;
  /**
   * True while the election waits for answers from all voters, and not just from a quorum. It waits in two cases:
   * - This worker has no entries yet. A voter outside the quorum may be the only one that has a committed entry (R31).
   * - The reported terms are far apart, so that some of them must be wrong (`#awaitOthers`).
   */
  #awaitsAllVoters = false;
  /** The time at which the wait for all voters ends. */
  #awaitsAllUntil = 0;
  /** The last round in which the election waited because the terms were far apart. It does so only once per round. */
  #waitedInRound = -1;
  /** The voters' answers to the latest probe. */
  #probes = new Map<PeerKey, ProbeReply>();
  /** The voters' answers to the vote request for `#term`. */
  #votes = new Map<PeerKey, VoteReply>();
  /** The term in which votes are requested. 0 before the first request. */
  #term: Term = 0;
  /**
   * True during the second and last try to get votes, which is made if a voter found this worker's log to be behind.
   */
  #isSecondTry = false;
  /** Non-null while entries are being read from scribes, and null otherwise. */
  #catchUp: CatchUp | null = null;
  /** The last index of this worker's log when the catch-up began. */
  #readFrom: Index = 0;
  /** Scribes that this election ignores, because their last log entry cannot be read or contradicts a committed one. */
  readonly #ignored = new Set<PeerKey>();
  /** True if the scribes' most complete log lacks an entry that this worker knows to be committed (R31). */
  #isRefuted = false;
  /** Scribes that have the next entry this worker needs but cannot read it from disk (R29). */
  readonly #unreadable = new Set<PeerKey>();
  /**
   * The last index of this worker's log when scribes were last added to `#unreadable`. As long as the log still ends
   * there, the worker is stuck before the unreadable entry.
   */
  #unreadableAfter: Index = 0;

  constructor(state: WorkerState, askedIn: Term | null) {
    this.#state = state;
    this.#probedIn = state.configuration;
    this.askedIn = askedIn;
  }

  /**
   * Starts the election. When a scribe reports the loss of its leader, the report includes the answer that the scribe
   * would give to a probe. `answers` holds the answers from such reports. If they already come from a quorum, no probe
   * is needed (R9). Otherwise this method probes all scribes.
   */
  begin({ answers, since }: ProbeResults): ElectionResult {
    this.#probedAt = since;
    // Take in every configuration before counting answers: one scribe may know of members that others do not (R28).
    for (const { tail, configuration } of answers.values()) this.#state.hearLog(tail, configuration);
    this.#probedIn = this.#state.configuration;
    for (const [from, answer] of answers) {
      const result = this.#onProbeReply(from, answer);
      if (this.#phase !== 'probing' || this.#round > 0) return result;
    }
    this.#probe();
    return GOING;
  }

  get isTransfer(): boolean {
    return this.askedIn !== null;
  }

  get wakeAt(): number {
    return this.#catchUp?.wakeAt ?? (this.#awaitsAllVoters ? this.#awaitsAllUntil : this.#deadline);
  }

  linkUp(from: PeerKey): ElectionResult {
    if (this.#phase === 'probing' && this.#isScribe(from))
      this.#state.send(from, { kind: 'probe', round: this.#round });
    if (this.#phase === 'voting' && this.#isVoter(from)) this.#state.send(from, this.#voteRequest());
    return this.#onCatchUpResult(this.#catchUp?.linkUp(from));
  }

  linkDown(from: PeerKey): ElectionResult {
    return this.#onCatchUpResult(this.#catchUp?.linkDown(from));
  }

  moving(from: PeerKey): void {
    this.#catchUp?.moving(from);
  }

  receive(from: PeerKey, message: Message): ElectionResult {
    if (message.kind === 'probeReply') return message.round === this.#round ? this.#onProbeReply(from, message) : GOING;
    if (message.kind === 'leaderGone') return this.#onProbeReply(from, message.answer);
    if (message.kind === 'voteReply') return this.#onVoteReply(from, message);
    if (message.kind === 'readReply') return this.#onCatchUpResult(this.#catchUp?.receive(from, message));
    return GOING;
  }

  tick(): ElectionResult {
    if (this.#state.now < this.wakeAt) return GOING;
    if (this.#catchUp !== null) return this.#onCatchUpResult(this.#catchUp.tick());
    if (this.#awaitsAllVoters) {
      this.#awaitsAllVoters = false;
      return this.#decide();
    }
    const isStuck = this.#unreadable.size > 0 && this.#state.log.tail.index === this.#unreadableAfter;
    if (this.#phase === 'probing' && isStuck) this.#state.halted = this.#unreadableAfter + 1;
    if (this.#phase === 'probing' && this.#isRefuted) this.#state.missCommitted();
    return LOST;
  }

  applied(): ElectionResult {
    return this.#onCatchUpResult(this.#catchUp?.resume());
  }

  #probe(): void {
    this.#phase = 'probing';
    this.#catchUp = null;
    this.#probes = new Map();
    this.#ignored.clear();
    this.#round = this.#state.nextRequest();
    this.#probedAt = this.#state.now;
    this.#probedIn = this.#state.configuration;
    const { log, now, options } = this.#state;
    this.#deadline = now + options.electionTimeoutMinMillis;
    this.#awaitsAllUntil = now + options.hearingMillis;
    this.#awaitsAllVoters = log.tail.index === this.#state.start.index && options.hearingMillis > 0 && !this.isTransfer;
    // Probe non-voters, too: they may know of a newer configuration that replaces all current voters (R28).
    const probe = { kind: 'probe', round: this.#round } as const;
    for (const key of this.#state.peers.keys()) if (this.#isScribe(key)) this.#state.send(key, probe);
  }

  /** Takes in one scribe's answer to a probe. */
  #onProbeReply(from: PeerKey, reply: ProbeReply): ElectionResult {
    if (this.#phase === 'voting') return GOING;
    if (this.#state.hearLog(reply.tail, reply.configuration)) {
      this.#probe(); // the configuration has changed: ask all scribes for their state again (R28)
      return GOING;
    }
    if (!this.#isVoter(from)) return GOING; // ignore the log of a scribe that has no vote (R26, R27)
    if (reply.configuration.id.index === 0) this.#sendConfiguration(from, reply.term);
    this.#probes.set(from, reply);
    this.#ignored.delete(from);
    return this.#phase === 'probing' ? this.#decide() : GOING;
  }

  /**
   * Sends the configuration to a voter that cannot read its own copy. The voter needs the addresses of the scribes that
   * could repair its log. The voter cannot wait for a leader to send them, because electing a leader may need its vote.
   * This message alone does not restore the vote: the damaged entry must be repaired first (R26, R29).
   */
  #sendConfiguration(to: PeerKey, term: Term): void {
    const { configuration } = this.#state;
    this.#state.send(to, { kind: 'configurationNotice', term, configuration, committed: false });
  }

  /** Ends the probing phase if the answers so far allow it. */
  #decide(): ElectionResult {
    assert(this.#phase === 'probing', 'probe replies are counted only in the probing phase');
    const { configuration } = this.#state.configuration;
    this.#awaitOthers();
    const says = (holds: (reply: ProbeReply) => boolean) => (uuid: StorageUuid) => {
      const answer = this.#probes.get(scribeKey(uuid));
      return answer !== undefined && holds(answer);
    };
    const mayElect = says((answer) => couldVote(answer, this.isTransfer));
    const hasWaitedEnough =
      !this.#awaitsAllVoters ||
      votersOf(configuration).every(({ storageUuid }) => this.#probes.has(scribeKey(storageUuid)));
    if (isVoteQuorum(configuration, mayElect)) return hasWaitedEnough ? this.#fetchMissing() : GOING;
    // If a commit quorum reports a live leader, the other scribes are too few for a vote quorum.
    const leaderIsAlive =
      !this.isTransfer &&
      isCommitQuorum(
        configuration,
        says(({ leaderLive }) => leaderLive),
      );
    if (!leaderIsAlive) return GOING;
    // A commit quorum has reported terms of at most `term`. Every elected leader had a vote from one of those scribes,
    // because each vote quorum overlaps each commit quorum. So no leader was elected in a term above `term`.
    const term = this.#settledTermOf(isCommitQuorum);
    this.#adoptFarTerm(term);
    return { kind: 'leader-lives', term };
  }

  /**
   * If the settled term is more than MAX_TERM_JUMP above the lowest reported term, some reports must be wrong. The
   * election then waits briefly for the other scribes, whose answers can show which terms to believe (P26).
   */
  #awaitOthers(): void {
    const isFarApart = this.#settledTerm - Math.min(...this.#reportedTerms) > MAX_TERM_JUMP;
    if (!isFarApart || this.#waitedInRound === this.#round) return;
    this.#waitedInRound = this.#round;
    const until = this.#state.now + this.#state.options.heartbeatMillis;
    this.#awaitsAllUntil = this.#awaitsAllVoters ? Math.max(this.#awaitsAllUntil, until) : until;
    this.#awaitsAllVoters = true;
  }

  /**
   * Adopts a term that a quorum reports, if it is more than MAX_TERM_JUMP above this worker's term. Messages with such
   * a term would otherwise be ignored (P26).
   */
  #adoptFarTerm(settled: Term): void {
    if (settled - this.#state.term > MAX_TERM_JUMP) this.#state.hearTerm(settled);
  }

  /**
   * Reads the entries that this worker lacks from the scribe with the most up-to-date log (R5), then asks for votes.
   *
   * The last entries of that log may be unreadable on every scribe that has them. The election then ignores those
   * scribes, provided that the others still form a vote quorum. This is safe, because an entry that a whole vote quorum
   * lacks was never committed.
   */
  #fetchMissing(): ElectionResult {
    assert(this.#catchUp === null, 'an election runs one catch-up at a time');
    this.#awaitsAllVoters = false;
    const { configuration } = this.#state.configuration;
    const isIgnored = (key: PeerKey): boolean => this.#unreadable.has(key) || this.#ignored.has(key);
    const answers = [...this.#probes].filter(([key]) => !isIgnored(key));
    const counted = new Set(answers.map(([key]) => key));
    if (answers.length < this.#probes.size && !isVoteQuorum(configuration, (uuid) => counted.has(scribeKey(uuid)))) {
      // Too few answers for a vote quorum: send a probe if none was sent yet (R9), or wait for more answers.
      if (this.#round === 0) this.#probe();
      else this.#phase = 'probing';
      return GOING;
    }
    const { log, commit } = this.#state;
    // A leader must be able to replicate every uncommitted entry, which it cannot do with a stub (a batch without its
    // content). So drop the log from the first uncommitted stub on, and read those entries again from the scribes.
    const stub = log.between(commit, log.wholeAfter.index).find(isStub);
    if (stub !== undefined) {
      this.#state.truncateFrom(stub.firstIndex);
      this.#state.accepted = Math.min(this.#state.accepted, log.tail.index);
    }
    const target = answers.reduce((best, [, { tail }]) => (compareIds(tail, best) > 0 ? tail : best), log.tail);
    if (sameId(target, log.tail)) return this.#caughtUp();
    if (target.index <= this.#state.commit) {
      // The log that ends at `target` must lack a committed entry (R31): it is more up to date than this worker's log,
      // yet does not reach past this worker's commit index.
      this.#isRefuted = true;
      return this.#retryWithout(target);
    }
    this.#phase = 'catching-up';
    this.#readFrom = log.tail.index;
    this.#catchUp = new CatchUp(this.#state);
    return this.#onCatchUpResult(this.#catchUp.name(target, this.#donors(target, answers)));
  }

  /**
   * Returns the scribes to read from. A scribe whose log ends at `target` can supply all entries. Any other scribe can
   * supply entries only up to its commit index.
   */
  #donors(target: EntryId, answers: readonly (readonly [PeerKey, ProbeReply])[]): readonly Donor[] {
    const holders = answers.filter(([, { tail }]) => sameId(tail, target));
    const others = answers.filter(([, { tail, commit }]) => !sameId(tail, target) && commit.index > this.#state.commit);
    return [
      ...holders.map(([key]) => ({ key, asOf: target })),
      ...others.map(([key, { commit }]) => ({ key, asOf: commit })),
    ];
  }

  /** Acts on the result of the catch-up, once it has one. */
  #onCatchUpResult(result: CatchUpResult | undefined): ElectionResult {
    const catchUp = this.#catchUp;
    if (catchUp === null || result === undefined || result === 'going') return GOING;
    this.#catchUp = null;
    const cameFurther = this.#state.log.tail.index > this.#readFrom;
    if (cameFurther) this.#unreadable.clear(); // another scribe has sent the entry that some scribes could not read
    if (result === 'done') return this.#caughtUp();
    for (const key of catchUp.unreadable) this.#unreadable.add(key);
    this.#unreadableAfter = this.#state.log.tail.index;
    if (cameFurther) {
      this.#probe(); // the log has grown: check again which entries are still missing
      return GOING;
    }
    this.#isRefuted ||= catchUp.isRefuted;
    return this.#retryWithout(catchUp.target);
  }

  /** Called when the entry `target` cannot be fetched. Tries again without the scribes whose logs end at that entry. */
  #retryWithout(target: EntryId): ElectionResult {
    for (const [key, { tail }] of this.#probes) if (sameId(tail, target)) this.#ignored.add(key);
    return this.#fetchMissing();
  }

  #caughtUp(): ElectionResult {
    this.#catchUp = null;
    const isLate = this.#state.now - this.#probedAt >= this.#state.options.electionTimeoutMinMillis;
    // Probe again if the answers are too old, or if the configuration has changed and may have unprobed scribes (R28).
    if (isLate || this.#probedIn !== this.#state.configuration) this.#probe();
    else this.#askForVotes();
    return GOING;
  }

  #askForVotes(): void {
    assert(this.#catchUp === null, 'votes are requested only after the catch-up');
    assert(this.#probedIn === this.#state.configuration, 'votes are requested from the scribes that were probed');
    this.#phase = 'voting';
    this.#votes = new Map();
    this.#deadline = this.#state.now + this.#state.options.electionTimeoutMinMillis;
    // Choose a term above all terms that the scribes have reported, because they refuse votes in an older term (R2).
    // A single scribe or worker that reports a term far above those of the others is not believed (P26).
    const settled = this.#settledTerm;
    this.#adoptFarTerm(settled);
    for (const [from, { term }] of this.#probes) if (term - settled > MAX_TERM_JUMP) this.#state.distrustTerm(from);
    const terms = this.#reportedTerms;
    const plausible = [...terms, this.#state.term].filter((term) => term - settled <= MAX_TERM_JUMP);
    const { leader, options, random } = this.#state;
    // Without a known leader, skip a random number of terms. Scribes that were restored from old disks may have
    // forgotten their votes, and could otherwise elect this worker for a term that another worker has led (R2).
    const skipped = leader === null ? Math.floor(random() * options.termSpread) : 0;
    this.#term = Math.max(...plausible, settled) + 1 + skipped;
    if (this.#term > MAX_INTEGER) return; // the range of terms is used up, so the election just times out
    assert(this.#term > settled, "a candidate's term is above the terms of a vote quorum");
    const request = this.#voteRequest();
    for (const { storageUuid } of votersOf(this.#state.configuration.configuration))
      this.#state.send(scribeKey(storageUuid), request);
  }

  get #reportedTerms(): readonly Term[] {
    return [...this.#probes.values()].map(({ term }) => term);
  }

  get #settledTerm(): Term {
    return this.#settledTermOf(isVoteQuorum);
  }

  /** The settled term: the lowest T such that a quorum has reported terms of at most T. 0 if no quorum has answered. */
  #settledTermOf(isQuorum: typeof isVoteQuorum): Term {
    const { configuration } = this.#state.configuration;
    const termOf = (uuid: StorageUuid): Term => this.#probes.get(scribeKey(uuid))?.term ?? Number.POSITIVE_INFINITY;
    const terms = this.#reportedTerms.toSorted((one, other) => one - other);
    return terms.find((term) => isQuorum(configuration, (uuid) => termOf(uuid) <= term)) ?? 0;
  }

  #voteRequest(): Message {
    const { identity, log } = this.#state;
    const candidacy = { term: this.#term, incarnation: identity.incarnation, tail: log.tail };
    const { askedIn } = this;
    return askedIn === null ? { kind: 'vote', ...candidacy } : { kind: 'transferVote', ...candidacy, askedIn };
  }

  #onVoteReply(from: PeerKey, reply: VoteReply): ElectionResult {
    if (this.#phase !== 'voting' || reply.requestTerm !== this.#term) return GOING;
    if (!this.#isVoter(from)) return GOING;
    this.#votes.set(from, reply);
    if (reply.reason !== 'granted') this.#state.hearTerm(reply.term);
    const { configuration } = this.#state.configuration;
    const granted = (uuid: StorageUuid): boolean => this.#isGrant(this.#votes.get(scribeKey(uuid)));
    // A leader cannot replicate a stub, so give up if the log has an uncommitted stub. During a leadership transfer,
    // the old leader may have sent such a stub after `#fetchMissing` ran.
    if (this.#state.log.wholeAfter.index > this.#state.commit) return LOST;
    // The log can end in a term above the election's term only if a faulty peer has sent such entries. This worker
    // could append nothing after them, because terms in a log never decrease.
    if (this.#state.log.tail.term > this.#term) return LOST;
    if (isVoteQuorum(configuration, granted))
      return { kind: 'won', term: this.#term, caughtUp: this.#votersAtOurTail() };
    const mayGrant = (uuid: StorageUuid): boolean => !this.#votes.has(scribeKey(uuid)) || granted(uuid);
    if (isVoteQuorum(configuration, mayGrant)) return GOING;
    if (this.#isSecondTry || ![...this.#votes.values()].some(({ reason }) => reason === 'log-behind')) return LOST;
    this.#isSecondTry = true;
    this.#probe();
    return GOING;
  }

  #isVoter(key: PeerKey): boolean {
    return votersOf(this.#state.configuration.configuration).some(({ storageUuid }) => scribeKey(storageUuid) === key);
  }

  #isScribe(key: PeerKey): boolean {
    return this.#state.peers.get(key)?.role === 'scribe';
  }

  #isGrant(vote: VoteReply | undefined): boolean {
    // The scribe has compared its log with this worker's before it voted. Compare them again, because the vote may
    // answer an old request, and this worker may have truncated its log since.
    return vote?.reason === 'granted' && compareIds(vote.tail, this.#state.log.tail) <= 0;
  }

  #votersAtOurTail(): ReadonlySet<PeerKey> {
    const { tail } = this.#state.log;
    const atTail = [...this.#votes].filter(([, vote]) => vote.reason === 'granted' && sameId(vote.tail, tail));
    return new Set(atTail.map(([key]) => key));
  }
}
