/**
 * Linearizable reads at a worker that does not lead (R20). The worker asks the leader which index it must apply first.
 * If the link to that leader closes or is replaced, the answer may never come, so the read is refused.
 */
import { type IndexReply, type PeerKey, workerKey } from '../messages.ts';
import type { WorkerState } from './state.ts';

export class ForwardedReads {
  readonly #state: WorkerState;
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
    this.#asked.set(request, key);
    this.#state.send(key, { kind: 'indexRequest', request });
  }

  receive(from: PeerKey, { request, index }: IndexReply): void {
    if (this.#asked.get(request) !== from) return;
    this.#asked.delete(request);
    if (index === null) this.#state.refuseRead(request);
    else this.#state.readable(request, index);
  }

  refuse(leader: PeerKey): void {
    for (const [request, asked] of this.#asked) {
      if (asked !== leader) continue;
      this.#asked.delete(request);
      this.#state.refuseRead(request);
    }
  }
}
