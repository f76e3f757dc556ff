/**
 * Tracks poison entries: log entries that kill the state machine. If an entry does so repeatedly, the worker stops
 * applying just before that entry, and is then "stuck". It can still lead and commit, so an operator can order all
 * workers to skip the entry (R33).
 *
 * A worker also stops before an entry in two other cases:
 *
 * - The entry holds the leader's state hash, and the worker's own hash differs. The worker's state has then "diverged".
 * - The entry is a code upgrade whose code the worker does not have.
 *
 * A worker keeps one `PoisonEntries` across all restarts of its state machine.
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
  /** Index of the snapshot from which the diverged state was built; 0 if it was built from the log alone. */
  #divergedFrom: Index = 0;
  /** Maps the index of each skipped entry to the index of the entry that ordered the skip. */
  readonly #skippedBy = new Map<Index, Index>();
  /**
   * A worker that runs an engine, such as Redis, repairs a diverged state by asking the leader for a snapshot. This is
   * the earliest time of the next such request, on the monotonic clock.
   */
  nextRepairAt = Number.NEGATIVE_INFINITY;
  /** The flag with which an operator's command reaches this worker's shard. */
  readonly #shardFlag: string;

  /** @param shardLabel - The name of the shard, such as `seats/3`; undefined for shard 0. */
  constructor(shardLabel?: string) {
    this.#shardFlag = shardLabel === undefined ? '' : ` --shard ${shardLabel}`;
  }

  get skipped(): ReadonlySet<Index> {
    return this.#skipped;
  }

  /** The entry before which this worker has stopped; null if there is none. */
  get stuckAt(): Index | null {
    return this.#stuckAt;
  }

  /**
   * Stops this worker before the entry `index`. Does nothing if the entry is already skipped: the skip order may have
   * arrived while the state machine was dying.
   *
   * @param maySkip - False if the fault lies with this worker and not with the entry. This worker then refuses requests
   * to skip the entry.
   */
  stopBefore(index: Index, cause: string, maySkip = true): void {
    if (this.#skipped.has(index)) return;
    this.#stuckAt = index;
    this.#cause = cause;
    this.#maySkip = maySkip;
    this.#isDiverged = false;
  }

  /**
   * Stops this worker before the entry `index`, because the state hash in that entry differs from the worker's own.
   *
   * @param start - The index of the snapshot from which the worker's state was built.
   */
  diverged(index: Index, cause: string, start: Index): void {
    this.#divergedFrom = start;
    this.stopBefore(index, cause);
    this.#isDiverged = true;
  }

  /** Describes how the state differs from a logged state hash; null unless this worker has stopped for that reason. */
  get divergence(): string | null {
    return this.#stuckAt !== null && this.#isDiverged ? this.#cause : null;
  }

  /**
   * Returns true if the state hash in the entry `index` must be ignored, because it lies between a skipped entry and
   * the order to skip that entry. Such a hash describes a state that still includes the skipped entry's effect.
   */
  voidsStateHash(index: Index): boolean {
    for (const [skipped, order] of this.#skippedBy) if (skipped <= index && index < order) return true;
    return false;
  }

  /**
   * Returns true if restoring the snapshot at `index` may let this stuck worker continue. There are two such cases:
   * - The snapshot is at or after `stuckAt`, so the worker need not apply that entry.
   * - The state has diverged, and the snapshot is newer than the one from which the state was built. The newer snapshot
   *   may cover the entry that caused the divergence.
   */
  isHelpedBy(index: Index): boolean {
    return this.#stuckAt !== null && (this.#stuckAt <= index || (this.#isDiverged && this.#divergedFrom < index));
  }

  /** Records that the state machine was restored from the snapshot at `index`. This may let the worker continue. */
  passed(index: Index): void {
    if (this.isHelpedBy(index)) this.#stuckAt = null;
  }

  /**
   * Records that the entry `index` is to be skipped. Returns false if it was already skipped.
   *
   * @param order - The index of the log entry that ordered the skip.
   */
  skip(index: Index, order = index + 1): boolean {
    if (this.#skipped.has(index)) return false;
    this.#skipped.add(index);
    this.#skippedBy.set(index, order);
    if (this.#stuckAt === index || (this.#isDiverged && this.voidsStateHash(this.#stuckAt ?? 0))) this.#stuckAt = null;
    return true;
  }

  /** Returns the error for a request to skip the entry `index`; null if this worker is stuck there and may skip it. */
  whyNotSkip(index: Index): ScriptoriumError | null {
    const at = this.#stuckAt;
    if (at === index)
      return this.#maySkip
        ? null
        : new ScriptoriumError('CHANGE_REFUSED', `nothing is wrong with the entry: ${this.#cause}`);
    const reason =
      at === null
        ? 'this worker has not stopped, so there is nothing to skip'
        : `this worker has stopped before entry ${at}`;
    return new ScriptoriumError('CHANGE_REFUSED', reason);
  }

  /** Returns the skipped entries from `from` to `to`, inclusive; undefined if there are none. */
  skippedIn(from: Index, to: Index): readonly Index[] | undefined {
    if (this.#skipped.size === 0) return undefined;
    const found = [...this.#skipped].filter((index) => from <= index && index <= to);
    return found.length > 0 ? found : undefined;
  }

  /** The error for clients while this worker has stopped before an entry; null if it has not stopped. */
  get unavailableReason(): ScriptoriumError | null {
    const at = this.#stuckAt;
    if (at === null) return null;
    if (!this.#maySkip) return new ScriptoriumError('HALTED', `${WRONG_MACHINE}: ${this.#cause}`);
    if (this.#isDiverged) {
      const remedy =
        'take a snapshot on a worker whose state matches the log, ' +
        `or accept the difference with \`scriptorium skip --index ${at}${this.#shardFlag}\``;
      return new ScriptoriumError('HALTED', `${this.#cause}; ${remedy}`);
    }
    const remedy = `fix that cause, or skip the entry with \`scriptorium skip --index ${at}${this.#shardFlag}\``;
    const message = `the state machine does not get past the entry at index ${at} (${this.#cause}); ${remedy}`;
    return new ScriptoriumError('HALTED', message);
  }
}
