/** Compares what callers and workers say with a replay of the log. Throws WrongAnswer. */
import type { Outcome } from '../../../apps/testing/check/steps.ts';
import { WrongAnswer } from '../answers.ts';

/** `command`, `answer`: hashes; the latter is null if it was too large to arrive. `digest`: of the state afterwards. */
export type Answered = Outcome & { index: number; command: string; answer: string | null; digest?: string | undefined };

/** Many more than are applied while one call waits. */
const KEPT_ENTRIES = 20_000;

export class ReplayChecker {
  readonly counts = { replies: 0, skipped: 0 };
  /** How far the replay has come. */
  index = 0;
  /** It is not known what the entries up to here have done. */
  #forgottenIndex = 0;
  readonly entries: (Answered & { isAcknowledged?: boolean; isWorded?: boolean })[] = [];
  /** Acknowledged, and not replayed yet. */
  readonly waiting = new Set<Answered>();
  /** How often each command may still be applied. */
  readonly #allowed = new Map<string, number>();

  /** `times`: 1 before a call, and -1 when it is said not to have been executed. */
  allow(command: string, times: number): void {
    const left = (this.#allowed.get(command) ?? 0) + times;
    if (left < 0) throw new WrongAnswer(`by entry ${this.index}, a command was applied more often than it was called`);
    this.#allowed.set(command, left);
  }

  acknowledged(call: Answered): void {
    if (call.index > this.index) this.waiting.add(call);
    else if (call.index <= this.#forgottenIndex) this.counts.skipped += 1;
    else this.#compare(call);
  }

  /** `isOfRun`: it was not in the log before the first call. */
  replayed(entry: Answered, isOfRun: boolean): void {
    if (this.entries.push(entry) > KEPT_ENTRIES) {
      const { index, command } = this.entries.shift()!;
      this.#forgottenIndex = index;
      if (this.#allowed.get(command) === 0) this.#allowed.delete(command);
    }
    this.#advance(entry.index);
    if (isOfRun && this.#allowed.has(entry.command)) this.allow(entry.command, -1);
  }

  /** The log was compacted before the replay had read it. */
  restored(index: number): void {
    this.entries.length = 0;
    this.#forgottenIndex = index;
    this.#advance(index);
  }

  #advance(index: number): void {
    this.index = index;
    for (const call of this.waiting) if (call.index <= index && this.waiting.delete(call)) this.acknowledged(call);
  }

  #compare({ index, command, ending, answer, text }: Answered): void {
    const entry = this.entries.findLast((one) => one.index === index);
    if (entry?.command !== command || entry.isAcknowledged)
      throw new WrongAnswer(`${text} as entry ${index}, but the log does not have that call: it is lost`);
    entry.isAcknowledged = true;
    if (answer === null) return;
    // Versions of Node.js word their errors differently; see `StateMachine.comparable`.
    if (entry.ending !== ending || (entry.answer !== answer && ending !== 'failed' && !entry.isWorded))
      throw new WrongAnswer(`not deterministic: as entry ${index}, ${text}, but in a replay it ${entry.text}`);
    this.counts.replies += 1;
  }
}
