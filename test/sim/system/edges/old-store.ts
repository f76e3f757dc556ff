/**
 * An archive store that poses as an archive of any age, by computing each object when it is read. Each second of the
 * archive has one entry, one segment and one data blob. The first data blob stays live, and the others die by the next
 * snapshot.
 */

import {
  encodePart,
  encodeSegment,
  encodeSnapshotHead,
  nameOfSnapshot,
} from '../../../../src/ops/archive/format/contents.ts';
import { Envelope } from '../../../../src/ops/archive/format/envelope.ts';
import {
  dataBlobKey,
  FOLDERS,
  partKey,
  pointerKeys,
  segmentKey,
  snapshotKey,
  uploadOf,
} from '../../../../src/ops/archive/format/names.ts';
import type { ByteRange, Store, StoredObject } from '../../../../src/ops/archive/store/store.ts';
import { encodeNoopBatch } from '../../../../src/wire/batch/batch.ts';
import { BLOCKS, sourceOf } from '../../../ops/operator/snapshot-sources.ts';

const PAGE_KEYS = 1000;

export const millisOf = (index: number): number => Date.UTC(2020, 0) + 1000 * index;

/** Its objects have the numbers from 1 to `count`, in the order of their keys. */
interface Folder {
  readonly count: number;
  key(number: number): string;
  content(number: number): readonly Uint8Array[];
}

export class OldStore implements Store {
  readonly url = '/simulated/old';
  /** Counts requests as S3 would. */
  lists = 0;
  listed = (): void => {};
  readonly #prefix: string;
  readonly #folders: Readonly<Record<string, Folder>>;

  constructor(clusterId: string, entries: number, snapshotEntries: number) {
    const count = Math.floor(entries / snapshotEntries);
    const { snapshot: sample } = sourceOf();
    const configuration = { ...sample.configuration, id: { index: 1, term: 1 } };
    const head = (number: number) => {
      const index = number * snapshotEntries;
      const snapshot = {
        ...sample,
        code: null,
        configuration,
        id: { index, term: 1 },
        timestampMillis: millisOf(index),
      };
      return { snapshot, dataBlobs: { through: index, live: [1, index] }, chunks: [] };
    };
    const name = (number: number) => nameOfSnapshot(head(number).snapshot);
    const pointers = (which: number): Folder => ({
      count,
      key: (number) => pointerKeys(name(count + 1 - number))[which]!,
      content: () => [],
    });
    this.#prefix = `${clusterId}/`;
    this.#folders = {
      [FOLDERS.segments]: {
        count: entries,
        key: (index) =>
          segmentKey({
            firstIndex: index,
            lastIndex: index,
            firstMillis: millisOf(index),
            lastMillis: millisOf(index),
          }),
        content: (index) =>
          encodeSegment({
            batches: [encodeNoopBatch({ term: 1, firstIndex: index, timestampMillis: millisOf(index) })],
            dataBlobs: [],
          }),
      },
      [FOLDERS.snapshots]: {
        count,
        key: (number) => snapshotKey(name(number)),
        content: (number) => encodeSnapshotHead(head(number)),
      },
      [FOLDERS.parts]: {
        count,
        key: (number) => partKey(uploadOf(name(number)), 0),
        content: () => encodePart(BLOCKS),
      },
      [FOLDERS.dataBlobs]: { count: entries, key: dataBlobKey, content: () => [Buffer.from('records')] },
      [FOLDERS.byIndex]: pointers(0),
      [FOLDERS.byTime]: pointers(1),
    };
  }

  async get(path: string, { offset, length }: ByteRange): Promise<Uint8Array | null> {
    return this.#stored(path)?.subarray(offset, offset + length) ?? null;
  }

  async size(path: string): Promise<number | null> {
    return this.#stored(path)?.length ?? null;
  }

  async *list(path: string, startAfter = ''): AsyncGenerator<StoredObject, void> {
    const folder = this.#folderOf(path);
    const first = this.#lastUpTo(folder, startAfter) + 1;
    for (let page = first; page === first || page <= folder.count; page += PAGE_KEYS) {
      this.lists++;
      this.listed();
      for (let number = page; number < page + PAGE_KEYS && number <= folder.count; number++)
        yield { key: this.#prefix + folder.key(number), bytes: 100, writtenMillis: 0 };
    }
  }

  async folders(): Promise<string[]> {
    return [this.#prefix.slice(0, -1)];
  }

  /** The archive never changes, so puts and deletions are ignored. */
  async put(): Promise<void> {}
  async delete(): Promise<void> {}
  close(): void {}

  #stored(path: string): Uint8Array | null {
    const folder = this.#folderOf(path);
    const number = this.#lastUpTo(folder, path);
    const isThere = number > 0 && this.#prefix + folder.key(number) === path;
    return isThere ? new Envelope(path, null).wrap(folder.content(number), '') : null;
  }

  #folderOf(path: string): Folder {
    return this.#folders[`${path.split('/')[1]}/`] ?? { count: 0, key: String, content: () => [] };
  }

  #lastUpTo(folder: Folder, path: string): number {
    let low = 0;
    let high = folder.count;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.#prefix + folder.key(middle) <= path) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}
