/**
 * Stack traces of what a state machine has thrown, for the worker's log. Paths differ between hosts, so none of it may
 * reach a result.
 */
import { codeOfThrown, type ThrownCode } from '../../wire/thrown-error.ts';
import { MAX_ERROR_CHARACTERS, textOf } from './result-writer.ts';

/** Mapping a stack to its sources is slow, so it is done for one error of each kind in this span of the log's time. */
const SPAN_MILLIS = 60_000;
const MAX_KINDS = 32;
const NONE: readonly ThrownError[] = [];

export interface ThrownError {
  /** The log entry; null if `read` has thrown. */
  readonly index: number | null;
  readonly name: string;
  readonly code: ThrownCode | undefined;
  readonly message: string;
  /** `file:line`; null if no stack tells. */
  readonly place: string | null;
}

/** The first file and line in the stack of an error. Frames of Node itself name no file. */
const placeOf = ({ stack }: Error): string | null =>
  /^ {4}at .*?file:\/\/(\/\S+?:\d+)/m.exec(String(stack))?.[1] ?? null;

export class ThrownErrors {
  readonly #kinds = new Set<string>();
  #span = 0;
  #noted = NONE;

  /** `timestampMillis`: that of the batch that is applied next. */
  advance(timestampMillis: number): void {
    const span = Math.floor(timestampMillis / SPAN_MILLIS);
    if (span !== this.#span) this.#kinds.clear();
    this.#span = span;
  }

  /** Kinds are told apart by name and code, so that refusals that are thrown all the time do not hide a mistake. */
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
