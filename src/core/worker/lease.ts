/**
 * A leader's lease (R22): while it lasts, no other leader can be elected, so reads need no quorum.
 *
 * The leader numbers its heartbeats, and calls that number the round (read-index.ts). A scribe that answers a heartbeat
 * promises not to vote for another worker for `leaseMillis`. The leader has a lease while a commit quorum is bound by
 * such promises. The leader counts that time from when it sent the heartbeat, not from when the answer arrived.
 */
import { assert } from '../assert.ts';
import type { WorkerOptions } from '../effects.ts';

export class Lease {
  /** Duration of the lease on the leader's clock. Less than `leaseMillis`, because a scribe's clock may run faster. */
  readonly #spanMillis: number;
  /** The recent heartbeats, oldest first. */
  #rounds: { readonly round: number; readonly sentAt: number }[] = [];

  constructor({ leaseMillis, clockDrift }: WorkerOptions) {
    this.#spanMillis = (leaseMillis * (1 - clockDrift)) / (1 + clockDrift);
  }

  get isOn(): boolean {
    return this.#spanMillis > 0;
  }

  /**
   * Records that the heartbeat `round` is sent at the time `now`. Call this before sending the heartbeat, so that the
   * lease expires before any scribe's promise does.
   */
  begin(round: number, now: number): void {
    assert(round > (this.#rounds.at(-1)?.round ?? 0), 'each renewal of a lease has a higher round number');
    this.#rounds = this.#rounds.filter(({ sentAt }) => now < sentAt + this.#spanMillis);
    this.#rounds.push({ round, sentAt: now });
  }

  /** True if a scribe that has answered the heartbeat `round` is still bound by its promise at the time `now`. */
  isBound(round: number, now: number): boolean {
    const newest = this.#rounds.findLast((begun) => begun.round <= round);
    return newest !== undefined && now < newest.sentAt + this.#spanMillis;
  }
}
