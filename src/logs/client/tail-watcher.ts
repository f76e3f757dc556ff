/** Waits for new records. All who wait do so until the same moments, so that one query asks for many logs. */
import { pause, systemClock } from '../../base/clock.ts';
import { type ErrorCode, isScriptoriumError } from '../../errors.ts';
import { encodeTailQuery, type LogPosition, MAX_WATCHED_LOGS } from '../format/queries.ts';

/** Each pause is twice as long as the one before, from the first to the longest. */
const PAUSE_MILLIS = { first: 8, longest: 256 };
const DEADLINES: readonly ErrorCode[] = ['DEADLINE_BEFORE_SEND', 'DEADLINE_EXCEEDED'];

interface Question {
  readonly place: LogPosition;
  resolve(hasGrown: boolean): void;
  reject(error: unknown): void;
}

export class TailWatcher {
  readonly #read: (query: Uint8Array) => Promise<Uint8Array>;
  #asking: Question[] = [];

  constructor(read: (query: Uint8Array) => Promise<Uint8Array>) {
    this.#read = read;
  }

  /** Resolves when the next index of the log is not that of `place`, or at an abort. Outlives a time without a leader. */
  async wait(place: LogPosition, signal: AbortSignal | undefined): Promise<void> {
    let millis = PAUSE_MILLIS.first;
    while (signal?.aborted !== true) {
      await pause(millis - (systemClock.now() % millis));
      if ((await this.#ask(place).catch(nullIfPassing)) === true) return;
      millis = Math.min(2 * millis, PAUSE_MILLIS.longest);
    }
  }

  #ask(place: LogPosition): Promise<boolean> {
    return new Promise((resolve, reject) => {
      if (this.#asking.length === 0) systemClock.soon(() => this.#send());
      this.#asking.push({ place, resolve, reject });
    });
  }

  #send(): void {
    const asked = this.#asking;
    this.#asking = [];
    for (let start = 0; start < asked.length; start += MAX_WATCHED_LOGS) {
      const questions = asked.slice(start, start + MAX_WATCHED_LOGS);
      this.#read(encodeTailQuery(questions.map(({ place }) => place))).then(
        (answer) => {
          for (const [position, { resolve }] of questions.entries()) resolve(answer[position] === 1);
        },
        (error: unknown) => {
          for (const { reject } of questions) reject(error);
        },
      );
    }
  }
}

/** Returns null for the error of a read that can be repeated because nobody answers at the moment. Throws any other. */
export function nullIfPassing(error: unknown): null {
  if (isScriptoriumError(error) && (error.retriable || DEADLINES.includes(error.code))) return null;
  throw error;
}
