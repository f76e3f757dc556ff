/** Counts what became of the calls of each command. The counts are no part of the state, and differ between workers. */
import { type Call, type CallOutcome, OUTCOME } from './calls.ts';

/** It is copied to the main thread after each run of entries, so it has no object or string for each command. */
export interface CallsReport {
  readonly name: string;
  readonly version: number;
  /** The names of the commands, joined by spaces. */
  readonly commands: string;
  /** For each command, its `COLUMNS`. */
  readonly counts: number[];
}

export interface CommandStats {
  readonly name: string;
  /** All that were answered, also repeats of an idempotency key. */
  readonly calls: number;
  /** By a `Refusal`, the schema, a reused key or a bound. */
  readonly refused: number;
  /** The handler has thrown something else. */
  readonly failed: number;
}

const RETURNED = 0;
const REFUSED = 1;
const FAILED = 2;
const COLUMNS = 3;

export class CallCounts {
  readonly report: CallsReport;
  /** Where the counts of each command begin. Names that clients make up get none. */
  readonly #starts: ReadonlyMap<string, number>;

  constructor({ name, version, commands }: { name: string; version: number; commands: object }) {
    const names = Object.keys(commands);
    this.#starts = new Map(names.map((command, position) => [command, position * COLUMNS]));
    const counts = Array.from({ length: names.length * COLUMNS }, () => 0);
    this.report = { name, version, commands: names.join(' '), counts };
  }

  add(calls: readonly Call[], outcomes: readonly CallOutcome[]): void {
    const { counts } = this.report;
    let start: number | undefined;
    for (let at = 0; at < calls.length; at++) {
      const { name } = calls[at]!;
      if (at === 0 || name !== calls[at - 1]!.name) start = this.#starts.get(name);
      const { status } = outcomes[at]!;
      if (start === undefined || status === OUTCOME.deferred) continue;
      counts[start + (status === OUTCOME.returned ? RETURNED : status === OUTCOME.failed ? FAILED : REFUSED)]!++;
    }
  }
}

export const commandStats = ({ commands, counts }: CallsReport): CommandStats[] =>
  (commands.match(/\S+/g) ?? []).map((name, position) => {
    const of = (column: number): number => counts[position * COLUMNS + column]!;
    return { name, calls: of(RETURNED) + of(REFUSED) + of(FAILED), refused: of(REFUSED), failed: of(FAILED) };
  });
