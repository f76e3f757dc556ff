/**
 * Reads and writes the objects of one cluster's archive. The archive is a continuous copy of the cluster's history in a
 * store (an S3 bucket or a folder), from which a new cluster can be restored to any archived entry or time.
 *
 * An object is written whole and never appended to. docs/internals/archive-format.md has the details of each kind:
 * - A segment holds consecutive committed batches of the log. It is unrelated to the segment files of a journal.
 * - A snapshot is stored as several objects: a small head with the manifest, and parts with the snapshot's blocks.
 *   The parts of a chunked snapshot hold only its index. Its content lies in chunks, which snapshots share.
 * - Bundles and data blobs are copies of the blobs that segments and snapshots refer to.
 * - A pointer is an empty object whose name helps to find a snapshot, or the start of the log.
 * - The writer lock names the one leader that may write.
 *
 * Each shard has its own history, with all these kinds of objects. That of shard 0 lies directly in the cluster's
 * folder, and that of shard N in `shards/N/` below it. A listing never descends into folders, so it sees one shard
 * only.
 *
 * There is no index object. A restore is planned from the objects' names alone, and assumes that every listed segment
 * and snapshot is usable. So a segment or snapshot must be written only after the bundles and data blobs that it needs.
 *
 * The class `Archive` adds checksums or encryption to every object that it writes, and checks all content that it
 * returns. The rest of this folder:
 * - store/ gives buckets and folders one interface, and format/ defines the names and bytes of objects.
 * - lister.ts lists names, and plan/ decides from names what can be restored or deleted.
 * - prune.ts deletes old history, and scrub/ finds and repairs damaged objects.
 * - service/ runs in each worker, and uploads while the worker leads. Start with service/archiver.ts.
 * The operator's commands that restore, verify and export are in src/ops/operator/archive.
 */

import { BufferPool } from '../../base/buffer-pool.ts';
import { Semaphore } from '../../base/concurrency.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { StoredBundle } from '../../node/machine/programs/stored-bundle.ts';
import { sizeOf } from '../../wire/blob.ts';
import { checkedBlocks, type SnapshotSource } from '../../wire/checked-blocks.ts';
import { type ChunkSource, joinChunks } from '../../wire/chunked-snapshot.ts';
import { chunksOf, ownBlobOf, type Totals, totalsOf } from '../../wire/objects.ts';
import { type Chunk, SNAPSHOT_BLOCK_BYTES, type Snapshot } from '../../wire/snapshot.ts';
import {
  type ArchivedChunk,
  CHUNK_PART_BYTES,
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
  type StoredHead,
} from './format/contents.ts';
import { BLOCK_BYTES, contentSize, damaged, Envelope, HEAD_BYTES, storedSize } from './format/envelope.ts';
import type { ArchiveKey } from './format/key.ts';
import {
  bundleKey,
  chunkKey,
  dataBlobKey,
  markKey,
  parentKey,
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
import { firstOf, Lister } from './lister.ts';
import type { Restorable } from './plan/spans.ts';
import { isFault, orFault, readAhead } from './reading.ts';
import type { ByteRange, Store } from './store/store.ts';

/** The maximum size of the upload buffers that are kept for reuse. It suffices for a busy leader's parallel uploads. */
const MAX_IDLE_BYTES = 48 * 1024 * 1024;

/** The size up to which nearby pieces of a chunk are read by one request. Each request is slow and has a price. */
const RANGE_BYTES = 4 * 1024 * 1024;
const RANGES_AT_ONCE = 8;

type Kind = keyof typeof MAX_CONTENT_BYTES;

/** A check that runs before each put or delete, and forbids it by rejecting. `key` names the object being put. */
export type Guard = (key?: string) => Promise<void>;

export interface ArchivedSnapshot extends StoredHead, SnapshotSource {
  /** Reads and checks the snapshot's parts, but not its chunks. Without chunks, this is the same as `blocks`. */
  ownBlocks(): AsyncGenerator<Uint8Array, void>;
}

/** Reads a snapshot as it is stored: yields the blocks of each of `chunks`, and then those of its own blob. */
export type ReadSnapshotBlobs = (chunks: readonly Chunk[]) => AsyncIterable<Uint8Array>;

/** Returns the ids of the clusters that have an archive in this store. */
export const clustersIn = async (store: Store, signal?: AbortSignal): Promise<string[]> =>
  (await store.folders(signal)).filter((name) => /^[0-9a-f]{32}$/.test(name));

/**
 * The archive of one shard of a cluster. A string named `key` is the name of an object, and an `ArchiveKey` is the
 * encryption key.
 *
 * Any request may reject with STORE_FAILED, ABORTED or CLOSED, and a failed put is safe to repeat. A read may also
 * reject with RANGE_GONE (the object is missing), CORRUPT, WRONG_KEY or UNSUPPORTED_FORMAT. The message names the
 * object.
 */
export class Archive {
  readonly clusterId: string;
  readonly shard: number;
  readonly #store: Store;
  readonly #pool = new BufferPool(MAX_IDLE_BYTES);
  readonly #key: ArchiveKey | null;
  readonly #guard: Guard | undefined;

  constructor(store: Store, clusterId: string, key: ArchiveKey | null = null, guard?: Guard, shard = 0) {
    this.shard = shard;
    this.#guard = guard;
    this.#store = store;
    this.clusterId = clusterId;
    this.#key = key;
  }

  /** Where the shard's objects are, for messages. */
  get url(): string {
    return `${this.#store.url}/${this.#folder}`;
  }

  /** Returns the archive of another shard of this cluster. Both use one store, so closing either closes both. */
  forShard(shard: number): Archive {
    return shard === this.shard ? this : new Archive(this.#store, this.clusterId, this.#key, this.#guard, shard);
  }

  /**
   * Looks for this archive by listing, as a restore does. Call it once something has been archived. Resolves with what
   * is wrong, or with null. A store can keep and return every object, and still list them wrongly. s3rver 3.7.1 lists
   * no folder that holds only folders.
   */
  async whyNotFound(signal?: AbortSignal): Promise<string | null> {
    const remedy = 'use a store whose listings work, and allow the worker to list it';
    if (!(await clustersIn(this.#store, signal)).includes(this.clusterId))
      return `a listing of ${this.#store.url} does not show the folder of this cluster; ${remedy}`;
    const lister = this.lister(signal);
    const first = (await firstOf(lister.segments())) ?? (await firstOf(lister.snapshots()));
    return first === undefined ? `a listing of ${this.url} shows none of the archived objects; ${remedy}` : null;
  }

  /** Returns a `Lister` for the names of this archive's objects. No request is sent until the lister is used. */
  lister(signal?: AbortSignal): Lister {
    const store = this.#store;
    const prefix = this.#path('');
    async function* list(folder: string, startAfter?: string) {
      for await (const object of store.list(prefix + folder, startAfter && prefix + startAfter, signal))
        yield { ...object, key: object.key.slice(prefix.length) };
    }
    return new Lister(list, this.#key !== null);
  }

  /**
   * Rejects with WRONG_KEY unless the newest of `segments` was written with this archive's encryption key. If there is
   * no segment, checks the newest of `snapshots` instead. Does not reject if the checked object is merely damaged.
   */
  async checkKey({ segments, snapshots }: Restorable, signal?: AbortSignal): Promise<void> {
    const [key] = [...segments.slice(-1).map(segmentKey), ...snapshots.slice(-1).map(snapshotKey)];
    if (key === undefined) return;
    await this.#checkHead(key, signal).catch((error) => {
      if (!isScriptoriumError(error) || error.code !== 'CORRUPT') throw error;
    });
  }

  /** Writes a segment. Its batches must be committed and total at most 64 MiB. They are copied during the call. */
  async putSegment(segment: Segment, signal?: AbortSignal): Promise<SegmentName> {
    const name = nameOfSegment(segment.batches);
    await this.#put('segment', segmentKey(name), encodeSegment(segment), signal);
    if (name.firstIndex === 1) await this.#put('pointer', startKey(0), [], signal);
    return name;
  }

  getSegment(name: SegmentName, signal?: AbortSignal): Promise<Segment> {
    return this.#get('segment', segmentKey(name), signal, (content) => {
      const segment = decodeSegment(content);
      if (segmentKey(nameOfSegment(segment.batches)) !== segmentKey(name))
        throw new Error('its entries do not match its name');
      return segment;
    });
  }

  /**
   * Writes a snapshot: first the chunks that the archive lacks, then its parts of 8 MiB, one at a time, then its head,
   * then its pointers. If the blocks do not match the manifest, rejects with BAD_SNAPSHOT before the head is written,
   * so the snapshot is never listed.
   */
  async putSnapshot(head: SnapshotHead, read: ReadSnapshotBlobs, signal?: AbortSignal): Promise<SnapshotName> {
    const { snapshot, dataBlobs } = head;
    const name = nameOfSnapshot(snapshot);
    const shared = await this.#shareChunks(name, chunksOf(snapshot), signal);
    const chunks = chunksOf(snapshot).map((chunk) => shared.get(chunk.digest) ?? { ...chunk, index: name.index });
    const lacking = chunks.filter(({ digest }) => !shared.has(digest));
    const blocks = read(lacking)[Symbol.asyncIterator]();
    try {
      for (const chunk of lacking) await this.putChunk(chunk, nextOf(blocks, totalsOf(chunk).blocks), signal);
      await putInParts(ownBlobOf(snapshot), nextOf(blocks), (part, partBlocks) =>
        this.#put('part', partKey(uploadOf(name), part), encodePart(partBlocks), signal),
      );
    } finally {
      await blocks.return?.();
    }
    await this.#put('snapshot', snapshotKey(name), encodeSnapshotHead({ snapshot, dataBlobs, chunks }), signal);
    for (const key of pointerKeys(name)) await this.#put('pointer', key, [], signal);
    return name;
  }

  /** Writes a chunk. Rejects with BAD_SNAPSHOT if `blocks` do not match the chunk's digest. */
  putChunk(chunk: ArchivedChunk, blocks: AsyncIterable<Uint8Array>, signal?: AbortSignal): Promise<void> {
    return putInParts(totalsOf(chunk), blocks, (part, partBlocks) =>
      this.#put('chunk', chunkKey(chunk, part), partBlocks, signal),
    );
  }

  /** Yields the blocks of a chunk. Throws CORRUPT at the end if they do not match the chunk's digest. */
  chunkBlocks(chunk: ArchivedChunk, signal?: AbortSignal): AsyncGenerator<Uint8Array, void> {
    const getPart = (part: number) => this.#get('chunk', chunkKey(chunk, part), signal, (content) => content);
    async function* blocks(): AsyncGenerator<Uint8Array, void> {
      for (let part = 0; part * CHUNK_PART_BYTES < chunk.bytes; part++) {
        const bytes = await getPart(part);
        for (let at = 0; at < bytes.length; at += SNAPSHOT_BLOCK_BYTES)
          yield bytes.subarray(at, at + SNAPSHOT_BLOCK_BYTES);
      }
    }
    const key = chunkKey(chunk, 0);
    return this.#blaming(key, 'its content does not match its name', checkedBlocks(totalsOf(chunk), key, blocks()));
  }

  /** Reads the head of a snapshot. The function `blocks` of the result reads the content in a stream. */
  async getSnapshot(name: SnapshotName, signal?: AbortSignal): Promise<ArchivedSnapshot> {
    const head = await this.#get('snapshot', snapshotKey(name), signal, (content) => {
      const found = decodeSnapshotHead(content);
      if (snapshotKey(nameOfSnapshot(found.snapshot)) !== snapshotKey(name))
        throw new Error('its manifest does not match its name');
      return found;
    });
    const ownBlocks = () => this.#ownBlocks(name, head.snapshot, signal);
    const joined = () =>
      this.#blaming(snapshotKey(name), 'its index is malformed', this.#joinChunks(head, ownBlocks(), signal));
    return { ...head, ownBlocks, blocks: head.snapshot.chunked === undefined ? ownBlocks : joined };
  }

  /**
   * Rejects with RANGE_GONE if a starting point for restores has been lost, which means that it is missing although its
   * pointer exists. The starting point is the snapshot at `index`, or for index 0 the segment with entry 1.
   */
  async checkStart(index: number, signal?: AbortSignal): Promise<void> {
    // Retention may be running concurrently. It deletes the pointer first and then the starting point, so check them in
    // the opposite order. A regular deletion then never looks like a loss.
    if ((await this.lister(signal).hasStart(index)) || !(await this.has(startKey(index), signal))) return;
    const what = index === 0 ? 'the beginning of the log' : `the snapshot of entry ${index}`;
    throw new ScriptoriumError(
      'RANGE_GONE',
      `${what} is missing from the archive; to continue without it, delete ${this.#path(startKey(index))}`,
    );
  }

  /** Writes a bundle under the hash of its code, which has 32 hex digits. */
  putBundle(hash: string, bundle: StoredBundle, signal?: AbortSignal): Promise<void> {
    return this.#put('bundle', bundleKey(hash), encodeStoredBundle(bundle), signal);
  }

  getBundle(hash: string, signal?: AbortSignal): Promise<StoredBundle> {
    return this.#get('bundle', bundleKey(hash), signal, decodeStoredBundle);
  }

  /** Writes a data blob whose content is the concatenation of `parts`. */
  putDataBlob(id: number, parts: readonly Uint8Array[], signal?: AbortSignal): Promise<void> {
    return this.#put('dataBlob', dataBlobKey(id), parts, signal);
  }

  /**
   * Writes a data blob that will have no copy outside the archive, and reads it back. Rejects with STORE_FAILED unless
   * the store returns the same bytes.
   */
  async putOnlyCopy(id: number, parts: readonly Uint8Array[], signal?: AbortSignal): Promise<void> {
    await this.putDataBlob(id, parts, signal);
    const stored = await this.getDataBlob(id, signal).catch((error: Error) => error);
    if (stored instanceof Error || !Buffer.concat(parts).equals(stored)) {
      const why = stored instanceof Error ? stored.message : 'the bytes that were read back differ';
      throw new ScriptoriumError('STORE_FAILED', `${this.url} did not store data blob ${id} correctly: ${why}`);
    }
  }

  getDataBlob(id: number, signal?: AbortSignal): Promise<Uint8Array> {
    return this.#get('dataBlob', dataBlobKey(id), signal, (content) => content);
  }

  /**
   * Reads a range of a data blob with one request, which fetches only the 64 KiB blocks that hold the range. Rejects
   * with CORRUPT if the data blob ends before the range does.
   */
  readDataBlob(id: number, offset: number, length: number, signal?: AbortSignal): Promise<Uint8Array> {
    return this.#readRange('dataBlob', dataBlobKey(id), { offset, length }, signal);
  }

  /** Returns the size of a data blob's content in bytes, or null if the data blob is missing. Sends one request. */
  async dataBlobSize(id: number, signal?: AbortSignal): Promise<number | null> {
    const bytes = await this.#store.size(this.#path(dataBlobKey(id)), signal);
    return bytes === null ? null : contentSize(bytes, this.#key !== null);
  }

  /** Returns whether an object exists. Sends one request, and does not check the object's content. */
  async has(key: string, signal?: AbortSignal): Promise<boolean> {
    return (await this.#store.get(this.#path(key), { offset: 0, length: 1 }, signal)) !== null;
  }

  /**
   * Writes an empty object that is named after a worker's incarnation. The leader looks for this object, to check that
   * the worker uses the same archive store as the leader.
   */
  async putMark(incarnation: string, signal?: AbortSignal): Promise<void> {
    await this.#guard?.();
    await this.#store.put(this.#path(markKey(incarnation)), [new Uint8Array(0)], signal);
  }

  /** Writes the writer lock, which holds the incarnation of the leader that may write. An empty string releases it. */
  putWriterLock(incarnation: string): Promise<void> {
    return this.#put('writerLock', WRITER_LOCK_KEY, [Buffer.from(incarnation)]);
  }

  getWriterLock(): Promise<string> {
    return this.#get('writerLock', WRITER_LOCK_KEY, undefined, (content) => Buffer.from(content).toString());
  }

  /** Deletes objects. Retention (prune.ts) decides which objects are safe to delete. */
  async delete(keys: readonly string[], signal?: AbortSignal): Promise<void> {
    const paths = keys.map((key) => this.#path(key));
    await this.#guard?.();
    await this.#store.delete(paths, signal);
  }

  /** Closes the store. */
  close(): void {
    this.#store.close();
  }

  /**
   * Returns, by digest, those of a new snapshot's chunks that the archive has from the previous snapshot, the *parent*.
   *
   * Retention may run concurrently, and a store has no locks. So the sharing is announced first, and only then is the
   * parent's head looked for. Retention works in the opposite order: it deletes old heads, and then reads the
   * announcements (plan/retention.ts). Either this method finds the parent gone, or retention spares the chunks.
   */
  async #shareChunks(name: SnapshotName, chunks: readonly Chunk[], signal?: AbortSignal) {
    const shared = new Map<string, ArchivedChunk>();
    if (chunks.length === 0) return shared;
    const parent = await firstOf(this.lister(signal).snapshotsUntil({ index: name.index - 1 }));
    if (parent === undefined) return shared;
    const head = await orFault(this.getSnapshot(parent, signal));
    const wanted = new Set(chunks.map(({ digest }) => digest));
    const common = isFault(head) ? [] : head.chunks.filter(({ digest }) => wanted.has(digest));
    if (common.length === 0) return shared;
    await this.#put('pointer', parentKey(parent.index, name), [], signal);
    if (!(await this.has(snapshotKey(parent), signal))) return shared;
    for await (const [chunk, isThere] of readAhead(common, (each) => this.#hasChunk(each, signal)))
      if (isThere) shared.set(chunk.digest, chunk);
    return shared;
  }

  /** Returns whether each part of a chunk exists and has the right size. Does not read the content. */
  async #hasChunk(chunk: ArchivedChunk, signal?: AbortSignal): Promise<boolean> {
    for (let part = 0, left = chunk.bytes; left > 0; part++, left -= CHUNK_PART_BYTES) {
      const bytes = await this.#store.size(this.#path(chunkKey(chunk, part)), signal);
      if (bytes !== storedSize(Math.min(left, CHUNK_PART_BYTES), this.#key !== null)) return false;
    }
    return true;
  }

  async *#joinChunks(
    { snapshot, chunks }: StoredHead,
    ownBlocks: AsyncIterable<Uint8Array>,
    signal?: AbortSignal,
  ): AsyncGenerator<Uint8Array, void> {
    const index: Uint8Array[] = [];
    for await (const block of ownBlocks) index.push(block);
    const byDigest = new Map(chunks.map((chunk) => [chunk.digest, chunk]));
    const requests = new Semaphore(RANGES_AT_ONCE);
    const read: ChunkSource['read'] = async ({ digest }, start, bytes) => {
      const parts: Uint8Array[] = [];
      for (let at = start; at < start + bytes; at += parts.at(-1)!.length) {
        const key = chunkKey(byDigest.get(digest)!, Math.floor(at / CHUNK_PART_BYTES));
        const offset = at % CHUNK_PART_BYTES;
        const length = Math.min(start + bytes - at, CHUNK_PART_BYTES - offset);
        parts.push(await requests.run(1, () => this.#readRange('chunk', key, { offset, length }, signal)));
      }
      return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
    };
    yield* joinChunks(snapshot, Buffer.concat(index), { read, copies: [], rangeBytes: RANGE_BYTES });
  }

  #ownBlocks(name: SnapshotName, snapshot: Snapshot, signal?: AbortSignal): AsyncGenerator<Uint8Array, void> {
    const key = snapshotKey(name);
    const totals = ownBlobOf(snapshot);
    const blocks = checkedBlocks(totals, key, this.#uncheckedBlocks(name, totals.blocks, signal));
    return this.#blaming(key, 'the blocks in its parts do not match its manifest', blocks);
  }

  /** Passes `blocks` through, and turns BAD_SNAPSHOT into an error which says that the object `key` is damaged. */
  async *#blaming(key: string, why: string, blocks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
    try {
      yield* blocks;
    } catch (error) {
      throw isScriptoriumError(error) && error.code === 'BAD_SNAPSHOT' ? damaged(this.#path(key), why, error) : error;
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
        `a ${kind === 'dataBlob' ? 'data blob' : kind} in the archive must be at most ${MAX_CONTENT_BYTES[kind]} bytes`,
      );
    const buffer = this.#pool.take(storedSize(sizeOf(parts), this.#key !== null));
    const stored = this.#envelope(key).wrap(parts, undefined, buffer);
    await this.#guard?.(key);
    await this.#store.put(this.#path(key), [stored], signal);
    // The buffer is reused only after success, because a request that has failed may still be reading it.
    this.#pool.give(buffer);
  }

  async #get<T>(kind: Kind, key: string, signal: AbortSignal | undefined, decode: (content: Uint8Array) => T) {
    // Limit the read, to bound memory use. An oversized object is cut off, and then fails the check of its last block.
    const length = storedSize(MAX_CONTENT_BYTES[kind], this.#key !== null) + 1;
    const content = this.#envelope(key).unwrap(await this.#read(key, { offset: 0, length }, signal));
    try {
      return decode(content);
    } catch (cause) {
      throw damaged(this.#path(key), (cause as Error).message, cause);
    }
  }

  async #readRange(kind: Kind, key: string, { offset, length }: ByteRange, signal?: AbortSignal): Promise<Uint8Array> {
    if (length === 0) return new Uint8Array(0);
    const tooShort = (): Error => damaged(this.#path(key), `it ends before byte ${offset + length}`);
    if (offset + length > MAX_CONTENT_BYTES[kind]) throw tooShort();
    const envelope = this.#envelope(key);
    const { firstBlock, ...range } = envelope.locate(offset, length);
    const stored = await this.#read(key, range, signal);
    try {
      const start = offset % BLOCK_BYTES;
      const bytes = envelope.unwrapBlocks(stored, firstBlock).subarray(start, start + length);
      if (bytes.length < length) throw tooShort();
      return bytes;
    } catch (error) {
      // A wrong encryption key looks like a damaged block. So check the object's header, which throws WRONG_KEY if the
      // encryption key is the cause.
      await this.#checkHead(key, signal);
      throw error;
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
    return `${this.#folder}/${key}`;
  }

  get #folder(): string {
    return this.shard === 0 ? this.clusterId : `${this.clusterId}/shards/${this.shard}`;
  }
}

/** Yields the next `count` items of an iterator, or all that are left. The iterator stays open. */
async function* nextOf<Item>(items: AsyncIterator<Item>, count = Number.POSITIVE_INFINITY): AsyncGenerator<Item, void> {
  for (let left = count; left > 0; left--) {
    const { done, value } = await items.next();
    if (done === true) return;
    yield value;
  }
}

/** Calls `put` for each part. If the blocks are not as expected, rejects with BAD_SNAPSHOT before the last call. */
async function putInParts(
  expected: Totals,
  blocks: AsyncIterable<Uint8Array>,
  put: (part: number, blocks: readonly Uint8Array[]) => Promise<void>,
): Promise<void> {
  const waiting: Uint8Array[] = [];
  let part = 0;
  for await (const block of checkedBlocks(expected, 'the snapshot for the archive', blocks)) {
    if (waiting.length === PART_BLOCKS) await put(part++, waiting.splice(0));
    waiting.push(block);
  }
  if (waiting.length > 0) await put(part, waiting);
}
