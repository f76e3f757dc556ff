/**
 * A client's session. It numbers the calls that change something, so that a call can be sent again if its answer is
 * lost: the workers apply it once, and answer it each time with its first answer (C01).
 */
import type { SessionHeader } from '../../wire/batch/session-header.ts';

export class Session {
  readonly #header: { -readonly [field in keyof SessionHeader]: SessionHeader[field] };
  #next = 1;
  /** Lowest number of a call that has not ended, and the numbers of later calls that have. */
  #firstOpen = 1;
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

  /** Numbers between the oldest open call and the next one. The workers keep an answer for each. */
  get span(): number {
    return this.#next - this.#firstOpen;
  }

  /** Returns the number of a new call. `end` must be called with it when the caller no longer waits. */
  begin(): number {
    return this.#next++;
  }

  end(sequence: number): void {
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
