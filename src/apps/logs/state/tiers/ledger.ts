/**
 * Space accounting: counts what all logs together hold in memory and in each pack. A pack that nothing lies in any more is
 * forgotten.
 */
import type { ByteReader, ByteWriter } from '../../../../service.ts';
import type { Catalog } from '../../format/queries.ts';
import type { Source } from './origins.ts';

const MAX_TAIL_BYTES_FOR_COPIES = 64 * 1024 * 1024;

export class Ledger {
  tailBytes = 0;
  /** Index of the entry with the last operation. */
  index = 0;
  /** No part of the state. Null while the records that come are not those of a command. */
  source: Source | null = null;
  readonly #packs = new Map<number, { readonly bytes: number; usedBytes: number }>();
  #lastPack = 0;
  /** Whether the last pack can still be committed. No earlier one can, so the scribes may delete those that were not. */
  #isOpen = false;

  /** Forks and dead letters copy records, and the leader's throttle does not see that coming. So they have this bound. */
  get admitsCopies(): boolean {
    return this.tailBytes < MAX_TAIL_BYTES_FOR_COPIES;
  }

  get catalog(): Catalog {
    const packs = Array.from(this.#packs, ([id, usage]) => ({ id, ...usage }));
    const { index, tailBytes } = this;
    const storedBytes = packs.reduce((sum, { usedBytes }) => sum + usedBytes, tailBytes);
    const open = this.#isOpen ? this.#lastPack : 0;
    return { index, through: this.#lastPack - Number(this.#isOpen), open, storedBytes, tailBytes, packs };
  }

  /** Gives out the id of the next pack. A restored cluster's indexes leap, so it repeats none from after the backup. */
  open(): number {
    this.#isOpen = true;
    this.#lastPack = Math.max(this.#lastPack + 1, this.index);
    return this.#lastPack;
  }

  /** Closes the open pack and lets `fill` put extents into it. Returns false if `id` is not that pack. */
  commit(id: number, bytes: number, fill: () => void): boolean {
    if (!this.#isOpen || id !== this.#lastPack) return false;
    this.#isOpen = false;
    // It counts as used while it is filled, lest it be forgotten halfway.
    this.#packs.set(id, { bytes, usedBytes: 1 });
    fill();
    this.use(id, -1);
    return true;
  }

  /** Counts `bytes` more of a pack as used, or fewer if negative. */
  use(id: number, bytes: number): void {
    const pack = this.#packs.get(id);
    if (pack === undefined) throw new Error(`an extent of a named log lies in the unknown pack ${id}`);
    pack.usedBytes += bytes;
    if (pack.usedBytes === 0) this.#packs.delete(id);
  }

  /** What is used is not written: the logs count it again as they are restored. */
  write(writer: ByteWriter): void {
    writer.u64(this.index);
    writer.u64(this.#lastPack);
    writer.u8(Number(this.#isOpen));
    writer.u32(this.#packs.size);
    for (const [id, { bytes }] of this.#packs) {
      writer.u64(id);
      writer.u32(bytes);
    }
  }

  restore(reader: ByteReader): void {
    this.index = reader.u64();
    this.#lastPack = reader.u64();
    this.#isOpen = reader.flag();
    for (let left = reader.u32(); left > 0; left--)
      this.#packs.set(reader.u64(), { bytes: reader.u32(), usedBytes: 0 });
  }
}
