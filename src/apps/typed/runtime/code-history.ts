/**
 * Remembers which code the log names now, and which earlier code led to it. Callers need both during a rolling deploy
 * (../client/code-check.ts):
 * - A caller decides whether a call means the same to the running code as to the caller's own code. A deploy may come
 *   between that decision and the call. So the call names the code for which it was decided, and runs only under it.
 * - A caller whose own code is in the history is an old caller. Its calls need no comparison.
 *
 * A rollback removes the abandoned code from the history, so that its callers count as new again. The history is part
 * of the snapshot, because an old caller may start long after its code has run. For each code, oldest first, it has
 * the id (`u8 length` and ASCII) and the `u32` version of the machine's state.
 */

import * as codec from '../../../wire/codec.ts';
import { type Call, codeIdOf, OUTCOME } from '../format/calls.ts';
import { outcomeOf } from './outcomes.ts';

/** Older code is forgotten. Its callers count as new, so they are served only by handlers of the same revision. */
const MAX_CODES = 32;
const CODE_ID = /^[0-9a-f]+$/;

export const OTHER_CODE = outcomeOf(OUTCOME.otherCode, 'other code runs');

const { ascii, repeated, struct, u32 } = codec;
/** The history in a snapshot. It extends to the end of its piece. */
export const CODES = repeated(struct({ id: ascii(CODE_ID), version: u32 }));
type Codes = codec.ValueOf<typeof CODES>;

export class CodeHistory {
  readonly #version: number;
  #codes: Codes = [];

  /** `version` is that of the machine's definition. */
  constructor(version: number) {
    this.#version = version;
  }

  /** The ids, oldest first. The last id is that of the running code. */
  get ids(): string[] {
    return this.#codes.map(({ id }) => id);
  }

  /** Whether the call may run under the running code. A machine that runs without a log admits every call. */
  admits(call: Call | undefined): boolean {
    const wanted = call?.annotations?.code;
    return wanted === undefined || wanted === (this.#codes.at(-1)?.id ?? wanted);
  }

  /** Records that the log names the code with this hash from now on. */
  add(hash: string): void {
    const id = codeIdOf(hash);
    const earlierRun = this.#codes.findIndex((code) => code.id === id);
    // A rollback may bring the old source back under a new hash. The version still shows which code was abandoned.
    const before = earlierRun < 0 ? this.#codes : this.#codes.slice(0, earlierRun);
    const kept = before.filter(({ version }) => version <= this.#version);
    this.#codes = [...kept, { id, version: this.#version }].slice(-MAX_CODES);
  }

  /** The history as it is now. A later change does not affect the result. */
  get codes(): Codes {
    return this.#codes;
  }

  /** Takes the history from a snapshot. */
  restore(codes: Codes): void {
    const announced = this.#codes.at(-1);
    this.#codes = codes;
    if (announced !== undefined) this.add(announced.id);
  }
}
