/** The request by which a scribe makes itself known to the leader, and learns whether it is a member. */
import { ScriptoriumError } from '../../base/errors.ts';
import type { Index, ScribeMember, Term } from '../../core/types.ts';
import type { JoinVerdict } from '../../core/worker/reconciler.ts';
import type { Access } from '../security.ts';
import { askOnce } from './status-queries.ts';

/** The leader's term and commit index let the scribe tell the answer of a deposed leader from a current answer. */
export interface JoinAnswer extends JoinVerdict {
  readonly term: Term;
  readonly commitIndex: Index;
}

/**
 * Asks the worker at `leader` about the scribe `member`. If `isNewcomer`, the scribe also asks to be admitted, and must
 * repeat the request every second or so until it is a member. Rejects with NOT_LEADER, with WRONG_PROTOCOL if the
 * leader is older than protocol 19, or with an error of the connection.
 */
export async function askToJoin(
  leader: string,
  access: Access,
  member: ScribeMember,
  isNewcomer: boolean,
): Promise<JoinAnswer> {
  const answer: Partial<JoinAnswer> = await askOnce(leader, access, { kind: 'askToJoin', member, isNewcomer });
  const { isMember, why, isListed, isDispensable, term, commitIndex } = answer;
  const hasFlags = [isMember, isDispensable, isListed ?? false].every((flag) => typeof flag === 'boolean');
  if (hasFlags && typeof why === 'string' && [term, commitIndex].every(Number.isSafeInteger))
    return answer as JoinAnswer;
  throw new ScriptoriumError('BAD_FRAME', `${leader} gave no valid answer to askToJoin`, { outcome: 'unknown' });
}
