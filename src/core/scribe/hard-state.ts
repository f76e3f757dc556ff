/**
 * A scribe's term and vote. If the scribe announced either and then forgot it in a crash, it could vote twice in one
 * term. So replies that depend on them are held back here until both are durable (R3).
 */

import { assert } from '../assert.ts';
import type { Send } from '../effects.ts';
import type { HardState } from '../types.ts';
import type { ScribeLog } from './log.ts';

const NOTHING: readonly Send[] = [];

export class OwnHardState {
  readonly #log: ScribeLog;
  /** The newest term and vote, durable or not. The term never decreases, and the vote changes only with the term. */
  #current: HardState;
  /** The number that `#log` gave to the write of the current term and vote. 0 if they were recovered from disk. */
  #hardStateWrite = 0;
  /** Replies that wait until a journal write is durable, in the order of the writes. */
  #held: { write: number; send: Send }[] = [];

  constructor(log: ScribeLog, recovered: HardState) {
    this.#log = log;
    this.#current = recovered;
  }

  get current(): HardState {
    return this.#current;
  }

  get isDurable(): boolean {
    return this.#hardStateWrite <= this.#log.durableWrite;
  }

  save(hardState: HardState): void {
    assert(hardState.term > this.#current.term, 'term and vote are saved only when the term rises');
    this.retract(); // acknowledgements from the old term must no longer be sent (R4)
    this.#current = hardState;
    this.#hardStateWrite = this.#log.saveHardState(hardState);
  }

  /** Returns the reply in an array if it may be sent now. Otherwise keeps it for `release`, and returns no replies. */
  hold(send: Send): readonly Send[] {
    if (this.#hardStateWrite <= this.#log.durableWrite) return [send];
    assert((this.#held.at(-1)?.write ?? 0) <= this.#hardStateWrite, 'held replies are in the order of their writes');
    this.#held.push({ write: this.#hardStateWrite, send });
    return [];
  }

  /** Drops the held replies to appends, but keeps the held vote replies. Returns true if it dropped any. */
  retract(): boolean {
    const kept = this.#held.filter(({ send }) => send.message.kind !== 'appendReply');
    const any = kept.length < this.#held.length;
    this.#held = kept;
    return any;
  }

  /** Returns the held replies whose term and vote have become durable. */
  release(): readonly Send[] {
    if (this.#held.length === 0) return NOTHING;
    const ready = this.#held.findIndex(({ write }) => write > this.#log.durableWrite);
    return this.#held.splice(0, ready === -1 ? this.#held.length : ready).map(({ send }) => send);
  }
}
