/**
 * The leader's part in a membership change (P27). The leader runs one change at a time. Each step of a change is a
 * configuration entry, which is appended once the previous step is committed. A new leader completes any change that it
 * finds unfinished in its log.
 *
 * A leader appends no step until it has committed an entry of its own term. Otherwise, two successive leaders could
 * each start a change, and end up with configurations whose quorums do not overlap.
 */
import { assert } from '../assert.ts';
import { isSingleEntryChange, isStable, type MembershipChange, nextStep, planChange } from '../membership.ts';
import { CHANGE_UNDER_WAY } from '../shards.ts';
import type { Configuration, Index, StorageUuid } from '../types.ts';
import type { WorkerState } from './state.ts';

export class Reconfiguration {
  readonly #state: WorkerState;
  /** Index of the no-op that starts this leader's term. */
  readonly #firstOfTerm: Index;
  /** The ids of the requests that will be answered when the change in progress is complete and committed. */
  #waiting: number[] = [];
  /** Requests whose change needs only one entry, such as a new address. They are answered when that entry commits. */
  #waitingForCommit: number[] = [];
  /**
   * The commit index at the last `tick`. A joining scribe gets its vote only when its log has reached this index, which
   * shows that it keeps up with the leader.
   */
  #keepsUpAt = Number.POSITIVE_INFINITY;

  constructor(state: WorkerState, firstOfTerm: Index) {
    this.#state = state;
    this.#firstOfTerm = firstOfTerm;
  }

  /** Handles a request for a change. Returns the configuration to append for it, or null if there is none. */
  request(request: number, change: MembershipChange): Configuration | null {
    const { commit, configuration } = this.#state;
    if (commit < this.#firstOfTerm) {
      this.#state.answerChange({ request, outcome: 'not-leader', reason: 'the leader has only just been elected' });
      return null;
    }
    const isSingleEntry = isSingleEntryChange(configuration.configuration, change);
    const plan = planChange(configuration.configuration, change);
    if (plan.kind === 'refused' || (plan.kind === 'append' && configuration.id.index > commit)) {
      const reason = plan.kind === 'refused' ? plan.reason : CHANGE_UNDER_WAY;
      this.#state.answerChange({ request, outcome: 'refused', reason });
      return null;
    }
    if (isSingleEntry) this.#waitingForCommit.push(request);
    else {
      // Refuse the waiting requests, if any, because the new configuration cancels their change. Only the removal of a
      // joining scribe can cancel a change (see `planChange`).
      if (plan.kind === 'append') this.#answer('refused', 'the change was cancelled');
      this.#waiting.push(request);
    }
    if (plan.kind === 'append') return plan.configuration;
    this.#answerDone();
    return null;
  }

  tick(): void {
    this.#keepsUpAt = this.#state.commit;
  }

  /** Answers the requests that are done. Returns the next configuration to append, or null if none is due. */
  next(matchOf: (storageUuid: StorageUuid) => Index): Configuration | null {
    const { commit, configuration } = this.#state;
    const { id, configuration: newest } = configuration;
    if (commit < this.#firstOfTerm || commit < id.index) return null;
    if (this.#waiting.length > 0 || this.#waitingForCommit.length > 0) this.#answerDone();
    if (isStable(newest)) return null;
    return nextStep(newest, (uuid) => matchOf(uuid) >= Math.max(id.index, this.#keepsUpAt));
  }

  resign(): void {
    this.#waiting.push(...this.#waitingForCommit);
    this.#waitingForCommit = [];
    this.#answer('unknown', 'leadership ended; the next leader continues the change');
  }

  #answerDone(): void {
    const { commit, configuration } = this.#state;
    if (commit < configuration.id.index) return;
    for (const request of this.#waitingForCommit) this.#state.answerChange({ request, outcome: 'done', reason: '' });
    this.#waitingForCommit = [];
    if (isStable(configuration.configuration)) this.#answer('done', '');
  }

  #answer(outcome: 'done' | 'refused' | 'unknown', reason: string): void {
    assert(outcome !== 'done' || isStable(this.#state.configuration.configuration), 'a change is done only at its end');
    for (const request of this.#waiting) this.#state.answerChange({ request, outcome, reason });
    this.#waiting = [];
  }
}
