/**
 * The log entries of the Redis engine. An entry is one byte from KIND, followed by a payload. Most payloads are
 * effects, that is, commands from the replication stream of the leader's Redis server.
 *
 * Effects that must be applied together may be too long for one entry, and are then split over several entries. Such
 * effects are applied only once their last entry is committed. They are dropped if the term changes before that entry.
 */
import { MAX_ENTRY_BYTES } from 'scriptorium/service';

export const KIND = {
  /** The capabilities that a server needs to understand the following entries; see ../process/capabilities.ts. */
  capabilities: 1,
  /** Effects that continue in the next entry. */
  unfinished: 2,
  /** Effects that can be applied now: the entry ends neither inside a command nor inside a transaction. */
  effects: 3,
  /** A state hash, as earlier versions logged it. Workers can safely skip it, because it expired after seconds. */
  oldStateHash: 4,
} as const;

export const isKind = (byte = 0): boolean => byte >= KIND.capabilities && byte <= KIND.oldStateHash;

/** The room that an entry has for its payload, after the byte from KIND. */
const HEADROOM_BYTES = MAX_ENTRY_BYTES - 1;

export const capabilitiesEntry = (capabilities: string): Buffer =>
  Buffer.concat([Buffer.of(KIND.capabilities), Buffer.from(capabilities)]);

/** Encodes effects as log entries, starting a new entry whenever one is full. Returns no entries for empty effects. */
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

/** Reassembles effects that `replicationEntries` has split over several entries. */
export class ReplicationJoiner {
  #unfinished: Uint8Array[] = [];
  #term = 0;

  /** True unless split effects are still waiting for their last entry. */
  get isWhole(): boolean {
    return this.#unfinished.length === 0;
  }

  /**
   * Must be called with the term of each batch, before its entries are added. A new term drops the incomplete effects
   * of the previous leader, which is safe because they were never acknowledged to a client.
   */
  enter(term: number): void {
    if (term !== this.#term) this.#unfinished = [];
    this.#term = term;
  }

  /** Adds an entry of kind `unfinished` or `effects`. Returns the effects that are now complete and may be executed. */
  add(entry: Uint8Array): readonly Uint8Array[] {
    this.#unfinished.push(entry.subarray(1));
    return entry[0] === KIND.effects ? this.#unfinished.splice(0) : [];
  }
}
