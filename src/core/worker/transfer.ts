/**
 * Hands leadership to another worker (Raft thesis §3.10). The leader stops taking proposals, waits until the other
 * worker has the whole log, and tells it to start an election. Scribes vote in that election even though the current
 * leader is still alive (R8).
 *
 * If the other worker is not elected within one election timeout, the leader takes proposals again (P38). This is safe
 * even if the other worker wins later, because the old leader then has a lower term and can commit nothing more.
 */

import { assert } from '../assert.ts';
import { type PeerKey, workerKey } from '../messages.ts';
import type { Incarnation } from '../types.ts';
import type { Followers } from './followers.ts';
import type { WorkerState } from './state.ts';

interface PendingTransfer {
  readonly request: number;
  readonly to: PeerKey;
  readonly deadline: number;
  /** True once the other worker was told to start its election. */
  isRequestSent: boolean;
}

export class Transfer {
  readonly #state: WorkerState;
  readonly #followers: Followers;
  #pendingTransfer: PendingTransfer | null = null;
  #wasOffered = false;
  /** Workers that were asked to take over and did not. */
  readonly #unwilling = new Set<PeerKey>();

  constructor(state: WorkerState, followers: Followers) {
    this.#state = state;
    this.#followers = followers;
  }

  get underWay(): boolean {
    return this.#pendingTransfer !== null;
  }

  /**
   * True once this leader has told a worker to start an election, even if that transfer has since failed. Scribes vote
   * in such an election although this leader is alive, so that worker may still win at any time. This leader must
   * therefore not rely on its lease any more (R22).
   */
  get wasOffered(): boolean {
    return this.#wasOffered;
  }

  get wakeAt(): number {
    return this.#pendingTransfer?.deadline ?? Number.POSITIVE_INFINITY;
  }

  /** Starts a transfer to the worker `to`, or to the most up-to-date learner if `to` is null. */
  begin(request: number, to: Incarnation | null): void {
    const key = to === null ? this.#choose() : workerKey(to);
    if (this.#pendingTransfer !== null || key === null || !this.#followers.learners.has(key)) {
      const reason =
        this.#pendingTransfer === null
          ? 'no such worker follows the leader'
          : 'a transfer of leadership is already in progress';
      this.#state.answerTransfer({ request, outcome: 'refused', reason });
      return;
    }
    const { now, options } = this.#state;
    this.#pendingTransfer = {
      request,
      to: key,
      deadline: now + options.electionTimeoutMinMillis,
      isRequestSent: false,
    };
    // The chosen learner may be reading the log from the scribes, which give it only committed entries. It needs the
    // whole log to take over, so from now on the leader sends it the entries directly.
    this.#followers.feed(key);
    this.#followers.hurry(key);
    this.advance();
  }

  /** Picks the most up-to-date learner. A learner that failed to take over is asked again only after all others. */
  #choose(): PeerKey | null {
    const willing = this.#followers.furthestLearner(this.#unwilling);
    if (willing !== null) return willing;
    this.#unwilling.clear();
    return this.#followers.furthestLearner(this.#unwilling);
  }

  /** Tells the other worker to start its election, as soon as it has the whole log. */
  advance(): void {
    const pendingTransfer = this.#pendingTransfer;
    const { log, term, identity, commit } = this.#state;
    if (
      pendingTransfer === null ||
      pendingTransfer.isRequestSent ||
      this.#followers.acknowledgedBy(pendingTransfer.to).index < log.tail.index
    )
      return;
    // Wait until all bulk batches are committed. The other worker has only their stubs, and could not replicate them.
    if (log.between(commit, log.tail.index).some(({ stub }) => stub !== undefined)) return;
    assert(this.#followers.learners.has(pendingTransfer.to), 'leadership is handed only to a connected learner');
    pendingTransfer.isRequestSent = true;
    this.#wasOffered = true;
    this.#state.send(pendingTransfer.to, { kind: 'takeOver', term, incarnation: identity.incarnation, tail: log.tail });
  }

  linkDown(key: PeerKey): void {
    if (this.#pendingTransfer?.to === key) this.#end('kept', 'the other worker is gone; this one remains the leader');
  }

  tick(): void {
    if (this.#state.now < this.wakeAt) return;
    this.#end('kept', 'the other worker did not take over in time; this one remains the leader');
  }

  /** Reports a pending transfer as done. Called when this worker stops leading. */
  resign(): void {
    this.#end('done', '');
  }

  /** Gives up a pending transfer, although this worker remains the leader. */
  abandon(reason: string): void {
    this.#end('kept', reason);
  }

  #end(outcome: 'done' | 'kept', reason: string): void {
    if (this.#pendingTransfer === null) return;
    this.#state.answerTransfer({ request: this.#pendingTransfer.request, outcome, reason });
    this.#unwilling.add(this.#pendingTransfer.to);
    this.#pendingTransfer = null;
  }
}
