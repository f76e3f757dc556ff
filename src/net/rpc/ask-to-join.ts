/** The request by which a scribe makes itself known to the leader, and learns whether it is a member. */
import { ScriptoriumError } from '../../base/errors.ts';
import type { EntryId, Index, ScribeMember, Term } from '../../core/types.ts';
import type { JoinVerdict } from '../../core/worker/reconciler.ts';
import type { Access } from '../security.ts';
import { askOnce } from './status-queries.ts';

export interface JoinRequest {
  readonly member: ScribeMember;
  /** True if the scribe has never voted, so that it may be admitted with its disk. */
  readonly isNewcomer: boolean;
  /** The last entry that the scribe knows to be committed. */
  readonly committed: EntryId;
}

/** The leader's term and commit index let the scribe tell the answer of a deposed leader from a current answer. */
export interface JoinAnswer extends JoinVerdict {
  readonly term: Term;
  readonly commitIndex: Index;
  /**
   * True if the entry `committed` is part of the cluster's history, as far as the leader can tell. The leader checks
   * that only for a removed scribe that is listed and dispensable, and answers false to all other scribes.
   */
  readonly sharesHistory: boolean;
}

/** Asks the worker at `leader` where a scribe stands. Rejects with NOT_LEADER, or with an error of the connection. */
export async function askToJoin(leader: string, access: Access, request: JoinRequest): Promise<JoinAnswer> {
  const answer: Partial<JoinAnswer> = await askOnce(leader, access, { kind: 'askToJoin', ...request });
  const { isMember, isReady, why, isListed, isDispensable, sharesHistory, term, commitIndex } = answer;
  const hasFlags = [isMember, isDispensable, sharesHistory, isListed ?? false, isReady ?? false].every(
    (flag) => typeof flag === 'boolean',
  );
  if (
    hasFlags &&
    typeof why === 'string' &&
    typeof (answer.shardLag ?? '') === 'string' &&
    [term, commitIndex].every(Number.isSafeInteger)
  )
    return answer as JoinAnswer;
  throw new ScriptoriumError('BAD_FRAME', `${leader} gave no valid answer to askToJoin`, { outcome: 'unknown' });
}
