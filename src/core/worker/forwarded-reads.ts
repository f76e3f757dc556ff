/**
 * Handles linearizable reads on a worker that does not lead (R20). The worker asks the leader for the read index, up to
 * which it must apply the log before it answers. If the link to that leader closes or is replaced, the leader's reply
 * may never come, so the read is refused.
 */
import { assert } from '../assert.ts';
import { type IndexReply, type PeerKey, workerKey } from '../messages.ts';
import type { WorkerState } from './state.ts';

export class ForwardedReads {
  readonly #state: WorkerState;
  /** For each unanswered request number, the leader that was asked. */
  readonly #asked = new Map<number, PeerKey>();

  constructor(state: WorkerState) {
    this.#state = state;
  }

  ask(request: number): void {
    const { leader } = this.#state;
    const key = leader === null ? null : workerKey(leader.identity.incarnation);
    if (key === null || !this.#state.linked(key)) {
      this.#state.refuseRead(request);
      return;
    }
    assert(this.#state.role !== 'leader', 'a leader asks no other worker for a read index');
    this.#asked.set(request, key);
    this.#state.send(key, { kind: 'indexRequest', request });
  }

  receive(from: PeerKey, { request, index }: IndexReply): void {
    if (this.#asked.get(request) !== from) return;
    this.#asked.delete(request);
    if (index === null) this.#state.refuseRead(request);
    else this.#state.readable(request, index);
  }

  /** Refuses all reads that are waiting for a reply from `leader`. */
  refuse(leader: PeerKey): void {
    for (const [request, asked] of this.#asked) {
      if (asked !== leader) continue;
      this.#asked.delete(request);
      this.#state.refuseRead(request);
    }
  }
}
