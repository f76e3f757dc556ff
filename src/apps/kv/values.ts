/**
 * The keys and values of the key-value store (machine.ts), in the order in which the keys were created. The table can be
 * frozen. Each piece of its snapshot is a list of words (format.ts), in which keys and their values alternate.
 */
import { Checksum, mixText, mixWord } from '../../node/machine/freezing/checksum.ts';
import { isBoundary, type Member, Partitions, type RowFormat } from '../../node/machine/freezing/partitions.ts';
import type { FrozenState } from '../../node/machine/frozen-state.ts';
import { WordReader } from './format.ts';

interface Row {
  readonly key: string;
  value: string;
  /**
   * Stands for the value in the running checksum, because hashing each value would slow down every write. Each write
   * gives its value a new stamp. The check of a snapshot compares the key and the value themselves with the decoded row.
   */
  stamp: number;
}

type Entry = Row & Member;

/** Only the end of a long key decides whether it is a boundary item. Keys mostly differ there. */
const HASHED_KEY_BYTES = 32;

const FORMAT: RowFormat<Entry, Row> = {
  name: 'the key-value store',
  rowsOf: ({ key, value, stamp }) => [{ key, value, stamp }],
  countOf: (rows) => 2 * rows,
  write(writer, { key, value }) {
    writer.latin1(key);
    writer.latin1(value);
  },
  read: (reader) => ({ key: reader.latin1(), value: reader.latin1(), stamp: 0 }),
  isSame: (row, decoded) => row.key === decoded.key && row.value === decoded.value,
  checksumOf: ({ stamp }) => stamp,
};

export class Values {
  readonly #entries = new Map<string, Entry>();
  readonly #partitions = new Partitions(FORMAT);
  readonly #checksum = new Checksum();
  #writes = 0;

  get size(): number {
    return this.#entries.size;
  }

  keys(): Iterable<string> {
    return this.#entries.keys();
  }

  has(key: string): boolean {
    return this.#entries.has(key);
  }

  get(key: string): string | undefined {
    return this.#entries.get(key)?.value;
  }

  set(key: string, value: string): void {
    const entry = this.#entries.get(key) ?? this.#add(key);
    this.#writes = (this.#writes + 1) | 0;
    const stamp = mixWord(0, this.#writes);
    this.#partitions.changing(entry);
    this.#checksum.add(stamp - entry.stamp);
    entry.value = value;
    entry.stamp = stamp;
  }

  /** Returns whether the key existed. */
  delete(key: string): boolean {
    const entry = this.#entries.get(key);
    if (entry === undefined) return false;
    this.#entries.delete(key);
    this.#partitions.remove(entry);
    this.#checksum.add(-entry.stamp);
    return true;
  }

  freeze(): FrozenState {
    return this.#partitions.freeze(this.#checksum.value);
  }

  restore(pieces: Iterable<Uint8Array>): void {
    for (const piece of pieces) {
      const reader = new WordReader(piece);
      for (let left = reader.u32(); left > 0; left -= 2) this.set(reader.word(), reader.word());
      reader.end();
    }
  }

  #add(key: string): Entry {
    const entry = { key, value: '', stamp: 0, partition: null, slot: 0, freezes: 0 };
    this.#entries.set(key, entry);
    this.#partitions.add(entry, isBoundary(mixText(0, key.slice(-HASHED_KEY_BYTES))));
    return entry;
  }
}
