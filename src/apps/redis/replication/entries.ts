/**
 * The log entries of the Redis engine: a u8 that says the kind, and bytes. Effects that belong together may be too long for
 * one entry. They count only when their last entry is committed in the same term.
 */
import { MAX_ENTRY_BYTES } from '../../../core/limits.ts';

export const KIND = {
  /** What a server must be able to do to understand the entries that follow; see abilities.ts. */
  capabilities: 1,
  /** Effects that continue in the next entry. */
  unfinished: 2,
  /** Effects that end with a whole command, outside a transaction. */
  effects: 3,
  /** Earlier versions logged their state hashes as entries of this kind. They expired after seconds, so they are passed over. */
  oldStateHash: 4,
} as const;

export const isKind = (byte = 0): boolean => byte >= KIND.capabilities && byte <= KIND.oldStateHash;

const HEADROOM_BYTES = MAX_ENTRY_BYTES - 1;

export const capabilitiesEntry = (capabilities: string): Buffer =>
  Buffer.concat([Buffer.of(KIND.capabilities), Buffer.from(capabilities)]);

/** Cuts effects into entries. No bytes give no entry. */
export function replicationEntries(effects: readonly Uint8Array[]): Buffer[] {
  let left = effects.reduce((bytes, { length }) => bytes + length, 0);
  const entries: Buffer[] = [];
  let entry = Buffer.alloc(0);
  let end = 0;
  for (const piece of effects) {
    for (let start = 0; start < piece.length; ) {
      if (end === entry.length) {
        entry = Buffer.allocUnsafe(1 + Math.min(left, HEADROOM_BYTES));
        entry[0] = left > HEADROOM_BYTES ? KIND.unfinished : KIND.effects;
        end = 1;
        entries.push(entry);
      }
      const count = Math.min(piece.length - start, entry.length - end);
      entry.set(piece.subarray(start, start + count), end);
      start += count;
      end += count;
      left -= count;
    }
  }
  return entries;
}

/** Joins the effects of committed entries again. */
export class ReplicationJoiner {
  #unfinished: Uint8Array[] = [];
  #term = 0;

  /** Whether all effects so far were given out, or dropped. */
  get isWhole(): boolean {
    return this.#unfinished.length === 0;
  }

  /** Must be called for each batch. What an earlier leader has left unfinished is dropped: no client was told of it. */
  enter(term: number): void {
    if (term !== this.#term) this.#unfinished = [];
    this.#term = term;
  }

  /** Takes an entry of the kind `unfinished` or `effects`. Returns the effects that may be executed now. */
  add(entry: Uint8Array): readonly Uint8Array[] {
    this.#unfinished.push(entry.subarray(1));
    return entry[0] === KIND.effects ? this.#unfinished.splice(0) : [];
  }
}
