/**
 * Reads and writes the blobs of a shard. A blob is a data blob, a snapshot or a bundle of code. It is stored as a
 * sequence of 4 KiB blocks, each with a checksum that is checked on every read. A "copy" is what this disk has of one
 * blob. This is the main file of the folder. It is used by a running scribe (src/node/scribe/blobs) and by the offline
 * tools, and those callers decide which blobs to keep.
 *
 * The blocks of a blob lie in one or both of two places:
 * - In the blob's own file, which holds the blocks, then their checksums, then a trailer. The checksums are salted with
 *   the blob's id, the block's position and the cluster's id, so that a block in the wrong place fails its check.
 * - In the journal's segments, if the bytes arrived in the log as out-of-line values (kept-segments.ts). They form
 *   "runs" (runs.ts), which later entries may lengthen. The copy has gaps if this scribe has skipped a part of the log.
 *
 * If a blob lies in both places, its own file holds the first bytes, and the runs hold the rest.
 *
 * A data blob of out-of-line values may end inside a block, and another scribe's copy may go on from there. So a copy
 * knows its length in bytes. It pads its last block with zeros only for a reader that needs none of the missing bytes.
 *
 * object-store.ts adds the metadata of snapshots and bundles. folder.ts manages the folder and its small files,
 * new-file.ts writes a file atomically, and open-files.ts caches the files that are open for reading.
 */
import { readdir } from 'node:fs/promises';
import { sumBlocks } from '../../base/addon/addon.ts';
import { copyInto } from '../../base/bytes.ts';
import { allEnded, Semaphore } from '../../base/concurrency.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { assert } from '../../core/assert.ts';
import type { DataBlobRange } from '../../core/types.ts';
import {
  BLOB_BLOCK_BYTES,
  type BlobId,
  type BlockRange,
  blocksBetween,
  blocksIn,
  blocksOfAll,
  checked,
  describeBlob,
  neededEndOf,
  type Piece,
  type Pieces,
  partOf,
  pieceBytesOf,
  pieceIn,
  STEP_BYTES,
  SUM_BYTES,
  toggleSalt,
} from '../../wire/blob.ts';
import type { ListedDataBlob } from '../../wire/blob-protocol.ts';
import { u32At } from '../../wire/byte-reader.ts';
import { checkedPieces } from '../../wire/checked-blocks.ts';
import { u32 } from '../../wire/codec.ts';
import {
  blocksTouchedBy,
  DATA_BLOB_CATALOG,
  type DataBlobCatalog,
  deadBy,
  MAX_DATA_BLOB_BYTES,
  NO_CATALOG,
  placesIn,
  rangesIn,
} from '../../wire/data-blob.ts';
import type { Totals } from '../../wire/objects.ts';
import { cannotRead, codeOf, unlessAbsent } from '../file-errors.ts';
import { type BlobFolder, FRAMING_BYTES, shardsAmong } from './folder.ts';
import { KeptSegments, type ShardSegments } from './kept-segments.ts';
import { type OpenFile, OpenFiles, type Paths } from './open-files.ts';
import { type LoggedRange, Run, readBuffers, readRun } from './runs.ts';

const CATALOG_FILE = 'CATALOG';
/** Checksums are read from the disk, and cached, for this many blocks at a time. */
const TABLE_BLOCKS = 1024;
/** The trailer of a file whose blob ends inside a block also has the blob's length, as a u32. */
const LENGTH_BYTES = 4;
/** If a read fails with one of these codes, the copy counts as damaged, and should be replaced by a new copy. */
const DAMAGE = ['CORRUPT', 'ENOENT', 'EIO', 'EBADMSG', 'EACCES'];

export const blobFileName = (id: BlobId): string => `${String(id).padStart(16, '0')}.blob`;
/** The id of the blob in the file `name`: a number for a data blob, a hash for an object. Null for any other file. */
export const idOfFile = (name: string): BlobId | null =>
  /^\d{16}\.blob$/.test(name) ? Number.parseInt(name, 10) : (/^([\da-f]{64})\.blob$/.exec(name)?.[1] ?? null);

/** This disk's copy of a blob. */
class Copy {
  /** The length of what the blob's own file holds; 0 if it has none. */
  readonly ownBytes: number;
  /** The parts of the blob that lie in the journal's segments, sorted by their offsets. */
  readonly runs: Run[];
  isDamaged = false;

  constructor(ownBytes: number, runs: Run[] = []) {
    this.ownBytes = ownBytes;
    this.runs = runs;
  }

  get ownBlocks(): number {
    return blocksIn(this.ownBytes);
  }

  /** The length of the copy, including any gaps. */
  get bytes(): number {
    return this.runs.at(-1)?.end ?? this.ownBytes;
  }

  get blocks(): number {
    return blocksIn(this.bytes);
  }

  /** True if the copy has no gap and no known damage. It may still be shorter than another scribe's copy. */
  get isWhole(): boolean {
    const { runs, ownBytes } = this;
    return !this.isDamaged && runs.every(({ offset }, at) => offset <= (runs[at - 1]?.end ?? ownBytes));
  }

  /** Returns the position in `runs` of the last run that begins at or before the byte `offset`, or -1. */
  lastRunFrom(offset: number): number {
    return this.runs.findLastIndex((run) => run.offset <= offset);
  }

  runAt(offset: number): Run | undefined {
    const run = this.runs[this.lastRunFrom(offset)];
    return run !== undefined && offset < run.end ? run : undefined;
  }
}

/** Hears where on the disk the blocks of each data blob lie. */
interface PlaceWatcher {
  /** The data blob now has no runs, and `ownBytes` in its own file. That is 0 if it has no such file. */
  reset(dataBlob: number, ownBytes: number): void;
  /** The data blob has gained this range, or the range has moved. */
  added(range: LoggedRange): void;
}

/** Completes a written file, and makes it this disk's copy of the blob `id`, in place of any earlier copy.
 * `bytes` is the length of a data blob that ends inside its last block. */
export type Finish = (id: BlobId, bytes?: number) => Promise<void>;

/** One shard's part of a `BlobDisk`. */
export interface ShardBlobDisk {
  readonly folder: BlobFolder;
  readonly openFiles: OpenFiles;
  readonly kept: ShardSegments;
}

/**
 * The blobs of all shards on one disk. A disk must have only one instance, because the shards share the kept segments.
 * With two instances, one would delete segments that hold data blobs known only to the other. The constructor does no
 * I/O.
 */
export class BlobDisk {
  readonly kept: KeptSegments;
  readonly #openFiles = new OpenFiles();

  constructor(directory: string, clusterId: string) {
    this.kept = new KeptSegments(directory, clusterId, this.#openFiles);
  }

  /** Returns the argument of `BlobFiles.openOn`. The shard's folder is created with the shard's first file. */
  forShard(shard: number): ShardBlobDisk {
    const kept = this.kept.forShard(shard);
    return { folder: kept.folder, openFiles: this.#openFiles, kept };
  }

  /** Resolves with shard 0 and all shards that have a folder, in ascending order. */
  async shards(): Promise<number[]> {
    return shardsAmong(await this.forShard(0).folder.names());
  }

  /**
   * Deletes all blobs of a shard other than 0, and the kept segments that no other shard needs. The shard's `BlobFiles`
   * must be closed, or never have been opened. After a crash or a failure, call it again.
   */
  removeShard(shard: number): Promise<void> {
    return this.kept.removeShard(shard);
  }
}

/** One shard's blobs. Methods that write reject with NO_SPACE, READ_ONLY, IO_ERROR or another file system error. */
export class BlobFiles {
  readonly folder: BlobFolder;
  readonly kept: ShardSegments;
  /** The catalog (the list of needed data blobs) that was last passed to `retain`, or was found on the disk. */
  catalog = NO_CATALOG;
  /** Called when a copy is first found damaged. */
  onDamage: (id: BlobId, why: string) => void = () => {};
  readonly #copies = new Map<BlobId, Copy>();
  readonly #open: OpenFiles;
  /**
   * Limits concurrent reads, because each may need a file descriptor. Node.js has only four threads for file I/O, so
   * many more reads at once would not be faster.
   */
  readonly #reading = new Semaphore(8);
  /** For each blob whose file is being replaced or deleted: a promise that resolves when those changes have ended. */
  readonly #changing = new Map<BlobId, Promise<void>>();
  /** The reads that have a file open. */
  readonly #runningReads = new Set<Promise<unknown>>();
  #watcher: PlaceWatcher | null = null;
  #isClosed = false;

  private constructor({ folder, kept, openFiles }: ShardBlobDisk) {
    this.folder = folder;
    this.kept = kept;
    this.#open = openFiles;
  }

  /** Like `openOn`, for a tool that has no `BlobDisk` and deletes no kept segments. */
  static open(directory: string, clusterId: string, shard = 0): Promise<BlobFiles> {
    return BlobFiles.openOn(new BlobDisk(directory, clusterId).forShard(shard));
  }

  /** Finds the blobs on the disk, without changing anything there. Rejects with UNSUPPORTED_FORMAT or IO_ERROR. */
  static async openOn(disk: ShardBlobDisk): Promise<BlobFiles> {
    const files = new BlobFiles(disk);
    await files.#load().catch((cause: unknown) => Promise.reject(cannotRead(files.folder.pathOf(), cause)));
    return files;
  }

  get ids(): readonly BlobId[] {
    return [...this.#copies.keys()];
  }

  get dataBlobs(): readonly ListedDataBlob[] {
    return [...this.#copies].flatMap(([id, { bytes, isWhole, runs }]) =>
      typeof id === 'number' ? { id, size: bytes, isWhole, lastIndex: runs.at(-1)?.index ?? 0 } : [],
    );
  }

  /** The size of all blobs' own files. The blocks that lie in the journal's segments do not count. */
  get ownBytes(): number {
    let blocks = 0;
    for (const { ownBlocks } of this.#copies.values()) blocks += ownBlocks;
    return pieceBytesOf(blocks);
  }

  find(
    id: BlobId,
  ): Readonly<Pick<Copy, 'blocks' | 'bytes' | 'isDamaged' | 'isWhole' | 'ownBytes' | 'runs'>> | undefined {
    return this.#copies.get(id);
  }

  /**
   * Registers a range that was found in the log. If the journal is open for writing, the caller must first have called
   * `kept.hold` for the range's segment, so that the journal does not reuse the segment.
   *
   * If the same range is already registered at another place on the disk, the new place replaces the old one. This
   * happens when the range's batch was damaged, and the repair has written the batch to a new place in the journal.
   */
  addRange(range: LoggedRange): void {
    const { dataBlob, offset, index, segment, position } = range;
    const copy = this.#copies.get(dataBlob);
    const run = copy?.runAt(offset);
    const known = run?.ranges(offset, offset + 1)[0];
    if (known?.index === index && (known.segment !== segment || known.position !== position)) {
      copy!.runs.splice(copy!.runs.indexOf(run!), 1);
      this.kept.dropStale(run!);
      for (const other of run!.ranges()) if (other.offset !== offset) this.#takes(other);
    }
    if (this.#takes(range)) this.#watcher?.added(range);
  }

  /** Tells `watcher` the places of all data blobs now, and afterwards each change. There can be only one watcher. */
  watchPlaces(watcher: PlaceWatcher): void {
    this.#watcher = watcher;
    for (const id of this.#copies.keys()) this.#reportPlaces(id);
  }

  #reportPlaces(id: BlobId): void {
    if (typeof id !== 'number') return;
    const copy = this.#copies.get(id);
    this.#watcher?.reset(id, copy?.ownBytes ?? 0);
    for (const run of copy?.runs ?? []) for (const range of run.ranges()) this.#watcher?.added(range);
  }

  /** Stores the blob `id` durably in its own file. The checksums of `pieces` must have been checked. See `Finish`. */
  store(id: BlobId, pieces: Pieces, bytes?: number): Promise<void> {
    return this.write(pieces, false, (finish) => finish(id, bytes));
  }

  /**
   * Writes a blob whose id is known only after its last piece.
   * @param usesReserve - If true, the file takes over the disk space that is reserved for snapshots.
   * @param written - Called after the last piece. To keep the blob, it must call `finish` with the id. Otherwise the
   * file is deleted.
   */
  async write(
    pieces: Pieces,
    usesReserve: boolean,
    written: (finish: Finish, blocks: number) => Promise<void>,
  ): Promise<void> {
    await using file = await this.folder.newFile(usesReserve);
    const table: Uint8Array[] = [];
    for await (const { data, sums } of pieces) {
      assert(data.length * SUM_BYTES === sums.length * BLOB_BLOCK_BYTES, 'a piece has one checksum for each block');
      table.push(Buffer.from(sums));
      await file.write(data);
    }
    const sums = Buffer.concat(table.splice(0));
    const blocks = sums.length / SUM_BYTES;
    const replace = async (id: BlobId, bytes: number): Promise<void> => {
      // If a longer, undamaged file of this blob was stored while this one was being written, keep the longer file.
      if (bytes < (this.#copies.get(id)?.isDamaged === false ? this.#copies.get(id)!.ownBytes : 0)) return;
      await file.finish(this.#pathOf(id));
      const runs = this.#copies.get(id)?.runs ?? [];
      this.#copies.set(
        id,
        new Copy(
          bytes,
          runs.filter((run) => run.end > bytes),
        ),
      );
      this.#reportPlaces(id);
      this.kept.drop(runs.filter((run) => run.end <= bytes));
      await this.#open.close(this.#pathOf(id));
    };
    await written(async (id, bytes = blocks * BLOB_BLOCK_BYTES) => {
      assert(blocksIn(bytes) === blocks, 'a blob ends in its last block');
      toggleSalt(sums, id, 0, this.folder.clusterId);
      await file.write(sums);
      await file.write(this.#trailerOf(bytes));
      await this.#inTurn(id, () => replace(id, bytes));
    }, blocks);
  }

  /**
   * Runs a change of a blob's file after the earlier changes of that file, or at once if there are none. If a deletion
   * overlapped with a replacement, the blob could stay registered without a file, and would then look damaged.
   */
  async #inTurn(id: BlobId, change: () => Promise<void>): Promise<void> {
    const changed = this.#changing.get(id)?.then(change) ?? change();
    const ended = changed.catch(() => {});
    this.#changing.set(id, ended);
    await changed.finally(() => this.#changing.get(id) === ended && this.#changing.delete(id));
  }

  /**
   * Reads the blocks of all ranges into `memory`, encoded as one piece: first the blocks, then their checksums. Rejects
   * with RANGE_GONE if there is no such blob, CORRUPT if a block is damaged or absent, and IO_ERROR for other failures,
   * which may be temporary.
   */
  async read(
    ranges: readonly BlockRange[],
    memory: Uint8Array = Buffer.allocUnsafeSlow(pieceBytesOf(blocksOfAll(ranges))),
  ): Promise<Uint8Array> {
    assert(memory.length === pieceBytesOf(blocksOfAll(ranges)), 'the memory for a read has the size of its ranges');
    const piece = pieceIn(memory);
    let end = 0;
    const readNext = (range: BlockRange): Promise<void> => {
      const part = partOf(piece, end, range.blocks);
      end += range.blocks;
      return this.#reading.run(1, () => this.#readRange(range, part));
    };
    await allEnded(ranges.map(readNext));
    return memory;
  }

  /** Fills `memory` with the bytes of the ranges, one after the other and without checksums. Rejects like `read`. */
  async readExactly(ranges: readonly DataBlobRange[], memory: Buffer): Promise<void> {
    const places = placesIn(memory, ranges);
    const readOne = async (range: DataBlobRange, position: number): Promise<void> => {
      const into = places[position]!;
      const fromRuns = (copy: Copy): Promise<number> => this.#readRuns(copy, range.offset, into);
      if ((await this.#reading.run(1, () => this.#notingDamage(range.dataBlob, fromRuns))) === into.length) return;
      const touched = blocksTouchedBy(range);
      const blocks = readBuffers.take(pieceBytesOf(touched.blocks));
      await this.read([touched], blocks.subarray(0, pieceBytesOf(touched.blocks)));
      copyInto(into, 0, rangesIn(blocks, [range])[0]!);
      readBuffers.give(blocks);
    };
    await allEnded(ranges.map(readOne));
  }

  /**
   * Yields the blocks with the first `bytes` of a blob in order, by default all. Each piece overwrites the memory of the
   * previous one. Throws like `read`.
   */
  async *pieces(id: BlobId, bytes?: number): AsyncGenerator<Piece, void> {
    const end = bytes ?? this.#copyOf(id).bytes;
    const memory = Buffer.allocUnsafeSlow(pieceBytesOf(blocksIn(Math.min(end, STEP_BYTES))));
    for (let start = 0; start < end; start += STEP_BYTES) {
      const range = blocksBetween(id, start, Math.min(end, start + STEP_BYTES));
      yield pieceIn(await this.read([range], memory.subarray(0, pieceBytesOf(range.blocks))));
    }
  }

  /**
   * Checks a copy by reading all of it. Rejects like `BlobFiles.read`.
   * @param read - Called with the size of each piece that was read. It is awaited, so it can limit the rate.
   * @param totals - If given, the size and the hash that the content must have.
   */
  async verify(id: BlobId, read: (bytes: number) => unknown = () => {}, totals?: Totals): Promise<void> {
    await this.probe(id);
    const readAll = async (pieces: Pieces): Promise<void> => {
      for await (const { data } of pieces) await read(data.length);
    };
    if (totals === undefined) await readAll(this.pieces(id));
    else await this.#notingDamage(id, () => readAll(checkedPieces(totals, this.pieces(id))));
  }

  /** Checks the blocks that a copy has. Unlike `verify`, it goes on past a gap. Rejects like `BlobFiles.read`. */
  async verifyHeldBlocks(id: BlobId): Promise<void> {
    await this.probe(id);
    const { ownBytes, runs } = this.#copyOf(id);
    for await (const _ of this.pieces(id, ownBytes));
    for (const run of runs)
      for (let start = run.offset; start < run.end; start += STEP_BYTES) {
        const into = Buffer.allocUnsafe(Math.min(STEP_BYTES, run.end - start));
        await this.#notingDamage(id, () => this.#readRun(run, start, into));
      }
  }

  /** Checks that the file of a copy still exists and has its full length. Rejects like `BlobFiles.read`. */
  async probe(id: BlobId): Promise<void> {
    const path = this.#pathOf(id);
    await this.#open.close(path);
    await this.#notingDamage(id, async ({ ownBlocks, ownBytes }) => {
      const expected = this.#trailerOf(ownBytes);
      const trailer = (file: OpenFile) => file.remembered(pieceBytesOf(ownBlocks), expected.length);
      if (ownBlocks > 0 && Buffer.compare(await this.#useFile([path], trailer), expected) !== 0)
        throw new ScriptoriumError('CORRUPT', "the file's trailer is wrong");
    });
  }

  #trailerOf(blobBytes: number): Uint8Array {
    return blobBytes % BLOB_BLOCK_BYTES === 0 ? this.folder.framed() : this.folder.framed(u32.encode(blobBytes));
  }

  /**
   * Saves the catalog, and deletes the data blobs that it declares dead. If the save fails, it is retried after the
   * deletions, which may have freed disk space.
   */
  async retain(catalog: DataBlobCatalog): Promise<void> {
    const note = (): Promise<void> => this.folder.writeMetadata(CATALOG_FILE, DATA_BLOB_CATALOG, catalog);
    const hasFailed = catalog !== this.catalog && (await note().catch(() => true));
    this.catalog = catalog;
    await this.removeDataBlobs(deadBy(catalog));
    if (hasFailed === true) await note();
  }

  async removeDataBlobs(shouldRemove: (id: number) => boolean): Promise<void> {
    for (const id of this.ids) if (typeof id === 'number' && shouldRemove(id)) await this.remove(id);
  }

  remove(id: BlobId): Promise<void> {
    return this.#inTurn(id, async () => {
      this.kept.dropDead(this.#copies.get(id)?.runs ?? []);
      this.#copies.delete(id);
      this.#reportPlaces(id);
      await this.#open.close(this.#pathOf(id));
      await this.folder.remove(blobFileName(id));
    });
  }

  /**
   * Resolves when no file is open for reading, and pending changes have ended. A read that needs a file from now on
   * rejects with CLOSED, even if it has begun earlier.
   */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#runningReads.size > 0) await Promise.allSettled(this.#runningReads);
    await Promise.all([this.#open.closeAll(), this.folder.settled()]);
  }

  async #load(): Promise<void> {
    const names = await this.folder.names();
    this.catalog = (await this.folder.readMetadata(CATALOG_FILE, DATA_BLOB_CATALOG)) ?? NO_CATALOG;
    for (const id of names.flatMap((name) => idOfFile(name) ?? [])) {
      const bytes = await this.folder.sizeOf(blobFileName(id));
      if (bytes === null) continue;
      const ownBytes = await this.#lengthIn(id, bytes);
      this.#copies.set(id, Object.assign(new Copy(ownBytes ?? 0), { isDamaged: ownBytes === null }));
    }
    const beside = (await unlessAbsent(readdir(this.folder.directory))) ?? [];
    const isDead = deadBy(this.catalog);
    await this.kept.load(names, beside, (range) => !isDead(range.dataBlob) && this.#takes(range));
  }

  /** Resolves with the length of the blob whose own file has `fileBytes`, or with null if that file is damaged. */
  async #lengthIn(id: BlobId, fileBytes: number): Promise<number | null> {
    const blocks = Math.floor((fileBytes - FRAMING_BYTES) / pieceBytesOf(1));
    const trailerBytes = fileBytes - pieceBytesOf(blocks);
    if (typeof id === 'number' && (blocks <= 0 || blocks > blocksIn(MAX_DATA_BLOB_BYTES))) return null;
    if (trailerBytes === FRAMING_BYTES) return blocks * BLOB_BLOCK_BYTES;
    if (typeof id !== 'number' || trailerBytes !== FRAMING_BYTES + LENGTH_BYTES) return null;
    const path = this.#pathOf(id);
    const trailer = Buffer.alloc(trailerBytes);
    try {
      await this.#useFile([path], (file) => file.read(pieceBytesOf(blocks), trailer));
    } catch (error) {
      if (!DAMAGE.includes(codeOf(error))) throw error;
    } finally {
      await this.#open.close(path);
    }
    const bytes = u32At(trailer, trailerBytes - SUM_BYTES - LENGTH_BYTES);
    return blocksIn(bytes) === blocks && trailer.equals(this.#trailerOf(bytes)) ? bytes : null;
  }

  /** Adds `range` to the copy of its data blob. Returns false, and adds nothing, if the copy has those bytes already. */
  #takes(range: LoggedRange): boolean {
    const copy = this.#copies.get(range.dataBlob) ?? new Copy(0);
    const before = copy.lastRunFrom(range.offset);
    if (range.offset + range.length <= copy.ownBytes || range.offset < (copy.runs[before]?.end ?? 0)) return false;
    if (copy.runs[before]?.grow(range) === true) return true;
    const run = new Run(range);
    copy.runs.splice(before + 1, 0, run);
    this.kept.add(run);
    this.#copies.set(range.dataBlob, copy);
    return true;
  }

  async #readRange(range: BlockRange, piece: Piece): Promise<void> {
    const end = await this.#notingDamage(range.id, (copy) => this.#readFrom(copy, range, piece));
    if (end >= neededEndOf(range)) return;
    const block = Math.floor(end / BLOB_BLOCK_BYTES);
    throw new ScriptoriumError('CORRUPT', `this copy of ${describeBlob(range.id)} has no block ${block}`);
  }

  /** Reads as much of `range` as the copy has before its first gap. Resolves with the offset at which that ends. */
  async #readFrom(copy: Copy, { id, block, blocks }: BlockRange, piece: Piece): Promise<number> {
    const start = block * BLOB_BLOCK_BYTES;
    const end = start + piece.data.length;
    const ownBlocks = Math.min(blocks, copy.ownBlocks - block);
    for (let done = 0; done < ownBlocks; )
      done += await this.#readOwn(id, copy, block + done, partOf(piece, done, ownBlocks - done));
    let at = Math.max(start, copy.ownBytes);
    if (at >= end) return end;
    const joined = partOf(piece, Math.floor((at - start) / BLOB_BLOCK_BYTES), blocks);
    at += await this.#readRuns(copy, at, piece.data.subarray(at - start));
    piece.data.fill(0, at - start);
    sumBlocks(joined.data, joined.sums);
    return at;
  }

  /** Fills `into` with the bytes from `start` on, as far as runs have them without a gap. Resolves with their number. */
  async #readRuns(copy: Copy, start: number, into: Uint8Array): Promise<number> {
    let done = 0;
    for (let run = copy.runAt(start); run !== undefined && done < into.length; run = copy.runAt(start + done)) {
      const part = into.subarray(done, run.end - start);
      await this.#readRun(run, start + done, part);
      done += part.length;
    }
    return done;
  }

  #readRun(run: Run, start: number, into: Uint8Array): Promise<void> {
    return this.#useFile(this.kept.pathsOf(run.segment), (file) => readRun(run, file, start, into));
  }

  /**
   * Reads blocks of the blob's own file into the start of `rest`, beginning with block number `block`. Resolves with the
   * number of blocks read. It stops at the end of a group of TABLE_BLOCKS blocks, because it reads one group's checksums.
   */
  async #readOwn(id: BlobId, { ownBlocks }: Copy, block: number, rest: Piece): Promise<number> {
    const tableStart = block - (block % TABLE_BLOCKS);
    const tableEnd = Math.min(tableStart + TABLE_BLOCKS, ownBlocks);
    const piece = partOf(rest, 0, tableEnd - block);
    await this.#useFile([this.#pathOf(id)], async (file) => {
      const [table] = await allEnded([
        file.remembered(ownBlocks * BLOB_BLOCK_BYTES + tableStart * SUM_BYTES, (tableEnd - tableStart) * SUM_BYTES),
        file.read(block * BLOB_BLOCK_BYTES, piece.data),
      ]);
      piece.sums.set(table!.subarray((block - tableStart) * SUM_BYTES).subarray(0, piece.sums.length));
      toggleSalt(piece.sums, id, block, this.folder.clusterId);
      checked(piece, 'it');
    });
    return blocksIn(piece.data.length);
  }

  /**
   * Calls `read` with the copy of blob `id`. If `read` fails with a code in DAMAGE, marks the copy as damaged. But if
   * the copy was replaced during the failed read, the read is repeated on the new copy.
   */
  async #notingDamage<T>(id: BlobId, read: (copy: Copy) => Promise<T>): Promise<T> {
    const copy = this.#copyOf(id);
    try {
      return await read(copy);
    } catch (cause) {
      await this.#changing.get(id);
      if (copy !== this.#copyOf(id)) return await this.#notingDamage(id, read);
      if (!DAMAGE.includes(codeOf(cause))) throw cannotRead(describeBlob(id), cause);
      const why = `${describeBlob(id)} is damaged: ${(cause as Error).message}`;
      const isFirst = !copy.isDamaged;
      copy.isDamaged = true;
      if (isFirst) this.onDamage(id, why);
      throw new ScriptoriumError('CORRUPT', why, { cause });
    }
  }

  #useFile<T>(paths: Paths, read: (file: OpenFile) => Promise<T>): Promise<T> {
    if (this.#isClosed) throw new ScriptoriumError('CLOSED', 'the scribe has stopped, and reads no more blobs');
    const running = this.#open.use(paths, read);
    const forget = (): boolean => this.#runningReads.delete(running);
    this.#runningReads.add(running);
    running.then(forget, forget);
    return running;
  }

  #copyOf(id: BlobId): Copy {
    const copy = this.#copies.get(id);
    if (copy === undefined) throw new ScriptoriumError('RANGE_GONE', `this scribe has no ${describeBlob(id)}`);
    return copy;
  }

  #pathOf(id: BlobId): string {
    return this.folder.pathOf(blobFileName(id));
  }
}
