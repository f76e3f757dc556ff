/**
 * Samples the errors that a state machine throws, with their source locations, so that the worker can log them. File
 * paths differ between hosts, so these details are kept apart from the replicated results.
 */
import { codeOfThrown, type ThrownCode } from '../../wire/thrown-error.ts';
import { MAX_ERROR_CHARACTERS, textOf } from './result-writer.ts';

/**
 * Finding the source location of an error is slow, so only one error of each kind is recorded per span of time. This is
 * the length of a span, measured by the timestamps of the log's batches.
 *
 * Two errors are of the same kind if they have the same `name` and `code`, and both come from commands or both from
 * queries.
 */
const SPAN_MILLIS = 60_000;
/**
 * Once this many kinds of error are recorded in a span, further kinds are ignored. Errors without a `code` are probably
 * bugs, so they are still recorded until there are twice as many kinds.
 */
const MAX_KINDS = 32;
const NONE: readonly ThrownError[] = [];

export interface ThrownError {
  /** The log index of the command that threw, or null if a query threw. */
  readonly index: number | null;
  readonly name: string;
  readonly code: ThrownCode | undefined;
  readonly message: string;
  /** Where the error was thrown, as `file:line`. Null if the error has no stack that names a file. */
  readonly place: string | null;
}

/** Returns the first file and line in the stack of an error. Node's own frames have no file URL, and are skipped. */
const placeOf = ({ stack }: Error): string | null =>
  /^ {4}at .*?file:\/\/(\/\S+?:\d+)/m.exec(String(stack))?.[1] ?? null;

export class ThrownErrors {
  readonly #kinds = new Set<string>();
  #span = 0;
  #noted = NONE;

  /** Advances the log time to the timestamp of the next batch. In a new span, every kind can be recorded again. */
  advance(timestampMillis: number): void {
    const span = Math.floor(timestampMillis / SPAN_MILLIS);
    if (span !== this.#span) this.#kinds.clear();
    this.#span = span;
  }

  /**
   * Records an error, unless an error of the same kind was recorded in this span. Each kind is sampled separately, so
   * that a frequent, intended error does not hide a rare bug.
   */
  note(thrown: unknown, index: number | null): void {
    try {
      const isError = thrown instanceof Error;
      const name = isError ? String(thrown.name).slice(0, MAX_ERROR_CHARACTERS) : typeof thrown;
      const code = codeOfThrown(thrown);
      const kind = `${index === null} ${name} ${code}`;
      if (this.#kinds.has(kind) || this.#kinds.size >= (code === undefined ? 2 : 1) * MAX_KINDS) return;
      this.#kinds.add(kind);
      const message = textOf(thrown).slice(0, MAX_ERROR_CHARACTERS);
      if (this.#noted.length < 2 * MAX_KINDS)
        this.#noted = [...this.#noted, { index, name, code, message, place: isError ? placeOf(thrown) : null }];
    } catch {
      // A getter of the thrown value has thrown. That must not end the thread for the sake of a log line.
    }
  }

  take(): readonly ThrownError[] {
    const noted = this.#noted;
    this.#noted = NONE;
    return noted;
  }
}
