/**
 * The short way for the two events that make up nearly all of a scribe's work: the present leader continues the log with
 * commands, and they become durable. The core grants a fast path when nothing else is going on, and revokes it with its next
 * step. A fast path changes the core's own state, exactly as that step would, so the core is never behind.
 */
import type { EntryId, Index } from '../types.ts';
import type { Heard, HeardLeader, Leader } from './heard-leader.ts';
import type { ScribeLog } from './log.ts';

/** An append without `echo`, whose batches hold `count` commands of the leader's term. */
export interface Continuation extends Heard {
  readonly count: number;
}

/** What a fast path may read and change of the core, besides the log and the leader. */
export interface FastPathGrant {
  readonly commit: Index;
  committed(id: EntryId): void;
  /** Notes a completed write. Returns true if `durable` was not acknowledged before. */
  synced(durable: Index, fsyncMicros: number): boolean;
}

export class FastPath {
  readonly leader: Leader;
  readonly #log: ScribeLog;
  readonly #heard: HeardLeader;
  readonly #grant: FastPathGrant;
  #commit: Index;

  constructor(leader: Leader, log: ScribeLog, heard: HeardLeader, grant: FastPathGrant) {
    this.leader = leader;
    this.#log = log;
    this.#heard = heard;
    this.#grant = grant;
    this.#commit = grant.commit;
  }

  /** The commit index to store with this append; 0 if it tells nothing new. */
  hintOf({ commit, count }: Continuation): Index {
    const index = Math.min(commit, this.leader.matched.index + count);
    return index > this.#commit ? index : 0;
  }

  /** The journal has taken an append that follows `leader.matched`, and its hint. Both count as one write. */
  appended(append: Continuation, now: number): void {
    const { leader } = this;
    const { term } = leader;
    const index = this.hintOf(append);
    this.#heard.hear(leader, append, now);
    leader.matched = { index: leader.matched.index + append.count, term };
    this.#log.extend(append.count, term);
    if (index === 0) return;
    this.#commit = index;
    this.#grant.committed({ index, term });
  }

  /** Writes up to `write` are durable. Returns the entry to acknowledge (R14), or null if there is no new one. */
  durable(write: number, fsyncMicros: number): EntryId | null {
    this.#log.completed(write);
    const durable = this.#log.durableTail;
    return this.#grant.synced(durable.index, fsyncMicros) ? durable : null;
  }
}
