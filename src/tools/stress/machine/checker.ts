/**
 * Compares the answers that callers received from a user's state machine with a local replay of the log. An
 * acknowledged call must be in the log and give the same answer in the replay. No command may be applied more often
 * than it was called. A violation throws WrongAnswer.
 */
import type { Outcome } from '../../../apps/testing/check/steps.ts';
import { WrongAnswer } from '../answers.ts';

/**
 * The outcome of the command at `index`, as a caller or the replay saw it.
 * - `command`: a hash of the command.
 * - `answer`: a hash of the result, or null if the result was too large to be delivered.
 * - `digest`: a hash of the state after the command.
 */
export type Answered = Outcome & { index: number; command: string; answer: string | null; digest?: string | undefined };

/**
 * The number of replayed entries to remember. A caller's answer may arrive after the replay has applied the command,
 * and must still be compared with the entry. This number is much larger than the replay's lead over the callers.
 */
const KEPT_ENTRIES = 20_000;

export class ReplayChecker {
  readonly counts = { replies: 0, skipped: 0 };
  /** The index of the last entry that was replayed. */
  index = 0;
  /** The outcomes of the entries up to this index were dropped or never replayed, so they cannot be compared. */
  #forgottenIndex = 0;
  /**
   * The most recently replayed entries. `isAcknowledged` is set once a call has been matched with the entry. `isWorded`
   * means that the result contains the text of an error, which may differ between processes.
   */
  readonly entries: (Answered & { isAcknowledged?: boolean; isWorded?: boolean })[] = [];
  /** The calls that were acknowledged, but that the replay has not reached yet. */
  readonly waiting = new Set<Answered>();
  /** How many more times each command may be applied, by the command's hash. */
  readonly #allowed = new Map<string, number>();

  /**
   * Adds `times` to the number of times that `command` may still be applied. Pass 1 before a call. Pass -1 when a call
   * is known not to have been executed, or when the replay applies the command.
   */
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

  /** Records a replayed entry. `isOfRun` is false if the entry was in the log before this run began. */
  replayed(entry: Answered, isOfRun: boolean): void {
    if (this.entries.push(entry) > KEPT_ENTRIES) {
      const { index, command } = this.entries.shift()!;
      this.#forgottenIndex = index;
      if (this.#allowed.get(command) === 0) this.#allowed.delete(command);
    }
    this.#advance(entry.index);
    if (isOfRun && this.#allowed.has(entry.command)) this.allow(entry.command, -1);
  }

  /** Records that the replay has jumped to the snapshot at `index`, because the entries before it were compacted. */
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
    // If the call failed, or its result quotes an error message (`isWorded`), compare only `ending` and not `answer`.
    // The wording of errors depends on the version of Node.js. See `StateMachine.comparable`.
    if (entry.ending !== ending || (entry.answer !== answer && ending !== 'failed' && !entry.isWorded))
      throw new WrongAnswer(`not deterministic: as entry ${index}, ${text}, but in a replay it ${entry.text}`);
    this.counts.replies += 1;
  }
}
