/**
 * Decides when a worker starts an election after the leader is lost, without waiting for a timeout (R9). If all workers
 * started at once, they would split the votes. So a scribe whose link to the leader closes reports that to all workers,
 * and gives each its turn. Once a vote quorum of scribes has reported, the first worker asks for votes at once, and the
 * others wait long enough for it to win. This affects only timing: the votes alone decide who leads.
 */
import { assert } from '../assert.ts';
import { type LeaderGone, type PeerKey, type ProbeReply, scribeKey, workerKey } from '../messages.ts';
import { isVoteQuorum } from '../quorum.ts';
import { compareIds, type Index, type Term } from '../types.ts';
import { couldVote } from '../vote-rule.ts';
import type { WorkerState } from './state.ts';

/** Pause between the election attempts of two workers, as a share of the election timeout: enough for one to win. */
const TURN = 0.1;
/** A worker that lacks log entries delays its candidacy. Each doubling of the lag adds this share of the timeout. */
const LAG_PER_DOUBLING = 0.0125;
const MAX_FOR_LAG = 0.25;

/** Reports of scribes whose links to the leader have closed, and when the first of them arrived. */
export interface ProbeResults {
  readonly answers: ReadonlyMap<PeerKey, ProbeReply>;
  readonly since: number;
}

export const NO_REPLIES: ProbeResults = { answers: new Map(), since: 0 };

export class ElectionTiming {
  readonly #state: WorkerState;
  /** The scribes' recent reports that the leader is gone, and when the first of them arrived. */
  #told = new Map<PeerKey, LeaderGone>();
  #toldAt = 0;
  /** When those reports reached a vote quorum. Null if they have not. */
  #quorumAt: number | null = null;
  /** The time when the leader was lost, its term, and the wait before an election. Null while a leader is live. */
  #missed: { readonly at: number; readonly term: Term; readonly waitShare: number } | null = null;
  /** True if this worker has used its turn. Further attempts wait for the ordinary election timeout. */
  #stood = false;

  constructor(state: WorkerState) {
    this.#state = state;
  }

  get isLeaderMissed(): boolean {
    return this.#missed !== null;
  }

  /** When this worker's turn to start an election comes. Infinite if the leader is not lost, or the turn is used. */
  get standAt(): number {
    const missed = this.#missed;
    if (missed === null || this.#stood) return Number.POSITIVE_INFINITY;
    const unit = this.#state.options.electionTimeoutMinMillis;
    if (this.#quorumAt === null) return missed.at + unit * (missed.waitShare + lagShare(this.#lag));
    return this.#quorumAt + unit * (TURN * this.#turn + lagShare(this.#lag));
  }

  /** Records a scribe's report that its link to the leader has closed. */
  told(from: PeerKey, gone: LeaderGone): void {
    const { leader, now } = this.#state;
    if (gone.answer.term < (leader?.term ?? 0)) return; // ignore reports about an older leader
    if (!this.#isFresh) {
      this.#told = new Map();
      this.#toldAt = now;
      this.#quorumAt = null;
    }
    this.#told.set(from, gone);
    if (this.#quorumAt !== null || !this.#isQuorumTold()) return;
    this.#quorumAt = now;
    this.#stood = false; // start another election: enough scribes now say that the leader is lost
    this.#miss(Math.max(...[...this.#told.values()].map(({ answer }) => answer.term)));
  }

  /** Record that the leader seems to be lost: its link has closed, or another server knows no leader. */
  miss(): void {
    this.#miss(this.#state.leader?.term ?? 0);
  }

  #miss(term: Term): void {
    const { now, random } = this.#state;
    const before = this.#missed ?? { at: now, term, waitShare: TURN * (1 + random()) };
    this.#missed = { ...before, term: Math.max(term, before.term) };
  }

  /** Record that a leader is alive. If another server says so (`fromItself` is false), only a newer term counts. */
  leaderHeard(term: Term, fromItself: boolean): void {
    if (this.#missed !== null && (fromItself ? term < this.#missed.term : term <= this.#missed.term)) return;
    this.#told = new Map();
    this.#quorumAt = null;
    this.#missed = null;
    this.#stood = false;
  }

  /** Uses this worker's turn, and returns the scribes' reports. Omits old reports: the leader may be back (R7). */
  take(): ProbeResults {
    const { now, options } = this.#state;
    const results =
      this.#told.size > 0 && now - this.#toldAt <= options.heartbeatMillis
        ? { answers: new Map([...this.#told].map(([key, { answer }]) => [key, answer])), since: this.#toldAt }
        : NO_REPLIES;
    this.#told = new Map();
    this.#quorumAt = null;
    this.#stood = true;
    return results;
  }

  /** True for one election timeout after the first report that the leader is lost. Later reports start a new count. */
  get #isFresh(): boolean {
    const { now, options } = this.#state;
    return this.#told.size > 0 && now - this.#toldAt < options.electionTimeoutMinMillis;
  }

  #isQuorumTold(): boolean {
    const { configuration } = this.#state.configuration;
    return isVoteQuorum(configuration, (uuid) => {
      const answer = this.#told.get(scribeKey(uuid))?.answer;
      return answer !== undefined && couldVote(answer, false);
    });
  }

  /** This worker's place in the order of candidates, one place later if it is still connected to the leader. */
  get #turn(): number {
    assert(this.#told.size > 0, 'a turn comes from the report of a scribe');
    const { leader } = this.#state;
    const linked = leader !== null && this.#state.linked(workerKey(leader.identity.incarnation));
    return Math.max(...[...this.#told.values()].map(({ turn }) => turn)) + (linked ? 1 : 0);
  }

  /** How many entries this log lacks, according to the reports. Infinite if the log is empty. */
  get #lag(): Index {
    const { tail } = this.#state.log;
    const tails = [...this.#told.values()].map(({ answer }) => answer.tail);
    const ahead = tails.filter((other) => compareIds(other, tail) > 0).map(({ index }) => index);
    return tail.index === 0 ? Number.POSITIVE_INFINITY : Math.max(0, ...ahead.map((index) => index - tail.index));
  }
}

/** Extra wait before an election if this log lacks `entries` entries, as a share of the election timeout. */
export function lagShare(entries: number): number {
  return Math.min(MAX_FOR_LAG, LAG_PER_DOUBLING * Math.log2(1 + entries));
}
