/**
 * ReadIndex (R19): a leader serves a read at its commit index only after a commit quorum, asked after the read arrived,
 * has confirmed that it still leads. Only one round of questions runs at a time, so many reads share its cost.
 */
import type { PeerKey } from '../messages.ts';
import type { Index } from '../types.ts';

/** A linearizable read. `from` is the learner that asked the leader (R20), or null for a read on this worker. */
export interface ReadRequest {
  readonly kind: 'read';
  readonly from: PeerKey | null;
  readonly request: number;
}

/** A new scribe that waits to be told that it is a member (R26). `number` identifies the current link to it. */
export interface Admission {
  readonly kind: 'admission';
  readonly nonVoter: PeerKey;
  readonly number: number;
}

/** A request that only the current leader may grant. It waits until a quorum confirms that this worker still leads. */
export type LeaderRequest = ReadRequest | Admission;

export class ReadIndex {
  #waiting: LeaderRequest[] = [];
  #asked: { round: number; index: Index; requests: readonly LeaderRequest[] } | null = null;
  #round: number;

  /** `round`: this term's last ReadIndex round, or 0. New rounds get higher numbers, so old answers do not count. */
  constructor(round: number) {
    this.#round = round;
  }

  /** Number of the newest ReadIndex round. Every append carries it. An answer also confirms all earlier rounds. */
  get round(): number {
    return this.#round;
  }

  /** True while reads wait for the answers to a round. */
  get isAsking(): boolean {
    return this.#asked !== null;
  }

  /** Start a ReadIndex round although no read waits for it. Its answers renew the lease (R22). */
  renew(): number {
    return ++this.#round;
  }

  add(request: LeaderRequest): void {
    this.#waiting.push(request);
  }

  /** Returns true if a new ReadIndex round is needed because reads wait. The caller must then ask the scribes. */
  begin(commit: Index): boolean {
    if (this.#asked !== null || this.#waiting.length === 0) return false;
    this.#asked = { round: ++this.#round, index: commit, requests: this.#waiting };
    this.#waiting = [];
    return true;
  }

  confirm(isConfirmed: (round: number) => boolean): { index: Index; requests: readonly LeaderRequest[] } | null {
    const asked = this.#asked;
    if (asked === null || !isConfirmed(asked.round)) return null;
    this.#asked = null;
    return asked;
  }

  abandon(): readonly ReadRequest[] {
    const requests = [...(this.#asked?.requests ?? []), ...this.#waiting];
    this.#asked = null;
    this.#waiting = [];
    return requests.filter((request) => request.kind === 'read');
  }
}
