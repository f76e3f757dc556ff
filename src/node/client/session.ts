/**
 * A client's session, which makes retries safe (C01). The session numbers each call that changes the state. The workers
 * remember the answer for each number. A call that is sent again is therefore not applied again, and gets its original
 * answer.
 *
 * A call is *open* while the client may still resend it. Every call carries, besides its own number, the number of the
 * oldest open call. The workers can then forget the answers to all older calls.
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

  /**
   * @param number The session's id, which is the log index of the entry that opened the session.
   * @param key The random number in that entry. It tells apart sessions that have the same id in two clusters.
   */
  constructor(number: number, key: number, now: number) {
    this.#header = { session: number, key, sequence: 1, firstOpen: 1, count: 1 };
    this.usedAt = now;
  }

  /** The number of calls from the oldest open call to the newest call. The workers must keep an answer for each. */
  get span(): number {
    return this.#next - this.#firstOpen;
  }

  /** Returns the number for a new call. Pass that number to `end` when the call's answer is no longer awaited. */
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

  /** Returns the header for a call of `count` commands. To save allocations, one object is reused for all calls. */
  header(sequence: number, count: number): SessionHeader {
    const header = this.#header;
    header.sequence = sequence;
    header.firstOpen = this.#firstOpen;
    header.count = count;
    return header;
  }
}
