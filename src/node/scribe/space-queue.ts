/**
 * Protects a scribe's protocol core from a full disk (S27). The core assumes that every write succeeds. So the driver
 * (driver.ts) lets a message reach the core only if the journal has room for the records that the message may cause.
 *
 * After one append was refused, later appends are refused too while the journal reports a shortage. A smaller append
 * might fit, but cannot be stored without the entries before it. Appends that may use the headroom are still tried.
 *
 * A shard that has reached its quota is treated as if the journal had only its headroom left.
 *
 * A write can still fail for lack of space, although its message passed the check. The record then waits in a queue,
 * and is written before any later record.
 */

import { assert } from '../../core/assert.ts';
import type { ScribeEvent } from '../../core/effects.ts';
import type { Message } from '../../core/messages.ts';
import { type Batch, isLoad } from '../../core/types.ts';

/**
 * What happens to a message:
 * - `whole`: the core gets the message.
 * - `unstored`: the message is an append whose entries do not fit. The core only learns that the leader is alive.
 * - `lost`: the message is dropped.
 */
export type Verdict = 'whole' | 'unstored' | 'lost';

/** What the queue needs to know about the journal's free space. */
export interface FreeSpace {
  /** The bytes that commands must leave free in the journal, for a new leader's first entry and for membership changes. */
  readonly headroomBytes?: number;
  /** True while commands must wait, because the shard has reached its quota, or its next snapshot has no room. */
  readonly isAtQuota?: boolean;
  /**
   * True if the journal has room for `batches` batches with a total size of `bytes`. With 0 batches, true if it has
   * room for a term or a vote.
   */
  admits(batches: number, bytes: number): boolean;
  /** `noSpace` is true while a shortage, such as a full disk, keeps the journal from writing. */
  stats(): { readonly noSpace: boolean };
}

/**
 * True if the batch may use the headroom (`headroomBytes`). Two kinds of batch may:
 *
 * - The protocol's own entries, such as membership changes.
 * - Replay notes. The leader logs them automatically, and a refused note would block all later entries, including an
 *   operator's changes.
 *
 * A note with the state hash of an engine such as Redis may not use the headroom. Such notes grow with the state, and
 * could use it up.
 */
const isHousekeeping = ({ kind, note }: Batch): boolean =>
  !isLoad(kind) || (note !== undefined && note.kind !== 'engine');

export class SpaceQueue<Item> {
  readonly #journal: FreeSpace;
  readonly #write: (record: Item) => boolean;
  /** The records whose write failed for lack of space, and all records after them, in order. */
  #waiting: Item[] = [];
  /** True if the last append was refused. */
  #skipping = false;

  /** `write` writes a record to the journal. It returns false if the disk is full, and throws all other errors. */
  constructor(journal: FreeSpace, write: (record: Item) => boolean) {
    this.#journal = journal;
    this.#write = write;
  }

  /** True if no record waits for space, the last append was not refused, and the quota has room. */
  get isClear(): boolean {
    return this.#waiting.length === 0 && !this.#skipping && this.#journal.isAtQuota !== true;
  }

  /**
   * Writes records to the journal in order. If the disk is full, the unwritten records wait here for a retry. Throws
   * all other errors.
   */
  write(records: readonly Item[]): void {
    this.#waiting.push(...records);
    const queued = this.#waiting.length;
    let written = 0;
    while (written < this.#waiting.length && this.#write(this.#waiting[written] as Item)) written++;
    assert(this.#waiting.length === queued, 'writing a record does not re-enter the queue of records');
    this.#waiting.splice(0, written);
  }

  /** Retries the waiting records. Then returns the event that the core should get for `event`, or null to drop it. */
  allow(event: ScribeEvent): ScribeEvent | null {
    if (this.#waiting.length > 0) this.write([]);
    if (event.kind !== 'message') return event;
    const { from, message } = event;
    const verdict = this.classify(message);
    if (verdict === 'whole') return event;
    if (verdict === 'lost') return null;
    assert(message.kind === 'append', 'only an append can reach the core without its entries');
    assert(this.#waiting.length === 0, 'no append reaches the core while records wait for space');
    return { kind: 'unstored', from, message };
  }

  classify(message: Message): Verdict {
    switch (message.kind) {
      case 'append':
        if (this.#takes(message.batches)) return 'whole';
        return this.#admits(0, 0) ? 'unstored' : 'lost';
      case 'readReply':
        return this.#takes(message.outcome === 'entries' ? message.batches : []) ? 'whole' : 'lost';
      case 'fetch':
        return this.#takes([]) ? 'whole' : 'lost';
      case 'vote':
      case 'transferVote':
        return this.#admits(0, 0) ? 'whole' : 'lost';
      default:
        return 'whole'; // a message that writes nothing may pass even if the disk is full
    }
  }

  /** Returns true if the journal has room for these batches, and remembers a refusal. */
  #takes(batches: readonly Batch[]): boolean {
    const { headroomBytes = 0, isAtQuota = false } = this.#journal;
    // Even when only the headroom is left, a new leader must be able to log its first entry and membership changes.
    const mayUseHeadroom = headroomBytes > 0 && batches.length > 0 && batches.every(isHousekeeping);
    if (isAtQuota && batches.length > 0 && !mayUseHeadroom) this.#skipping = true;
    if (this.#skipping && !mayUseHeadroom && (isAtQuota || this.#journal.stats().noSpace)) return false;
    const bytes = batches.reduce((sum, batch) => sum + batch.bytes.length, 0);
    this.#skipping = !this.#admits(batches.length, mayUseHeadroom || bytes === 0 ? bytes : bytes + headroomBytes);
    assert(this.#skipping || this.#waiting.length === 0, 'no batch overtakes a record that waits for space');
    return !this.#skipping;
  }

  #admits(batches: number, bytes: number): boolean {
    return this.#waiting.length === 0 && this.#journal.admits(batches, bytes);
  }
}
