/**
 * Log entries that end the state machine. If one does so again and again, the worker stops before it, but goes on to lead
 * and to store the log. An operator can have all workers skip the entry (R33). The same goes for a state hash that this worker's
 * state does not match.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import type { Index } from '../../../core/types.ts';
import { WRONG_MACHINE } from '../../../net/status/status.ts';

export class PoisonEntries {
  readonly #skipped = new Set<Index>();
  #stuckAt: Index | null = null;
  #cause = '';
  #maySkip = true;
  #isDiverged = false;
  /** The snapshot from which the state was built that has differed from a state hash; 0 for none. */
  #divergedFrom: Index = 0;
  /** For each skipped entry, the one that has ordered it. */
  readonly #skippedBy = new Map<Index, Index>();
  /** When a worker with an engine may next ask for a snapshot that repairs its state, on the monotonic clock. */
  nextRepairAt = Number.NEGATIVE_INFINITY;

  get skipped(): ReadonlySet<Index> {
    return this.#skipped;
  }

  /** The entry before which this worker has stopped; null if there is none. */
  get stuckAt(): Index | null {
    return this.#stuckAt;
  }

  /**
   * Does nothing if the entry is skipped: the state machine may have died over it while the order to skip it came. Without
   * `maySkip`, the fault is this worker's own, and no order to skip the entry is accepted.
   */
  stopBefore(index: Index, cause: string, maySkip = true): void {
    if (this.#skipped.has(index)) return;
    this.#stuckAt = index;
    this.#cause = cause;
    this.#maySkip = maySkip;
    this.#isDiverged = false;
  }

  /** Stops before the state hash in the entry `index`. The state that differs was built from the snapshot up to `start`. */
  diverged(index: Index, cause: string, start: Index): void {
    this.#divergedFrom = start;
    this.stopBefore(index, cause);
    this.#isDiverged = true;
  }

  /** How the state differs from the state hash before which this worker has stopped; null if it has stopped before none. */
  get divergence(): string | null {
    return this.#stuckAt !== null && this.#isDiverged ? this.#cause : null;
  }

  /** The state hashes from a skipped entry up to its order tell of a state that was given up. */
  voidsStateHash(index: Index): boolean {
    for (const [skipped, order] of this.#skippedBy) if (skipped <= index && index < order) return true;
    return false;
  }

  /** Whether a snapshot up to `index` may get this worker going. What a state hash finds wrong may lie anywhere before it. */
  isHelpedBy(index: Index): boolean {
    return this.#stuckAt !== null && (this.#stuckAt <= index || (this.#isDiverged && this.#divergedFrom < index));
  }

  /** The state machine was restored from a snapshot up to this entry. */
  passed(index: Index): void {
    if (this.isHelpedBy(index)) this.#stuckAt = null;
  }

  /** `order`: the entry that orders it. Returns false if the entry was to be skipped already. */
  skip(index: Index, order = index + 1): boolean {
    if (this.#skipped.has(index)) return false;
    this.#skipped.add(index);
    this.#skippedBy.set(index, order);
    if (this.#stuckAt === index || (this.#isDiverged && this.voidsStateHash(this.#stuckAt ?? 0))) this.#stuckAt = null;
    return true;
  }

  /** Why this worker may not have the entry skipped; null if it may, as it has stopped before that very entry. */
  whyNotSkip(index: Index): ScriptoriumError | null {
    const at = this.#stuckAt;
    if (at === index)
      return this.#maySkip
        ? null
        : new ScriptoriumError('CHANGE_REFUSED', `nothing is wrong with the entry: ${this.#cause}`);
    const reason =
      at === null ? 'this worker has not stopped, so there is nothing to skip' : `it has stopped before entry ${at}`;
    return new ScriptoriumError('CHANGE_REFUSED', reason);
  }

  /** The entries to skip among these; undefined if there are none. */
  skippedIn(from: Index, to: Index): readonly Index[] | undefined {
    if (this.#skipped.size === 0) return undefined;
    const found = [...this.#skipped].filter((index) => from <= index && index <= to);
    return found.length > 0 ? found : undefined;
  }

  /** Why this worker serves nothing; null if it does. */
  get unavailableReason(): ScriptoriumError | null {
    const at = this.#stuckAt;
    if (at === null) return null;
    if (!this.#maySkip) return new ScriptoriumError('HALTED', `${WRONG_MACHINE}: ${this.#cause}`);
    if (this.#isDiverged) {
      const remedy = `have a worker that gives the logged answers take a snapshot, or accept other answers with \`scriptorium skip --index ${at}\``;
      return new ScriptoriumError('HALTED', `${this.#cause}; ${remedy}`);
    }
    const remedy = `have it skipped with \`scriptorium skip --index ${at}\`, or correct what is named here`;
    const message = `the state machine does not get past the entry at index ${at} (${this.#cause}); ${remedy}`;
    return new ScriptoriumError('HALTED', message);
  }
}
