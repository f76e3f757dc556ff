/**
 * Filters the messages to a scribe while its disk is full (S27). The scribe's protocol machine assumes that every write
 * succeeds, so a message passes only if the journal has room for the records that the message may cause. After one
 * refused append, all appends are refused until there is room for a new segment: otherwise the log would get a gap. If
 * a write still fails because the disk is full, its record is kept here and written later.
 */
import type { ScribeEvent } from '../../core/effects.ts';
import type { Message } from '../../core/messages.ts';
import { type Batch, isLoad } from '../../core/types.ts';

/** What to do with a message if the disk may be full: pass it on, note only that the leader is alive, or drop it. */
export type Verdict = 'whole' | 'unstored' | 'lost';

export interface FreeSpace {
  /** What commands must leave free, for the snapshot that will free the disk. */
  readonly headroomBytes?: number;
  admits(batches: number, bytes: number): boolean;
  stats(): { readonly noSpace: boolean };
}

/**
 * A leader logs notes unasked. If one were refused, an operator's orders would wait behind it. But the state hashes of an engine grow
 * with its state and could use up the reserve, so they count as load.
 */
const isHousekeeping = ({ kind, note }: Batch): boolean =>
  !isLoad(kind) || (note !== undefined && note.kind !== 'engine');

export class SpaceQueue<Item> {
  readonly #journal: FreeSpace;
  readonly #write: (record: Item) => boolean;
  #waiting: Item[] = [];
  #skipping = false;

  /** `write` writes a record to the journal. It returns false if the disk is full, and throws all other errors. */
  constructor(journal: FreeSpace, write: (record: Item) => boolean) {
    this.#journal = journal;
    this.#write = write;
  }

  /** True if no record waits for space, and the last append was not refused. */
  get isClear(): boolean {
    return this.#waiting.length === 0 && !this.#skipping;
  }

  /** Write records to the journal in order. If the disk is full, keep them and retry later. Throws other errors. */
  write(records: readonly Item[]): void {
    this.#waiting.push(...records);
    let written = 0;
    while (written < this.#waiting.length && this.#write(this.#waiting[written] as Item)) written++;
    this.#waiting.splice(0, written);
  }

  allow(event: ScribeEvent): ScribeEvent | null {
    if (this.#waiting.length > 0) this.write([]);
    if (event.kind !== 'message') return event;
    const { from, message } = event;
    const verdict = this.classify(message);
    if (verdict === 'whole') return event;
    return verdict === 'unstored' && message.kind === 'append' ? { kind: 'unstored', from, message } : null;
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

  #takes(batches: readonly Batch[]): boolean {
    const { headroomBytes = 0 } = this.#journal;
    // A new leader must be able to begin, and members to be changed, when only the room for a snapshot is left.
    const mayUseHeadroom = headroomBytes > 0 && batches.length > 0 && batches.every(isHousekeeping);
    if (this.#skipping && !mayUseHeadroom && this.#journal.stats().noSpace) return false;
    const bytes = batches.reduce((sum, batch) => sum + batch.bytes.length, 0);
    this.#skipping = !this.#admits(batches.length, mayUseHeadroom || bytes === 0 ? bytes : bytes + headroomBytes);
    return !this.#skipping;
  }

  #admits(batches: number, bytes: number): boolean {
    return this.#waiting.length === 0 && this.#journal.admits(batches, bytes);
  }
}
