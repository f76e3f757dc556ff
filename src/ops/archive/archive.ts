/**
 * One cluster's archive in a store. All bytes and names go through here, and nothing leaves unchecked. A writer must put a
 * segment or a snapshot only after the bundles and data blobs that it needs, so that whatever is listed can be restored.
 */

import { BufferPool } from '../../base/buffer-pool.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { StoredBundle } from '../../node/machine/programs/stored-bundle.ts';
import { sizeOf } from '../../wire/blob.ts';
import { checkedBlocks, type SnapshotSource } from '../../wire/checked-blocks.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import {
  decodePart,
  decodeSegment,
  decodeSnapshotHead,
  decodeStoredBundle,
  encodePart,
  encodeSegment,
  encodeSnapshotHead,
  encodeStoredBundle,
  MAX_CONTENT_BYTES,
  nameOfSegment,
  nameOfSnapshot,
  PART_BLOCKS,
  type Segment,
  type SnapshotHead,
} from './format/contents.ts';
import { BLOCK_BYTES, contentSize, damaged, Envelope, HEAD_BYTES, storedSize } from './format/envelope.ts';
import type { ArchiveKey } from './format/key.ts';
import {
  bundleKey,
  dataBlobKey,
  markKey,
  partKey,
  pointerKeys,
  type SegmentName,
  type SnapshotName,
  segmentKey,
  snapshotKey,
  startKey,
  uploadOf,
  WRITER_LOCK_KEY,
} from './format/names.ts';
import { Lister } from './lister.ts';
import type { Restorable } from './plan/spans.ts';
import type { ByteRange, Store } from './store/store.ts';

/** Enough for the segment, the data blobs and the part of a snapshot that a busy leader puts at a time. */
const MAX_IDLE_BYTES = 48 * 1024 * 1024;

type Kind = keyof typeof MAX_CONTENT_BYTES;

/** Awaited before each put, with its key, and before each delete. It forbids that by rejecting. */
export type Guard = (key?: string) => Promise<void>;

export interface ArchivedSnapshot extends SnapshotHead, SnapshotSource {}

/** The ids of the clusters that have an archive in this store. */
export const clustersIn = async (store: Store, signal?: AbortSignal): Promise<string[]> =>
  (await store.folders(signal)).filter((name) => /^[0-9a-f]{32}$/.test(name));

/**
 * Every method rejects with STORE_FAILED, ABORTED or CLOSED, and a put can be repeated. Reads also reject with RANGE_GONE
 * if the object is not there, CORRUPT, WRONG_KEY and UNSUPPORTED_FORMAT; the message names the object.
 */
export class Archive {
  readonly clusterId: string;
  readonly #store: Store;
  readonly #pool = new BufferPool(MAX_IDLE_BYTES);
  readonly #key: ArchiveKey | null;
  readonly #guard: Guard | undefined;

  constructor(store: Store, clusterId: string, key: ArchiveKey | null = null, guard?: Guard) {
    this.#guard = guard;
    this.#store = store;
    this.clusterId = clusterId;
    this.#key = key;
  }

  /** Where the cluster's objects are, for messages. */
  get url(): string {
    return `${this.#store.url}/${this.clusterId}`;
  }

  /** Does no I/O. See plan/ for what to make of the names. */
  lister(signal?: AbortSignal): Lister {
    const store = this.#store;
    const prefix = this.#path('');
    async function* list(folder: string, startAfter?: string) {
      for await (const object of store.list(prefix + folder, startAfter && prefix + startAfter, signal))
        yield { ...object, key: object.key.slice(prefix.length) };
    }
    return new Lister(list, this.#key !== null);
  }

  /** Rejects with WRONG_KEY unless the newest segment, or else snapshot, of `listing` was written with this archive's key. */
  async checkKey({ segments, snapshots }: Restorable, signal?: AbortSignal): Promise<void> {
    const [key] = [...segments.slice(-1).map(segmentKey), ...snapshots.slice(-1).map(snapshotKey)];
    if (key === undefined) return;
    await this.#checkHead(key, signal).catch((error) => {
      if (!isScriptoriumError(error) || error.code !== 'CORRUPT') throw error;
    });
  }

  /** The batches must be committed, and have at most 64 MiB. They are copied before this returns. */
  async putSegment(segment: Segment, signal?: AbortSignal): Promise<SegmentName> {
    const name = nameOfSegment(segment.batches);
    await this.#put('segment', segmentKey(name), encodeSegment(segment), signal);
    if (name.firstIndex === 1) await this.#put('pointer', startKey(0), [], signal);
    return name;
  }

  getSegment(name: SegmentName, signal?: AbortSignal): Promise<Segment> {
    return this.#get('segment', segmentKey(name), signal, (content) => {
      const segment = decodeSegment(content);
      if (segmentKey(nameOfSegment(segment.batches)) !== segmentKey(name)) throw new Error('it has other entries');
      return segment;
    });
  }

  /** Holds one part in memory, of 8 MiB. Rejects with BAD_SNAPSHOT, and lists nothing, unless the blocks are the manifest's. */
  async putSnapshot(
    head: SnapshotHead,
    blocks: AsyncIterable<Uint8Array>,
    signal?: AbortSignal,
  ): Promise<SnapshotName> {
    const name = nameOfSnapshot(head.snapshot);
    let part = 0;
    let held: Uint8Array[] = [];
    const putPart = (): Promise<void> => this.#put('part', partKey(uploadOf(name), part++), encodePart(held), signal);
    for await (const block of checkedBlocks(head.snapshot, 'the snapshot for the archive', blocks)) {
      if (held.push(block) < PART_BLOCKS) continue;
      await putPart();
      held = [];
    }
    if (held.length > 0) await putPart();
    await this.#put('snapshot', snapshotKey(name), encodeSnapshotHead(head), signal);
    for (const key of pointerKeys(name)) await this.#put('pointer', key, [], signal);
    return name;
  }

  /** Reads the manifest. `blocks` reads the rest, a part at a time. */
  async getSnapshot(name: SnapshotName, signal?: AbortSignal): Promise<ArchivedSnapshot> {
    const head = await this.#get('snapshot', snapshotKey(name), signal, (content) => {
      const found = decodeSnapshotHead(content);
      if (snapshotKey(nameOfSnapshot(found.snapshot)) !== snapshotKey(name)) throw new Error('it is another snapshot');
      return found;
    });
    return { ...head, blocks: () => this.#blocks(name, head.snapshot, signal) };
  }

  /** Rejects with RANGE_GONE if a pointer says that a restore can begin after this entry, and what it would begin with is gone. */
  async checkStart(index: number, signal?: AbortSignal): Promise<void> {
    // The pointer is asked for last, since retention may run meanwhile.
    if ((await this.lister(signal).hasStart(index)) || !(await this.has(startKey(index), signal))) return;
    const what = index === 0 ? 'the beginning of the log' : `the snapshot of entry ${index}`;
    throw new ScriptoriumError(
      'RANGE_GONE',
      `${what} is missing from the archive (to do without it, delete ${this.#path(startKey(index))})`,
    );
  }

  /** `hash` is that of the code: 32 hex digits. */
  putBundle(hash: string, bundle: StoredBundle, signal?: AbortSignal): Promise<void> {
    return this.#put('bundle', bundleKey(hash), encodeStoredBundle(bundle), signal);
  }

  getBundle(hash: string, signal?: AbortSignal): Promise<StoredBundle> {
    return this.#get('bundle', bundleKey(hash), signal, decodeStoredBundle);
  }

  /** The data blob is `parts`, one after the other. */
  putDataBlob(id: number, parts: readonly Uint8Array[], signal?: AbortSignal): Promise<void> {
    return this.#put('dataBlob', dataBlobKey(id), parts, signal);
  }

  /** For a data blob of which this is to be the only copy. Rejects with STORE_FAILED unless the store then gives the same bytes. */
  async putOnlyCopy(id: number, parts: readonly Uint8Array[], signal?: AbortSignal): Promise<void> {
    await this.putDataBlob(id, parts, signal);
    const stored = await this.getDataBlob(id, signal).catch((error: Error) => error);
    if (stored instanceof Error || !Buffer.concat(parts).equals(stored)) {
      const why = stored instanceof Error ? stored.message : 'it has other bytes';
      throw new ScriptoriumError('STORE_FAILED', `${this.url} has not kept data blob ${id}: ${why}`);
    }
  }

  getDataBlob(id: number, signal?: AbortSignal): Promise<Uint8Array> {
    return this.#get('dataBlob', dataBlobKey(id), signal, (content) => content);
  }

  /** One request, for the blocks of 64 KiB that hold the range. Rejects with CORRUPT if the data blob ends before. */
  async readDataBlob(id: number, offset: number, length: number, signal?: AbortSignal): Promise<Uint8Array> {
    if (length === 0) return new Uint8Array(0);
    const key = dataBlobKey(id);
    const tooShort = (): Error => damaged(this.#path(key), `it ends before byte ${offset + length}`);
    if (offset + length > MAX_CONTENT_BYTES.dataBlob) throw tooShort();
    const envelope = this.#envelope(key);
    const { firstBlock, ...range } = envelope.locate(offset, length);
    const stored = await this.#read(key, range, signal);
    try {
      const start = offset % BLOCK_BYTES;
      const bytes = envelope.unwrapBlocks(stored, firstBlock).subarray(start, start + length);
      if (bytes.length < length) throw tooShort();
      return bytes;
    } catch (error) {
      await this.#checkHead(key, signal); // only the head tells a wrong key from damage
      throw error;
    }
  }

  /** The size of its content; null if it is not there. One request, which is no listing. */
  async dataBlobSize(id: number, signal?: AbortSignal): Promise<number | null> {
    const bytes = await this.#store.size(this.#path(dataBlobKey(id)), signal);
    return bytes === null ? null : contentSize(bytes, this.#key !== null);
  }

  /** One request. It reads nothing that would need a check. */
  async has(key: string, signal?: AbortSignal): Promise<boolean> {
    return (await this.#store.get(this.#path(key), { offset: 0, length: 1 }, signal)) !== null;
  }

  /** Leaves an object without content, by which other workers can tell that they see the same store. */
  async putMark(incarnation: string, signal?: AbortSignal): Promise<void> {
    await this.#guard?.();
    await this.#store.put(this.#path(markKey(incarnation)), [new Uint8Array(0)], signal);
  }

  /** Names the incarnation of the worker that writes here; empty if none does. */
  putWriterLock(incarnation: string): Promise<void> {
    return this.#put('writerLock', WRITER_LOCK_KEY, [Buffer.from(incarnation)]);
  }

  getWriterLock(): Promise<string> {
    return this.#get('writerLock', WRITER_LOCK_KEY, undefined, (content) => Buffer.from(content).toString());
  }

  /** For `prune`, which knows what may go. */
  async delete(keys: readonly string[], signal?: AbortSignal): Promise<void> {
    const paths = keys.map((key) => this.#path(key));
    await this.#guard?.();
    await this.#store.delete(paths, signal);
  }

  /** Closes the store. */
  close(): void {
    this.#store.close();
  }

  async *#blocks(name: SnapshotName, snapshot: Snapshot, signal?: AbortSignal): AsyncGenerator<Uint8Array, void> {
    const path = this.#path(snapshotKey(name));
    try {
      yield* checkedBlocks(snapshot, path, this.#uncheckedBlocks(name, snapshot.blocks, signal));
    } catch (error) {
      const isMismatch = isScriptoriumError(error) && error.code === 'BAD_SNAPSHOT';
      throw isMismatch ? damaged(path, 'its parts have other blocks than it describes', error) : error;
    }
  }

  async *#uncheckedBlocks(name: SnapshotName, blocks: number, signal?: AbortSignal): AsyncGenerator<Uint8Array, void> {
    for (let part = 0; part < name.parts; part++) {
      const count = Math.min(PART_BLOCKS, blocks - part * PART_BLOCKS);
      yield* await this.#get('part', partKey(uploadOf(name), part), signal, (content) => decodePart(content, count));
    }
  }

  async #put(kind: Kind, key: string, parts: readonly Uint8Array[], signal?: AbortSignal): Promise<void> {
    if (sizeOf(parts) > MAX_CONTENT_BYTES[kind])
      throw new ScriptoriumError(
        'TOO_LARGE',
        `a ${kind === 'dataBlob' ? 'data blob' : kind} in the archive has at most ${MAX_CONTENT_BYTES[kind]} bytes`,
      );
    const buffer = this.#pool.take(storedSize(sizeOf(parts), this.#key !== null));
    const stored = this.#envelope(key).wrap(parts, undefined, buffer);
    await this.#guard?.(key);
    await this.#store.put(this.#path(key), [stored], signal);
    this.#pool.give(buffer); // a put that has failed may still read it
  }

  async #get<T>(kind: Kind, key: string, signal: AbortSignal | undefined, decode: (content: Uint8Array) => T) {
    // Of an object that is too long, this reads a part whose last block does not pass.
    const length = storedSize(MAX_CONTENT_BYTES[kind], this.#key !== null) + 1;
    const content = this.#envelope(key).unwrap(await this.#read(key, { offset: 0, length }, signal));
    try {
      return decode(content);
    } catch (cause) {
      throw damaged(this.#path(key), (cause as Error).message, cause);
    }
  }

  async #checkHead(key: string, signal?: AbortSignal): Promise<void> {
    this.#envelope(key).checkHead(await this.#read(key, { offset: 0, length: HEAD_BYTES }, signal));
  }

  async #read(key: string, range: ByteRange, signal?: AbortSignal): Promise<Uint8Array> {
    const stored = await this.#store.get(this.#path(key), range, signal);
    if (stored === null) throw new ScriptoriumError('RANGE_GONE', `${this.#path(key)} is missing from the archive`);
    return stored;
  }

  #envelope(key: string): Envelope {
    return new Envelope(this.#path(key), this.#key);
  }

  #path(key: string): string {
    return `${this.clusterId}/${key}`;
  }
}
