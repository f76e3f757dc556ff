/**
 * The current leader, as a scribe sees it. A worker that is cut off from a healthy leader must not be able to depose
 * that leader. So the scribe votes for nobody else while the leader is live (R8) or holds a lease (R22). The scribe
 * also tells the workers when a leader appears and when its link closes, so that a failover starts at once (R9).
 */
import { assert } from '../assert.ts';
import type { Peer, ScribeOptions, Send } from '../effects.ts';
import { MAX_LEADER_TIMEOUT_MILLIS } from '../limits.ts';
import type { Append, PeerKey, ProbeReply } from '../messages.ts';
import { type EntryId, type Index, ORIGIN, type Term, type WorkerIdentity } from '../types.ts';

export interface Leader {
  readonly key: PeerKey;
  readonly identity: WorkerIdentity;
  readonly term: Term;
  /** When the leader's last message arrived. */
  heardAt: number;
  /** False while the leader's link is closed. The leader does not count as live then. */
  linked: boolean;
  /** Up to this entry, the scribe's log is known to equal the leader's. It is never beyond the end of the log. */
  matched: EntryId;
  /** The commit index that the leader last reported. The scribe may lack entries up to it. */
  commit: Index;
  /** The highest ReadIndex round that the leader has sent (R19). It never decreases. Replies repeat it. */
  round: number;
  /** The lease that the scribe last granted this leader, in milliseconds (R22). */
  leaseMillis: number;
  /** How long after `heardAt` the leader still counts as live. */
  leaderTimeoutMillis: number;
}

/** The fields of an append that describe the leader, as opposed to its log. */
type Heard = Pick<Append, 'term' | 'commit' | 'round' | 'leaseMillis' | 'leaderTimeoutMillis'>;

type Peers = ReadonlyMap<PeerKey, Peer>;

/**
 * The lease that a scribe grants a leader: a promise to vote for nobody else until the lease ends (R22), even if the
 * link closes (R9). Leases are not stored: a restarted scribe assumes that it has granted the longest one (R10).
 */
class VotePromise {
  readonly #maxMillis: number;
  /** When the promise ends. It never moves to an earlier time. */
  #until = Number.NEGATIVE_INFINITY;
  /** Term of the leader that got the promise. Only that leader or a later one can release the scribe from it. */
  #term: Term;

  /** `term` was recovered from disk. A lease from before the restart belongs to this term or an earlier one. */
  constructor({ maxLeaseMillis, presumedLeaseMillis }: ScribeOptions, term: Term, now: number) {
    this.#maxMillis = maxLeaseMillis;
    this.#term = term;
    if (presumedLeaseMillis > 0) this.#until = now + presumedLeaseMillis;
  }

  get until(): number {
    return this.#until;
  }

  allowed(askedMillis: number): number {
    return Math.min(askedMillis, this.#maxMillis);
  }

  give(askedMillis: number, term: Term, now: number): void {
    const millis = this.allowed(askedMillis);
    if (millis === 0) return;
    assert(term >= this.#term, 'no lease is granted to an earlier leader than the last one');
    this.#until = Math.max(this.#until, now + millis);
    this.#term = term;
  }

  /** True if the lease forbids a vote. `askedIn`: term of the leader that asked the candidate to take over, or null. */
  forbids(askedIn: Term | null, now: number): boolean {
    return now < this.#until && (askedIn === null || askedIn < this.#term);
  }
}

export class CurrentLeader {
  readonly #leaderTimeoutMillis: number;
  readonly #promise: VotePromise;
  #leader: Leader | null = null;
  /** When to tell the workers that the leader is gone: not before the leader's lease has ended. */
  #noticeAt = Number.POSITIVE_INFINITY;

  constructor(options: ScribeOptions, term: Term, now: number) {
    this.#leaderTimeoutMillis = options.electionTimeoutMinMillis;
    this.#promise = new VotePromise(options, term, now);
  }

  get leader(): Leader | null {
    return this.#leader;
  }
  get wakeAt(): number {
    return this.#noticeAt;
  }

  /** True if the scribe must refuse to vote. `askedIn`: term of a leader that hands over to the candidate, or null. */
  forbids(askedIn: Term | null, now: number): boolean {
    return (askedIn === null && this.#isLive(now)) || this.#promise.forbids(askedIn, now);
  }

  /** The leader as a probe reply describes it. */
  shown(now: number): ProbeReply['leader'] {
    if (this.#leader === null) return null;
    const { identity, term, heardAt } = this.#leader;
    return { identity, term, silentMillis: Math.max(0, now - heardAt) };
  }

  /** Notes the first message of a new leader. */
  record(key: PeerKey, identity: WorkerIdentity, term: Term, now: number): Leader {
    assert(this.#leader === null, 'a scribe accepts only one leader in a term');
    const leaderTimeoutMillis = this.#leaderTimeoutMillis;
    this.#leader = {
      key,
      identity,
      term,
      heardAt: now,
      linked: true,
      matched: ORIGIN,
      commit: 0,
      round: 0,
      leaseMillis: 0,
      leaderTimeoutMillis,
    };
    return this.#leader;
  }

  /** Notes an append of the current leader, which keeps the leader live and renews its lease. */
  hear(leader: Leader, { commit, round, leaseMillis, leaderTimeoutMillis, term }: Heard, now: number): void {
    assert(leader === this.#leader && term === leader.term, 'only the current leader renews its timeout and lease');
    leader.heardAt = now;
    // The leader sets its own heartbeat interval. A timeout shorter than that would expire between heartbeats (R8).
    leader.leaderTimeoutMillis = Math.max(
      this.#leaderTimeoutMillis,
      Math.min(leaderTimeoutMillis, MAX_LEADER_TIMEOUT_MILLIS),
    );
    leader.linked = true;
    leader.commit = commit;
    leader.round = Math.max(leader.round, round);
    leader.leaseMillis = this.#promise.allowed(leaseMillis);
    this.#promise.give(leaseMillis, term, now);
  }

  /** Forgets the leader, because the term has risen. A lease that was granted to it stays valid. */
  forget(): void {
    this.#leader = null;
  }

  linkUp(from: PeerKey): void {
    if (this.#leader?.key === from) this.#leader.linked = true;
  }

  /** Handles a closed link. Returns true if the scribe must now tell the workers that the leader is gone (R9). */
  linkDown(from: PeerKey, now: number): boolean {
    if (this.#leader?.key !== from) return false;
    this.#leader.linked = false;
    if (!this.#promise.forbids(null, now)) return true;
    this.#noticeAt = this.#promise.until;
    return false;
  }

  /** Returns true if the leader's link is closed and its lease has just ended, so that the workers must be told. */
  tick(now: number): boolean {
    if (now < this.#noticeAt) return false;
    this.#noticeAt = Number.POSITIVE_INFINITY;
    return this.#leader?.linked === false;
  }

  /** Tells a worker that has just connected who leads. */
  welcome(to: PeerKey, peer: Peer, now: number): readonly Send[] {
    return peer.role === 'worker' && this.#isLive(now) ? this.#notices([to]) : [];
  }

  /** Tells all other workers who leads. */
  announce(peers: Peers): readonly Send[] {
    return this.#notices(workersOf(peers).filter((to) => to !== this.#leader?.key));
  }

  #notices(to: readonly PeerKey[]): readonly Send[] {
    if (this.#leader === null) return [];
    const { term, identity } = this.#leader;
    return to.map((each) => ({ to: each, message: { kind: 'leaderNotice', term, leader: identity } }));
  }

  #isLive(now: number): boolean {
    return this.#leader?.linked === true && now - this.#leader.heardAt < this.#leader.leaderTimeoutMillis;
  }
}

/** Tells all workers that the leader is gone (R9). The message also gives each worker its turn for an election. */
export function announceLeaderGone(peers: Peers, answer: ProbeReply): readonly Send[] {
  // Workers start their elections one after another. Sort them, so that all scribes announce the same order.
  const workers = workersOf(peers).sort();
  return workers.map((to, turn) => ({ to, message: { kind: 'leaderGone', turn, answer } }));
}

const workersOf = (peers: Peers): PeerKey[] =>
  [...peers].filter(([, { role }]) => role === 'worker').map(([key]) => key);
