/**
 * Decides whether a scribe votes for a candidate (Raft §5.4.1). A scribe votes at most once in a term, and
 * only for a candidate whose log is at least as up to date as its own. So each term has at most one leader, and that
 * leader has every committed entry.
 */
import { assert } from './assert.ts';
import type { Candidacy, ProbeReply, VoteReason } from './messages.ts';
import { compareIds, type EntryId, type HardState } from './types.ts';

/** The state of the scribe that is asked for its vote. */
export interface Voter {
  readonly hardState: HardState;
  readonly tail: EntryId;
  /**
   * True if a live leader or a lease forbids the scribe to vote. False if the current leader has asked the candidate to
   * take over.
   */
  readonly leaderLive: boolean;
  /** True if the scribe, as identified by its storage uuid, is a member of the cluster (R26). */
  readonly storageOk: boolean;
}

export interface VoteDecision {
  readonly reason: VoteReason;
  /** The term and vote to make durable before the reply is sent (R3). Null if neither changes. */
  readonly hardState: HardState | null;
}

/** Decides on a vote request. The caller first waits until the scribe has no writes in flight (R4). */
export function decideVote(voter: Voter, request: Candidacy): VoteDecision {
  const { term, votedFor } = voter.hardState;
  if (!voter.storageOk) return { reason: 'storage', hardState: null };
  if (request.term < term) return { reason: 'stale-term', hardState: null };
  const again = request.term === term && votedFor === request.incarnation;
  if (request.term === term && !again) return { reason: 'already-voted', hardState: null };
  // A candidate must not depose a live leader, so the scribe does not even adopt the candidate's term (R7, R8).
  if (voter.leaderLive) return { reason: 'leader-live', hardState: null };
  if (compareIds(request.tail, voter.tail) < 0) {
    return { reason: 'log-behind', hardState: request.term > term ? { term: request.term, votedFor: null } : null };
  }
  assert(again || request.term > term, 'a scribe votes for only one candidate in a term');
  // Vote for an incarnation, not for a worker id: a restarted worker counts as another candidate (R1).
  return { reason: 'granted', hardState: again ? null : { term: request.term, votedFor: request.incarnation } };
}

/**
 * True if the scribe that sent this probe reply might grant a vote now. In a transfer of leadership (`isTransfer`), a
 * live leader does not prevent the vote.
 */
export function couldVote({ leaderLive, storage }: ProbeReply, isTransfer: boolean): boolean {
  return (isTransfer || !leaderLive) && storage !== 'not-member';
}
