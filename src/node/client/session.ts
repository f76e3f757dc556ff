/**
 * A client's session, which makes retries safe (C01). The session numbers each call that changes the state. The workers
 * remember the answer for each number, so a call that is sent again is not applied again, and gets its first answer.
 * Each call also carries the lowest number that is still open, which lets the workers forget the answers below it.
 */

import { assert } from '../../core/assert.ts';
import type { SessionHeader } from '../../wire/batch/session-header.ts';

export class Session {
  readonly #header: { -readonly [field in keyof SessionHeader]: SessionHeader[field] };
  #next = 1;
  /** The lowest number of a call that has not ended; equal to `#next` if all calls have ended. */
  #firstOpen = 1;
  /** The numbers above `#firstOpen` whose calls have already ended. */
  readonly #ended = new Set<number>();
  /** True if the workers have forgotten the session. */
  isExpired = false;
  /** When the last call began, in milliseconds of the client's clock. */
  usedAt: number;

  /** `number`: log index of the entry that opened the session. `key`: the random number in that entry. */
  constructor(number: number, key: number, now: number) {
    this.#header = { session: number, key, sequence: 1, firstOpen: 1, count: 1 };
    this.usedAt = now;
  }

  /** How many numbers were given out from the oldest open call on. The workers must keep an answer for each of them. */
  get span(): number {
    return this.#next - this.#firstOpen;
  }

  /** Returns the number of a new call. `end` must be called with it when the caller no longer waits. */
  begin(): number {
    return this.#next++;
  }

  /** Records that the call with this number has ended, and will not be sent again. */
  end(sequence: number): void {
    assert(sequence >= this.#firstOpen && sequence < this.#next, 'only an open call of a session can end');
    if (sequence !== this.#firstOpen) {
      this.#ended.add(sequence);
      return;
    }
    this.#firstOpen++;
    while (this.#ended.delete(this.#firstOpen)) this.#firstOpen++;
  }

  /** The header of a call of `count` commands. The same object is returned each time, to save memory. */
  header(sequence: number, count: number): SessionHeader {
    const header = this.#header;
    header.sequence = sequence;
    header.firstOpen = this.#firstOpen;
    header.count = count;
    return header;
  }
}
