/**
 * Counts, for each command of a typed state machine, how many calls returned, were refused or failed. The counts appear
 * in the worker's status. They are not replicated state, and may differ between workers.
 */
import { type Call, type CallOutcome, OUTCOME } from './calls.ts';

/**
 * The counts as the state machine's thread sends them to the worker's main thread. A report is sent whenever entries
 * were applied, so it must be cheap to copy: it has one string and one flat array, not an object per command.
 */
export interface CallsReport {
  readonly name: string;
  readonly version: number;
  /** The names of the commands, joined by spaces. */
  readonly commands: string;
  /** Three counts for each command: returned, refused and failed calls. The order is that of `commands`. */
  readonly counts: number[];
}

export interface CommandStats {
  readonly name: string;
  /** All calls that were answered, including repeats of an idempotency key. */
  readonly calls: number;
  /** The calls that ended in a `Refusal`, invalid input, a reused idempotency key or a reached limit. */
  readonly refused: number;
  /** The calls whose handler threw something other than a `Refusal`. */
  readonly failed: number;
}

const RETURNED = 0;
const REFUSED = 1;
const FAILED = 2;
const COLUMNS = 3;

export class CallCounts {
  readonly report: CallsReport;
  /** The position in `report.counts` of each command's first count. Calls of unknown commands are not counted. */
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
      if (start === undefined || status === OUTCOME.deferred || status === OUTCOME.otherCode) continue;
      counts[start + (status === OUTCOME.returned ? RETURNED : status === OUTCOME.failed ? FAILED : REFUSED)]!++;
    }
  }
}

export const commandStats = ({ commands, counts }: CallsReport): CommandStats[] =>
  (commands.match(/\S+/g) ?? []).map((name, position) => {
    const of = (column: number): number => counts[position * COLUMNS + column]!;
    return { name, calls: of(RETURNED) + of(REFUSED) + of(FAILED), refused: of(REFUSED), failed: of(FAILED) };
  });
