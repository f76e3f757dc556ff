/** Measures for how long a drive answers nothing, and says when that is too long. */
import { once } from 'node:events';

const CHECK_MILLIS = 250;
/** A process that was suspended, as by Ctrl+Z, has heard nothing from the drive either. It learns of that within this time. */
const SIGNAL_MILLIS = 100;

export class Stalls {
  /** The longest time between two answers so far. It includes the current silence once that is too long. */
  longestSeconds = 0;
  readonly #maxSeconds: number;
  readonly #exceeded = new AbortController();
  readonly #timer = setInterval(() => this.#check(), CHECK_MILLIS);
  #silentSince = performance.now();
  /** Set when a silence has reached the limit. It aborts `signal`, unless the process turns out to have been suspended. */
  #verdict: NodeJS.Timeout | undefined;

  readonly #onContinued = (): void => {
    clearTimeout(this.#verdict);
    this.#verdict = undefined;
    this.#silentSince = performance.now();
  };

  constructor(maxSeconds: number) {
    this.#maxSeconds = maxSeconds;
    process.on('SIGCONT', this.#onContinued);
  }

  /** Aborted when a stall has reached the limit. */
  get signal(): AbortSignal {
    return this.#exceeded.signal;
  }

  get isTooLong(): boolean {
    return this.signal.aborted || this.#verdict !== undefined;
  }

  /** Resolves when a stall has reached the limit. */
  get tooLong(): Promise<void> {
    return once(this.signal, 'abort').then(() => {});
  }

  /**
   * Notes that a journal has been opened. Opening takes many requests whose answers cannot be seen from here. So it must end
   * within the limit, but its duration counts as no stall.
   */
  begin(): void {
    this.#check();
    this.#silentSince = performance.now();
  }

  /** Notes that the drive has completed a write or a read. */
  answered(): void {
    const now = performance.now();
    this.#record((now - this.#silentSince) / 1000);
    this.#silentSince = now;
  }

  end(): void {
    clearInterval(this.#timer);
    process.off('SIGCONT', this.#onContinued);
  }

  #check(): void {
    const seconds = (performance.now() - this.#silentSince) / 1000;
    if (seconds >= this.#maxSeconds) this.#record(seconds);
  }

  #record(seconds: number): void {
    this.longestSeconds = Math.max(this.longestSeconds, seconds);
    if (seconds >= this.#maxSeconds) this.#verdict ??= setTimeout(() => this.#exceeded.abort(), SIGNAL_MILLIS);
  }
}
