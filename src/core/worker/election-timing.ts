/**
 * Decides when a worker starts an election after the leader is lost, so that it need not wait out the election timeout
 * (R9).
 *
 * If all workers started at the same time, they would split the votes. So when a scribe's link to the leader closes,
 * the scribe reports that to all workers, and assigns each worker a turn, which is its place in a queue: 0, 1, 2 and so
 * on. Once a vote quorum of scribes has reported, the worker with turn 0 asks for votes immediately. Each other worker
 * waits long enough for the workers before it to win. All this affects only timing: the votes alone decide who leads.
 *
 * A restarted scribe refuses all votes for a while (R10), and then reports in the same way that it has no leader. A
 * worker that has started together with the scribes thus learns when its election can succeed.
 */
import { assert } from '../assert.ts';
import { type LeaderGone, type PeerKey, type ProbeReply, scribeKey, workerKey } from '../messages.ts';
import { isVoteQuorum } from '../quorum.ts';
import { compareIds, type Index, type Term } from '../types.ts';
import { couldVote } from '../vote-rule.ts';
import type { WorkerState } from './state.ts';

/** The time between two turns, as a share of the election timeout. It is long enough to win an election. */
const TURN = 0.1;
/**
 * A worker that is missing log entries waits longer before it starts an election. Each doubling of the number of
 * missing entries adds this share of the election timeout, up to a total of MAX_FOR_LAG.
 */
const LAG_PER_DOUBLING = 0.0125;
const MAX_FOR_LAG = 0.25;

/**
 * Lets a worker skip the election probe (the pre-vote), if `answers` come from a quorum. When a scribe reports a lost
 * leader, the report includes the scribe's answer to a probe. `since` is the arrival time of the first report.
 */
export interface ProbeResults {
  readonly answers: ReadonlyMap<PeerKey, ProbeReply>;
  readonly since: number;
}

export const NO_REPLIES: ProbeResults = { answers: new Map(), since: 0 };

export class ElectionTiming {
  readonly #state: WorkerState;
  /** The scribes' recent reports that the leader is gone, and when the first of them arrived. */
  #reports = new Map<PeerKey, LeaderGone>();
  #reportedAt = 0;
  /** When those reports reached a vote quorum. Null if they have not. */
  #quorumAt: number | null = null;
  /**
   * The loss of the leader, as this worker has noticed it. Null while the leader is believed to be alive.
   * - `at` is when this worker noticed the loss, and `term` is the lost leader's term.
   * - `waitShare` is a random delay, as a share of the election timeout. Until a quorum of scribes has reported the
   *   loss, the worker waits for this delay instead of for its turn.
   */
  #missed: { readonly at: number; readonly term: Term; readonly waitShare: number } | null = null;
  /** True if this worker has used its turn to start an election. Later attempts wait for the election timeout. */
  #hasUsedTurn = false;

  constructor(state: WorkerState) {
    this.#state = state;
  }

  get isLeaderMissed(): boolean {
    return this.#missed !== null;
  }

  /** The time at which this worker should start an election. Infinite if it has a leader, or has used its turn. */
  get turnAt(): number {
    const missed = this.#missed;
    if (missed === null || this.#hasUsedTurn) return Number.POSITIVE_INFINITY;
    const unit = this.#state.options.electionTimeoutMinMillis;
    if (this.#quorumAt === null) return missed.at + unit * (missed.waitShare + lagShare(this.#lag));
    // After a restart of all servers every worker lags, so nobody would gain from a wait for the lag.
    return this.#quorumAt + unit * (TURN * this.#turn + (this.#isAfterRestart ? 0 : lagShare(this.#lag)));
  }

  /** Records a scribe's report that its link to the leader has closed. */
  leaderReportedGone(from: PeerKey, gone: LeaderGone): void {
    const { leader, now } = this.#state;
    if (gone.answer.term < (leader?.term ?? 0)) return; // ignore reports about an older leader
    if (gone.answer.leader === null && leader !== null) return; // the leader may not have reached that scribe yet
    if (!this.#isFresh) {
      this.#reports = new Map();
      this.#reportedAt = now;
      this.#quorumAt = null;
    }
    this.#reports.set(from, gone);
    if (this.#quorumAt !== null || !this.#hasQuorumReported()) return;
    this.#quorumAt = now;
    this.#hasUsedTurn = false; // grant a new turn, because enough scribes now say that the leader is lost
    this.#miss(Math.max(...[...this.#reports.values()].map(({ answer }) => answer.term)));
  }

  /** Records that the leader seems to be lost: this worker's link to it has closed, or a server knows of no leader. */
  miss(): void {
    this.#miss(this.#state.leader?.term ?? 0);
  }

  #miss(term: Term): void {
    const { now, random } = this.#state;
    const before = this.#missed ?? { at: now, term, waitShare: TURN * (1 + random()) };
    this.#missed = { ...before, term: Math.max(term, before.term) };
  }

  /**
   * Records that a leader of `term` is alive. `fromItself` is true if the news comes from that leader. News from
   * another server may be outdated, so it counts only if `term` is higher than the lost leader's term.
   */
  leaderSeen(term: Term, fromItself: boolean): void {
    if (this.#missed !== null && (fromItself ? term < this.#missed.term : term <= this.#missed.term)) return;
    this.#reports = new Map();
    this.#quorumAt = null;
    this.#missed = null;
    this.#hasUsedTurn = false;
  }

  /**
   * Marks this worker's turn as used, and returns the probe answers from the scribes' reports. Returns no answers if
   * the first report is older than one heartbeat interval, because the leader may have come back since (R7). Nor does
   * it return any after a restart, because the first election of a worker must try to hear all voters (R31).
   */
  take(): ProbeResults {
    const { now, options } = this.#state;
    const results =
      this.#reports.size > 0 && !this.#isAfterRestart && now - this.#reportedAt <= options.heartbeatMillis
        ? { answers: new Map([...this.#reports].map(([key, { answer }]) => [key, answer])), since: this.#reportedAt }
        : NO_REPLIES;
    this.#reports = new Map();
    this.#quorumAt = null;
    this.#hasUsedTurn = true;
    return results;
  }

  /** True for one election timeout after the first report. Once it is false, the next report discards the old ones. */
  get #isFresh(): boolean {
    const { now, options } = this.#state;
    return this.#reports.size > 0 && now - this.#reportedAt < options.electionTimeoutMinMillis;
  }

  /** True if none of the reporting scribes has had a leader since its start. */
  get #isAfterRestart(): boolean {
    return [...this.#reports.values()].every(({ answer }) => answer.leader === null);
  }

  #hasQuorumReported(): boolean {
    const { configuration } = this.#state.configuration;
    return isVoteQuorum(configuration, (uuid) => {
      const answer = this.#reports.get(scribeKey(uuid))?.answer;
      return answer !== undefined && couldVote(answer, false);
    });
  }

  /** The highest turn that a scribe has assigned to this worker, plus 1 if the worker is still linked to the leader. */
  get #turn(): number {
    assert(this.#reports.size > 0, 'a turn comes from the report of a scribe');
    const { leader } = this.#state;
    const linked = leader !== null && this.#state.linked(workerKey(leader.identity.incarnation));
    return Math.max(...[...this.#reports.values()].map(({ turn }) => turn)) + (linked ? 1 : 0);
  }

  /** How many entries this worker's log is behind the logs of the reporting scribes. Infinite if its log is empty. */
  get #lag(): Index {
    const { tail } = this.#state.log;
    const tails = [...this.#reports.values()].map(({ answer }) => answer.tail);
    const ahead = tails.filter((other) => compareIds(other, tail) > 0).map(({ index }) => index);
    return tail.index === 0 ? Number.POSITIVE_INFINITY : Math.max(0, ...ahead.map((index) => index - tail.index));
  }
}

/** Returns the extra wait of a worker that is `entries` entries behind, as a share of the election timeout. */
export function lagShare(entries: number): number {
  return Math.min(MAX_FOR_LAG, LAG_PER_DOUBLING * Math.log2(1 + entries));
}
