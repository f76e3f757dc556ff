/**
 * Space accounting: counts what all logs together hold in memory and in each pack. A pack that nothing lies in any more is
 * forgotten.
 */

import type { PackRange } from '../../../../core/types.ts';
import type { ByteReader } from '../../../../wire/byte-reader.ts';
import type { ByteWriter } from '../../../../wire/byte-writer.ts';
import { MAX_LATER_PACKS } from '../../../../wire/pack.ts';
import type { Catalog } from '../../format/queries.ts';
import { IN_MEMORY } from '../../format/tiers.ts';
import type { Source } from './origins.ts';

const MAX_TAIL_BYTES_FOR_COPIES = 64 * 1024 * 1024;

export class Ledger {
  tailBytes = 0;
  /** Number of the extents of all logs. */
  extents = 0;
  /** Index of the entry with the last operation. */
  index = 0;
  /** No part of the state. Null while the records that come are not those of a command. */
  source: Source | null = null;
  readonly #packs = new Map<number, { bytes: number; usedBytes: number; readonly hasBodies: boolean }>();
  #lastPack = 0;
  /** The packs that can still be committed, each with the number of those that were opened since. */
  readonly #writing = new Map<number, number>();
  /** The pack that bodies go to, or 0; and where the last body in it ends. */
  #bodyPack = 0;
  #bodyBytes = 0;

  /** Forks and dead letters copy records, and the leader's throttle does not see that coming. So they have this bound. */
  get admitsCopies(): boolean {
    return this.tailBytes < MAX_TAIL_BYTES_FOR_COPIES;
  }

  get catalog(): Catalog {
    const packs = Array.from(this.#packs, ([id, usage]) => ({ id, ...usage }));
    const { index, tailBytes } = this;
    const storedBytes = packs.reduce((sum, { usedBytes }) => sum + usedBytes, tailBytes);
    packs.sort((one, other) => one.id - other.id);
    return {
      index,
      through: this.#lastPack,
      writing: [...this.#writing.keys()],
      bodyPack: this.#bodyPack,
      storedBytes,
      tailBytes,
      packs,
    };
  }

  hasBodies(id: number): boolean {
    return this.#packs.get(id)?.hasBodies === true;
  }

  /** Gives out the index of this entry as the id of a pack; null if it has done so already. */
  open(): number | null {
    if (this.index <= this.#lastPack) return null;
    this.#opened(this.index);
    this.#writing.set(this.index, 0);
    return this.index;
  }

  /** See `BuiltInStateMachine.packOpened`. Returns whether anything has changed. */
  openForBodies(id: number, index: number): boolean {
    if (id === this.#bodyPack) return false;
    this.#bodyPack = id;
    this.#bodyBytes = 0;
    this.index = index;
    if (id !== 0) this.#opened(id);
    return true;
  }

  /** A body takes space in its pack, whatever becomes of its command. */
  noteBody({ pack, offset, length }: PackRange, index: number): void {
    this.openForBodies(pack, index); // other code may have run when it was opened
    this.#bodyBytes = offset + length;
    const known = this.#packs.get(pack);
    if (known !== undefined) known.bytes = this.#bodyBytes;
  }

  #opened(id: number): void {
    this.#lastPack = Math.max(this.#lastPack, id);
    for (const [earlier, later] of this.#writing)
      if (later + 1 < MAX_LATER_PACKS) this.#writing.set(earlier, later + 1);
      else this.#writing.delete(earlier);
  }

  /** Closes a pack and lets `fill` put extents into it. Returns false if it is not being written. */
  commit(id: number, bytes: number, fill: () => void): boolean {
    if (!this.#writing.delete(id)) return false;
    // It counts as used while it is filled, lest it be forgotten halfway.
    this.#packs.set(id, { bytes, usedBytes: 1, hasBodies: false });
    fill();
    this.use(id, -1);
    return true;
  }

  /** Counts `bytes` more of a pack as used, or fewer if negative. */
  use(id: number, bytes: number): void {
    if (id === IN_MEMORY) {
      this.tailBytes += bytes;
      return;
    }
    if (id === this.#bodyPack && !this.#packs.has(id))
      this.#packs.set(id, { bytes: this.#bodyBytes, usedBytes: 0, hasBodies: true });
    const pack = this.#packs.get(id);
    if (pack === undefined) throw new Error(`an extent of a named log lies in the unknown pack ${id}`);
    pack.usedBytes += bytes;
    if (pack.usedBytes === 0) this.#packs.delete(id);
  }

  /** What is used is not written: the logs count it again as they are restored. */
  write(writer: ByteWriter): void {
    for (const number of [this.index, this.#lastPack, this.#bodyPack, this.#writing.size, ...[...this.#writing].flat()])
      writer.u64(number);
    writer.u32(this.#packs.size);
    for (const [id, { bytes, hasBodies }] of this.#packs) {
      writer.u64(id);
      writer.u32(bytes);
      writer.u8(Number(hasBodies));
    }
  }

  restore(reader: ByteReader): void {
    [this.index, this.#lastPack, this.#bodyPack] = [reader.u64(), reader.u64(), reader.u64()];
    for (let left = reader.u64(); left > 0; left--) this.#writing.set(reader.u64(), reader.u64());
    for (let left = reader.u32(); left > 0; left--)
      this.#packs.set(reader.u64(), { bytes: reader.u32(), usedBytes: 0, hasBodies: reader.flag() });
  }
}
