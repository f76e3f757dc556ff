/**
 * ReadIndex (R19). A leader may have been deposed without knowing it, and would then serve stale data. So after a read
 * arrives, the leader asks the scribes whether it still leads, and serves the read only once a commit quorum has
 * confirmed that. Each such check is a numbered round. Reads that arrive during a round all share the next round.
 */
import { assert } from '../assert.ts';
import type { PeerKey } from '../messages.ts';
import type { Index } from '../types.ts';

/** A linearizable read. `from` is the learner that asked the leader (R20), or null for a read on this worker. */
export interface ReadRequest {
  readonly kind: 'read';
  readonly from: PeerKey | null;
  readonly request: number;
}

/**
 * A leader's intention to admit a new scribe, which means to tell the scribe that it is a member. Like a read, this
 * must wait for a round, because a deposed leader must not admit anyone (R26). If the scribe reconnects, the leader
 * makes a new `Admission` with a new `number`, and ignores the old one.
 */
export interface Admission {
  readonly kind: 'admission';
  readonly nonVoter: PeerKey;
  readonly number: number;
}

/** A request that only the current leader may grant. It waits until a quorum confirms that this worker still leads. */
export type LeaderRequest = ReadRequest | Admission;

export class ReadIndex {
  /** Requests that arrived after the current round began. They need the next round. */
  #waiting: LeaderRequest[] = [];
  /** The round that awaits its quorum: its number, the commit index when it began, and its requests. */
  #asked: { round: number; index: Index; requests: readonly LeaderRequest[] } | null = null;
  #round: number;

  /**
   * `round` is the last round already used in this term, or 0. New rounds get higher numbers, so that an answer to an
   * old round cannot confirm them.
   */
  constructor(round: number) {
    this.#round = round;
  }

  /** The number of the newest round. Every append carries it. An answer to a round also confirms all earlier rounds. */
  get round(): number {
    return this.#round;
  }

  /** True while reads wait for the answers to a round. */
  get isAsking(): boolean {
    return this.#asked !== null;
  }

  /** Starts a round for which no read is waiting. The answers to that round renew the lease (R22). */
  renew(): number {
    return ++this.#round;
  }

  add(request: LeaderRequest): void {
    this.#waiting.push(request);
  }

  /**
   * Begins a round if requests are waiting and no earlier requests await confirmation. Returns true if it began a
   * round. The caller must then ask the scribes.
   */
  begin(commit: Index): boolean {
    if (this.#asked !== null || this.#waiting.length === 0) return false;
    this.#asked = { round: ++this.#round, index: commit, requests: this.#waiting };
    this.#waiting = [];
    return true;
  }

  /**
   * Ends the current round if `isConfirmed` says that a quorum has answered it. Returns the round's requests and their
   * read index, or null if no round has ended.
   */
  confirm(isConfirmed: (round: number) => boolean): { index: Index; requests: readonly LeaderRequest[] } | null {
    const asked = this.#asked;
    if (asked === null || !isConfirmed(asked.round)) return null;
    assert(asked.round <= this.#round, 'only a round that has begun is confirmed');
    this.#asked = null;
    return asked;
  }

  /** Forgets all requests, and returns the reads among them, which the caller must refuse. */
  abandon(): readonly ReadRequest[] {
    const requests = [...(this.#asked?.requests ?? []), ...this.#waiting];
    this.#asked = null;
    this.#waiting = [];
    return requests.filter((request) => request.kind === 'read');
  }
}
