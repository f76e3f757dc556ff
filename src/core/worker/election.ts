/**
 * One attempt of a worker to become leader: probe the scribes, read missing batches from them, ask for votes. If the
 * worker's log is up to date, that takes two round trips and one fsync. Probes and reads change no state (R7). Safety
 * rests on the votes alone: each is a durable promise of one scribe to one incarnation in one term (R1, R3).
 */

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
import type { WorkerState } from './state.ts';
import type { ProbeResults } from './election-timing.ts';

export type ElectionResult =
  | { readonly kind: 'going' }
  /** This worker was elected for `term`. `caughtUp`: voters whose logs end exactly where this worker's log ends. */
  | { readonly kind: 'won'; readonly term: Term; readonly caughtUp: ReadonlySet<PeerKey> }
  /** `term`: no leader of a later term has been elected. */
  | { readonly kind: 'leader-lives'; readonly term: Term }
  | { readonly kind: 'lost' };

const GOING: ElectionResult = { kind: 'going' };
const LOST: ElectionResult = { kind: 'lost' };

export class Election {
  /** Term of the live leader that asked for this election, so that this worker replaces it. Null if no leader asked. */
  readonly askedIn: Term | null;
  readonly #state: WorkerState;
  #phase: 'probing' | 'catching-up' | 'voting' = 'probing';
  #round = 0;
  #probedAt = 0;
  /** The configuration when the scribes were last probed. If it has changed since, they must be probed again. */
  #probedIn: LoggedConfiguration;
  #deadline = 0;
  /** Until this time, wait for answers of all voters and not just a quorum: one more voter may know of more entries. */
  #heardAt = 0;
  #hears = false;
  /** The round in which terms were far apart at first. */
  #doubtedIn = -1;
  #probes = new Map<PeerKey, ProbeReply>();
  #votes = new Map<PeerKey, VoteReply>();
  #term: Term = 0;
  /** True on the second and last try to get votes. The first one failed because this worker's log lacked entries. */
  #knewTooLittle = false;
  #catchUp: CatchUp | null = null;
  #readFrom: Index = 0;
  /** Scribes that this election ignores. Their last log entry cannot be read, or contradicts a committed entry. */
  readonly #spent = new Set<PeerKey>();
  /** True if the scribes' most complete log lacks an entry that this worker knows to be committed (R31). */
  #isRefuted = false;
  /** Scribes that have the next entry this worker needs but cannot read it from disk (R29). */
  readonly #unreadable = new Set<PeerKey>();
  /** The last entry of this log when those scribes could not read the next one. A live leader may have sent it since. */
  #unreadableAfter: Index = 0;

  constructor(state: WorkerState, askedIn: Term | null) {
    this.#state = state;
    this.#probedIn = state.configuration;
    this.askedIn = askedIn;
  }

  /** Ask all scribes for their state, unless a quorum already sent it when reporting that the leader is lost (R9). */
  begin({ answers, since }: ProbeResults): ElectionResult {
    this.#probedAt = since;
    // Take in every configuration before counting answers: one scribe may know of members that others do not (R28).
    for (const { tail, configuration } of answers.values()) this.#state.hearLog(tail, configuration);
    this.#probedIn = this.#state.configuration;
    for (const [from, answer] of answers) {
      const result = this.#weigh(from, answer);
      if (this.#phase !== 'probing' || this.#round > 0) return result;
    }
    this.#probe();
    return GOING;
  }

  get isTransfer(): boolean {
    return this.askedIn !== null;
  }

  get wakeAt(): number {
    return this.#catchUp?.wakeAt ?? (this.#hears ? this.#heardAt : this.#deadline);
  }

  linkUp(from: PeerKey): ElectionResult {
    if (this.#phase === 'probing' && this.#isScribe(from))
      this.#state.send(from, { kind: 'probe', round: this.#round });
    if (this.#phase === 'voting' && this.#isVoter(from)) this.#state.send(from, this.#voteRequest());
    return this.#goOn(this.#catchUp?.linkUp(from));
  }

  linkDown(from: PeerKey): ElectionResult {
    return this.#goOn(this.#catchUp?.linkDown(from));
  }

  moving(from: PeerKey): void {
    this.#catchUp?.moving(from);
  }

  receive(from: PeerKey, message: Message): ElectionResult {
    if (message.kind === 'probeReply') return message.round === this.#round ? this.#weigh(from, message) : GOING;
    if (message.kind === 'leaderGone') return this.#weigh(from, message.answer);
    if (message.kind === 'voteReply') return this.#onVoteReply(from, message);
    if (message.kind === 'readReply') return this.#goOn(this.#catchUp?.receive(from, message));
    return GOING;
  }

  tick(): ElectionResult {
    if (this.#state.now < this.wakeAt) return GOING;
    if (this.#catchUp !== null) return this.#goOn(this.#catchUp.tick());
    if (this.#hears) {
      this.#hears = false;
      return this.#decide();
    }
    const isStuck = this.#unreadable.size > 0 && this.#state.log.tail.index === this.#unreadableAfter;
    if (this.#phase === 'probing' && isStuck) this.#state.halted = this.#unreadableAfter + 1;
    if (this.#phase === 'probing' && this.#isRefuted) this.#state.missCommitted();
    return LOST;
  }

  applied(): ElectionResult {
    return this.#goOn(this.#catchUp?.resume());
  }

  #probe(): void {
    this.#phase = 'probing';
    this.#catchUp = null;
    this.#probes = new Map();
    this.#spent.clear();
    this.#round = this.#state.nextRequest();
    this.#probedAt = this.#state.now;
    this.#probedIn = this.#state.configuration;
    const { log, now, options } = this.#state;
    this.#deadline = now + options.electionTimeoutMinMillis;
    this.#heardAt = now + options.hearingMillis;
    this.#hears = log.tail.index === this.#state.start.index && options.hearingMillis > 0 && !this.isTransfer;
    // Probe non-voters, too: they may know of a newer configuration that replaces all current voters (R28).
    const probe = { kind: 'probe', round: this.#round } as const;
    for (const key of this.#state.peers.keys()) if (this.#isScribe(key)) this.#state.send(key, probe);
  }

  #weigh(from: PeerKey, reply: ProbeReply): ElectionResult {
    if (this.#phase === 'voting') return GOING;
    if (this.#state.hearLog(reply.tail, reply.configuration)) {
      this.#probe(); // the configuration has changed: ask all scribes for their state again (R28)
      return GOING;
    }
    if (!this.#isVoter(from)) return GOING; // ignore the log of a scribe that has no vote (R26, R27)
    if (reply.configuration.id.index === 0) this.#namePeers(from, reply.term);
    this.#probes.set(from, reply);
    this.#spent.delete(from);
    return this.#phase === 'probing' ? this.#decide() : GOING;
  }

  /**
   * A voter that cannot read its configuration does not know whom to ask for it, and there may be no leader without its vote.
   * This word gives it peers, but no vote: that comes back only with the lost bytes (R26, R29).
   */
  #namePeers(to: PeerKey, term: Term): void {
    const { configuration } = this.#state;
    this.#state.send(to, { kind: 'configurationNotice', term, configuration, committed: false });
  }

  #decide(): ElectionResult {
    const { configuration } = this.#state.configuration;
    this.#awaitOthers();
    const says = (holds: (reply: ProbeReply) => boolean) => (uuid: StorageUuid) => {
      const answer = this.#probes.get(scribeKey(uuid));
      return answer !== undefined && holds(answer);
    };
    const mayElect = says((answer) => couldVote(answer, this.isTransfer));
    const isHeardOut =
      !this.#hears || votersOf(configuration).every(({ storageUuid }) => this.#probes.has(scribeKey(storageUuid)));
    if (isVoteQuorum(configuration, mayElect)) return isHeardOut ? this.#fetchMissing() : GOING;
    // If a commit quorum reports a live leader, the other scribes are too few for a vote quorum.
    const leaderIsAlive =
      !this.isTransfer &&
      isCommitQuorum(
        configuration,
        says(({ leaderLive }) => leaderLive),
      );
    if (!leaderIsAlive) return GOING;
    // Every vote quorum meets every commit quorum, so no leader of a later term was elected.
    const term = this.#settledTermOf(isCommitQuorum);
    this.#believe(term);
    return { kind: 'leader-lives', term };
  }

  /** If terms are far apart in the first quorum that answers, wait for other scribes, to see which to believe (P26). */
  #awaitOthers(): void {
    const isFarApart = this.#settledTerm - Math.min(...this.#reportedTerms) > MAX_TERM_JUMP;
    if (!isFarApart || this.#doubtedIn === this.#round) return;
    this.#doubtedIn = this.#round;
    const until = this.#state.now + this.#state.options.heartbeatMillis;
    this.#heardAt = this.#hears ? Math.max(this.#heardAt, until) : until;
    this.#hears = true;
  }

  /** This worker ignores messages of terms far above its own, unless a quorum has come to them (P26). */
  #believe(settled: Term): void {
    if (settled - this.#state.term > MAX_TERM_JUMP) this.#state.hearTerm(settled);
  }

  /**
   * Read the log entries that this worker lacks from the scribes, then ask for votes (R5). The newest entry may be
   * unreadable on every disk that has it. If a vote quorum of scribes lacks this entry, it was never committed, so
   * continue without it.
   */
  #fetchMissing(): ElectionResult {
    this.#hears = false;
    const { configuration } = this.#state.configuration;
    const isSetAside = (key: PeerKey): boolean => this.#unreadable.has(key) || this.#spent.has(key);
    const answers = [...this.#probes].filter(([key]) => !isSetAside(key));
    const counted = new Set(answers.map(([key]) => key));
    if (answers.length < this.#probes.size && !isVoteQuorum(configuration, (uuid) => counted.has(scribeKey(uuid)))) {
      // Too few answers for a vote quorum: send a probe if none was sent yet (R9), or wait for more answers.
      if (this.#round === 0) this.#probe();
      else this.#phase = 'probing';
      return GOING;
    }
    const { log, commit } = this.#state;
    // A leader must be able to replicate what is not committed. So it reads that again with its content, if any voter has it.
    const stub = log.between(commit, log.wholeAfter.index).find(isStub);
    if (stub !== undefined) {
      this.#state.truncateFrom(stub.firstIndex);
      this.#state.accepted = Math.min(this.#state.accepted, log.tail.index);
    }
    const target = answers.reduce((best, [, { tail }]) => (compareIds(tail, best) > 0 ? tail : best), log.tail);
    if (sameId(target, log.tail)) return this.#caughtUp();
    if (target.index <= this.#state.commit) {
      this.#isRefuted = true;
      return this.#setAside(target);
    }
    this.#phase = 'catching-up';
    this.#readFrom = log.tail.index;
    this.#catchUp = new CatchUp(this.#state);
    return this.#goOn(this.#catchUp.name(target, this.#donors(target, answers)));
  }

  #donors(target: EntryId, answers: readonly (readonly [PeerKey, ProbeReply])[]): readonly Donor[] {
    const holders = answers.filter(([, { tail }]) => sameId(tail, target));
    const others = answers.filter(([, { tail, commit }]) => !sameId(tail, target) && commit.index > this.#state.commit);
    return [
      ...holders.map(([key]) => ({ key, asOf: target })),
      ...others.map(([key, { commit }]) => ({ key, asOf: commit })),
    ];
  }

  #goOn(result: CatchUpResult | undefined): ElectionResult {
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
    return this.#setAside(catchUp.target);
  }

  #setAside(target: EntryId): ElectionResult {
    for (const [key, { tail }] of this.#probes) if (sameId(tail, target)) this.#spent.add(key);
    return this.#fetchMissing();
  }

  #caughtUp(): ElectionResult {
    this.#catchUp = null;
    const isLate = this.#state.now - this.#probedAt >= this.#state.options.electionTimeoutMinMillis;
    // Probe again if the configuration has changed: new scribes in it were not probed yet (R28).
    if (isLate || this.#probedIn !== this.#state.configuration) this.#probe();
    else this.#askForVotes();
    return GOING;
  }

  #askForVotes(): void {
    this.#phase = 'voting';
    this.#votes = new Map();
    this.#deadline = this.#state.now + this.#state.options.electionTimeoutMinMillis;
    // Choose a term above all terms that the scribes have reported, because they refuse votes in an older term (R2).
    // A single scribe or worker that reports a term far above those of the others is not believed (P26).
    const settled = this.#settledTerm;
    this.#believe(settled);
    for (const [from, { term }] of this.#probes) if (term - settled > MAX_TERM_JUMP) this.#state.distrustTerm(from);
    const terms = this.#reportedTerms;
    const plausible = [...terms, this.#state.term].filter((term) => term - settled <= MAX_TERM_JUMP);
    const { leader, options, random } = this.#state;
    const skipped = leader === null ? Math.floor(random() * options.termSpread) : 0;
    this.#term = Math.max(...plausible, settled) + 1 + skipped;
    if (this.#term > MAX_INTEGER) return; // no vote can be had from a scribe at the end of all terms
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

  /** The lowest term that a quorum of the scribes that answered is not past; 0 without a quorum. */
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
    // The leader that has asked this worker to take over may have gone on, and sent a stub.
    if (this.#state.log.wholeAfter.index > this.#state.commit) return LOST;
    if (isVoteQuorum(configuration, granted))
      return { kind: 'won', term: this.#term, caughtUp: this.#votersAtOurTail() };
    const mayGrant = (uuid: StorageUuid): boolean => !this.#votes.has(scribeKey(uuid)) || granted(uuid);
    if (isVoteQuorum(configuration, mayGrant)) return GOING;
    if (this.#knewTooLittle || ![...this.#votes.values()].some(({ reason }) => reason === 'log-behind')) return LOST;
    this.#knewTooLittle = true;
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
    // Compare the logs again: the vote may answer an old request, and this worker may have cut off entries since.
    return vote?.reason === 'granted' && compareIds(vote.tail, this.#state.log.tail) <= 0;
  }

  #votersAtOurTail(): ReadonlySet<PeerKey> {
    const { tail } = this.#state.log;
    const atTail = [...this.#votes].filter(([, vote]) => vote.reason === 'granted' && sameId(vote.tail, tail));
    return new Set(atTail.map(([key]) => key));
  }
}
