/**
 * Decides whether a scribe is ready: it is a healthy voter, follows a leader, and has caught up with the committed
 * log. A rolling restart waits for this before it stops the next scribe. The scribe learns the commit index from the
 * messages that the leader sends anyway, so the check needs no request.
 *
 * A new scribe votes as soon as the joint configuration is in its log. But the disk that it replaces counts until the
 * final configuration is committed. Losing a second disk before then could end the quorum, so the scribe is not ready.
 */
import type { ScribeCore } from '../../core/scribe/core.ts';
import type { Index } from '../../core/types.ts';
import { LOST_FILES, type ScribeStatus } from '../../net/status/status.ts';

/** After this many election timeouts of silence, the leader is assumed to be gone, or to ignore this scribe. */
const SILENCES = 4;

/** The reason that a scribe gives if it lacks only a leader. A worker can say why there is no leader. */
export const NO_LEADER_HEARD = 'this scribe hears from no leader';

type Following = ScribeCore['following'];

interface Condition extends Pick<ScribeStatus, 'state' | 'noSpace'> {
  /** True if the change that made this scribe a voter is complete and committed. */
  readonly isSettled: boolean;
  /** False if a settled voter counts as ready while it has no leader. The default is true. */
  readonly needsLeader?: boolean;
}

export class ScribeReadiness {
  /**
   * The leader's commit index at the last two calls of `sample`, the older first. To count as caught up, the scribe
   * only has to reach the older index, because under load even a healthy scribe is usually a little behind the leader.
   */
  #commitSamples: readonly Index[] = [];

  /** Records the leader's commit index. Call this every few seconds. `following` is null if there is no leader. */
  sample(following: Following): void {
    this.#commitSamples = following === null ? [] : [...this.#commitSamples.slice(-1), following.commit];
  }

  /** Discards the samples. Call this when the link to the leader breaks, because they go stale without that link. */
  forget(): void {
    this.#commitSamples = [];
  }

  /** Returns the reason why the scribe is not ready; null if it is ready. */
  whyNot(condition: Condition, following: Following, now: number): string | null {
    const { state, noSpace, isSettled, needsLeader = true } = condition;
    if (state === 'unsure') return `this scribe ${LOST_FILES}`;
    if (state !== 'ok') return `this scribe is ${state}`;
    if (noSpace) return "this scribe's disk is full";
    const isLed = following !== null && now - following.lastMessageAt <= SILENCES * following.leaderTimeoutMillis;
    if (!isLed && needsLeader) return NO_LEADER_HEARD;
    if (!isSettled) return 'the change that adds this scribe is not committed yet, so the former voters still count';
    if (!isLed) return null;
    const { agreed, commit } = following;
    const isBehind = agreed < (this.#commitSamples[0] ?? commit);
    return isBehind ? `behind: its copy is at index ${agreed}, and the log is at index ${commit}` : null;
  }
}
