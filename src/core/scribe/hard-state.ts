/** A scribe's term and vote. Replies that depend on them are held back until both are durable (R3). */

import type { Send } from '../effects.ts';
import type { HardState } from '../types.ts';
import type { ScribeLog } from './log.ts';

const NOTHING: readonly Send[] = [];

export class OwnHardState {
  readonly #log: ScribeLog;
  #current: HardState;
  /** Number of the journal write that stores the current term and vote. 0 if they were recovered from disk. */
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
    // After the term rises, the scribe must not acknowledge entries in the old term (R4).
    if (hardState.term > this.#current.term) this.retract();
    this.#current = hardState;
    this.#hardStateWrite = this.#log.saveHardState(hardState);
  }

  hold(send: Send): readonly Send[] {
    if (this.#hardStateWrite <= this.#log.durableWrite) return [send];
    this.#held.push({ write: this.#hardStateWrite, send });
    return [];
  }

  retract(): boolean {
    const kept = this.#held.filter(({ send }) => send.message.kind !== 'appendReply');
    const any = kept.length < this.#held.length;
    this.#held = kept;
    return any;
  }

  release(): readonly Send[] {
    if (this.#held.length === 0) return NOTHING;
    const ready = this.#held.findIndex(({ write }) => write > this.#log.durableWrite);
    return this.#held.splice(0, ready === -1 ? this.#held.length : ready).map(({ send }) => send);
  }
}
