/**
 * Crash isolation: what a worker has learned from Redis servers that died while they were fed. The next server is fed with
 * more care.
 */
import type { Index } from '../../../core/types.ts';

export class CrashIsolation {
  #timeoutMillis: number;
  #suspects = { from: 0, to: 0 };

  /** `timeoutMillis`: how long one command of a client may take. */
  constructor(timeoutMillis: number) {
    this.#timeoutMillis = timeoutMillis;
  }

  /** How long a server that is fed may be silent. */
  get timeoutMillis(): number {
    return this.#timeoutMillis;
  }

  /** A server that is fed executes many commands without answering in between. So it may have been at work, and not hung. */
  timedOut(): void {
    this.#timeoutMillis *= 2;
  }

  /** A server has died over one of these log entries. */
  diedOver(from: Index, to: Index): void {
    this.#suspects = { from, to };
  }

  /** Whether this entry is to be fed by itself, so that the next death names the guilty one. */
  isSuspect(index: Index): boolean {
    return this.#suspects.from <= index && index <= this.#suspects.to;
  }
}
