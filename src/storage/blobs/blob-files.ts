/**
 * The blobs on one disk. A blob has a file of its own: its blocks, their salted checksums, and a trailer. Or it is a data blob of
 * out-of-line values, whose blocks lie in kept segments, from where its own file ends. Such a copy grows with the log, and lacks what this
 * scribe's log has skipped. No byte leaves here unchecked.
 */
import { readdir } from 'node:fs/promises';
import { allEnded, Semaphore } from '../../base/concurrency.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import {
  BLOB_BLOCK_BYTES,
  type BlobId,
  type BlockRange,
  blocksIn,
  blocksOfAll,
  checked,
  describeBlob,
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
import { checkedPieces } from '../../wire/checked-blocks.ts';
import {
  DATA_BLOB_CATALOG,
  type DataBlobCatalog,
  deadBy,
  MAX_DATA_BLOB_BYTES,
  NO_CATALOG,
} from '../../wire/data-blob.ts';
import type { Totals } from '../../wire/objects.ts';
import { cannotRead, codeOf, unlessAbsent } from '../file-errors.ts';
import { BlobFolder, FRAMING_BYTES } from './folder.ts';
import { KeptSegments, type Run } from './kept-segments.ts';
import { type OpenFile, OpenFiles } from './open-files.ts';

const CATALOG_FILE = 'CATALOG';
/** Checksums are read for so many blocks at a time. */
const TABLE_BLOCKS = 1024;
/** Errors that a new copy repairs. */
const DAMAGE = ['CORRUPT', 'ENOENT', 'EIO', 'EBADMSG', 'EACCES'];

export const blobFileName = (id: BlobId): string => `${String(id).padStart(16, '0')}.blob`;
export const idOfFile = (name: string): BlobId | null =>
  /^\d{16}\.blob$/.test(name) ? Number.parseInt(name, 10) : (/^([\da-f]{64})\.blob$/.exec(name)?.[1] ?? null);

/** This disk's copy of a blob. */
class Copy {
  readonly ownBlocks: number;
  /** In order, after the own blocks. */
  readonly runs: Run[];
  isDamaged = false;

  constructor(ownBlocks: number, runs: Run[] = []) {
    this.ownBlocks = ownBlocks;
    this.runs = runs;
  }

  get blocks(): number {
    const last = this.runs.at(-1);
    return last === undefined ? this.ownBlocks : last.block + last.blocks;
  }

  get isWhole(): boolean {
    return !this.isDamaged && this.runs.reduce((sum, run) => sum + run.blocks, this.ownBlocks) >= this.blocks;
  }

  runAt(block: number): Run | undefined {
    const run = this.runs.findLast((one) => one.block <= block);
    return run !== undefined && block < run.block + run.blocks ? run : undefined;
  }
}

/** Gives the blocks that were written their name, in place of any earlier copy. */
export type Finish = (id: BlobId) => Promise<void>;

/**
 * What exists once on a disk that has blobs. Above all there must be only one `KeptSegments`: it deletes each kept segment
 * in which it knows of no data blob, so a second one would delete the data of the first. Making this touches no file.
 */
export class BlobDisk {
  readonly folder: BlobFolder;
  readonly openFiles = new OpenFiles();
  readonly kept: KeptSegments;

  constructor(directory: string, clusterId: string) {
    this.folder = new BlobFolder(directory, clusterId);
    this.kept = new KeptSegments(this.folder, this.openFiles);
  }
}

/** Writes reject with NO_SPACE, READ_ONLY, IO_ERROR or another error of the file system. */
export class BlobFiles {
  readonly folder: BlobFolder;
  readonly kept: KeptSegments;
  /** The newest catalog by which data blobs were deleted here. */
  catalog = NO_CATALOG;
  /** Called when a copy is first found damaged. */
  onDamage: (id: BlobId, why: string) => void = () => {};
  readonly #copies = new Map<BlobId, Copy>();
  readonly #open: OpenFiles;
  /** Node.js has four threads for files, and each read may need a descriptor. */
  readonly #reading = new Semaphore(8);
  readonly #renaming = new Map<BlobId, Promise<void>>();

  private constructor({ folder, kept, openFiles }: BlobDisk) {
    this.folder = folder;
    this.kept = kept;
    this.#open = openFiles;
  }

  /** Like `openOn`, for a caller that needs nothing else of the disk. */
  static open(directory: string, clusterId: string): Promise<BlobFiles> {
    return BlobFiles.openOn(new BlobDisk(directory, clusterId));
  }

  /** Changes nothing on the disk. Rejects with UNSUPPORTED_FORMAT or IO_ERROR. */
  static async openOn(disk: BlobDisk): Promise<BlobFiles> {
    const files = new BlobFiles(disk);
    await files.#load().catch((cause: unknown) => Promise.reject(cannotRead(files.folder.pathOf(), cause)));
    return files;
  }

  get ids(): readonly BlobId[] {
    return [...this.#copies.keys()];
  }

  get dataBlobs(): readonly ListedDataBlob[] {
    return [...this.#copies].flatMap(([id, { blocks, isWhole, runs }]) =>
      typeof id === 'number'
        ? { id, size: blocks * BLOB_BLOCK_BYTES, isWhole, lastIndex: runs.at(-1)?.index ?? 0 }
        : [],
    );
  }

  find(id: BlobId): Readonly<Pick<Copy, 'blocks' | 'isDamaged' | 'isWhole'>> | undefined {
    return this.#copies.get(id);
  }

  /** Its segment must be held if the journal is written. The log knows better than an index, which may be from before a repair. */
  addRun(run: Run): void {
    const copy = this.#copies.get(run.dataBlob);
    const known = copy?.runAt(run.block);
    if (known?.index === run.index && (known.segment !== run.segment || known.position !== run.position)) {
      copy!.runs[copy!.runs.indexOf(known)] = run;
      this.kept.add(run, known);
    } else if (this.#takes(run)) this.kept.add(run);
  }

  /** Stores a blob from its checked pieces. */
  store(id: BlobId, pieces: Pieces): Promise<void> {
    return this.write(pieces, false, (finish) => finish(id));
  }

  /** For a blob whose name is known only at its end. It is dropped unless `written` finishes it. */
  async write(
    pieces: Pieces,
    usesReserve: boolean,
    written: (finish: Finish, blocks: number) => Promise<void>,
  ): Promise<void> {
    await using file = await this.folder.newFile(usesReserve);
    const table: Uint8Array[] = [];
    for await (const { data, sums } of pieces) {
      table.push(Buffer.from(sums));
      await file.write(data);
    }
    const sums = Buffer.concat(table.splice(0));
    const blocks = sums.length / SUM_BYTES;
    const replace: Finish = async (id) => {
      await this.#renaming.get(id);
      if (blocks < (this.#copies.get(id)?.isDamaged === false ? this.#copies.get(id)!.ownBlocks : 0)) return;
      await file.finish(this.#pathOf(id));
      const runs = this.#copies.get(id)?.runs ?? [];
      this.#copies.set(
        id,
        new Copy(
          blocks,
          runs.filter((run) => run.block + run.blocks > blocks),
        ),
      );
      this.kept.drop(runs.filter((run) => run.block + run.blocks <= blocks));
      await this.#open.close(this.#pathOf(id));
    };
    await written(async (id) => {
      toggleSalt(sums, id, 0, this.folder.clusterId);
      await file.write(sums);
      await file.write(this.folder.framed());
      const replaced = replace(id);
      const ended = replaced.catch(() => {});
      this.#renaming.set(id, ended);
      await replaced.finally(() => this.#renaming.get(id) === ended && this.#renaming.delete(id));
    }, blocks);
  }

  /**
   * Fills `memory` with one encoded piece that has the blocks of all ranges. Rejects with RANGE_GONE if there is no such blob,
   * CORRUPT if a block is damaged or not there, or IO_ERROR if it may pass.
   */
  async read(
    ranges: readonly BlockRange[],
    memory: Uint8Array = Buffer.allocUnsafeSlow(pieceBytesOf(blocksOfAll(ranges))),
  ): Promise<Uint8Array> {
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

  /** Yields a whole copy in order. Each piece is valid until the next. Throws as `read` does. */
  async *pieces(id: BlobId): AsyncGenerator<Piece, void> {
    const end = this.#copyOf(id).blocks;
    const step = blocksIn(STEP_BYTES);
    const memory = Buffer.allocUnsafeSlow(pieceBytesOf(Math.min(end, step)));
    for (let block = 0; block < end; block += step) {
      const blocks = Math.min(step, end - block);
      yield pieceIn(await this.read([{ id, block, blocks }], memory.subarray(0, pieceBytesOf(blocks))));
    }
  }

  /** Reads every byte of a copy, and calls `read` after each piece. An object must add up to `totals`. Rejects as `read` does. */
  async verify(id: BlobId, read: (bytes: number) => unknown = () => {}, totals?: Totals): Promise<void> {
    const path = this.#pathOf(id);
    await this.#open.close(path);
    await this.#notingDamage(id, async ({ ownBlocks }) => {
      const trailer = (file: OpenFile) => file.remembered(pieceBytesOf(ownBlocks), FRAMING_BYTES);
      if (ownBlocks > 0 && Buffer.compare(await this.#open.use([path], trailer), this.folder.framed()) !== 0)
        throw new ScriptoriumError('CORRUPT', 'its trailer is wrong');
    });
    const readAll = async (pieces: Pieces): Promise<void> => {
      for await (const { data } of pieces) await read(data.length);
    };
    if (totals === undefined) await readAll(this.pieces(id));
    else await this.#notingDamage(id, () => readAll(checkedPieces(totals, this.pieces(id))));
  }

  /** Notes the catalog, and deletes the data blobs that are dead by it. On a full disk it deletes first. */
  async retain(catalog: DataBlobCatalog): Promise<void> {
    const note = (): Promise<void> => this.folder.writeMetadata(CATALOG_FILE, DATA_BLOB_CATALOG, catalog);
    const hasFailed = catalog !== this.catalog && (await note().catch(() => true));
    this.catalog = catalog;
    await this.removeDataBlobs(deadBy(catalog));
    if (hasFailed === true) await note();
  }

  async removeDataBlobs(goes: (id: number) => boolean): Promise<void> {
    for (const id of this.ids) if (typeof id === 'number' && goes(id)) await this.remove(id);
  }

  async remove(id: BlobId): Promise<void> {
    this.kept.drop(this.#copies.get(id)?.runs ?? []);
    this.#copies.delete(id);
    await this.#open.close(this.#pathOf(id));
    await this.folder.remove(blobFileName(id));
  }

  /** Without this, files that were read stay open for another second. */
  async close(): Promise<void> {
    await Promise.all([this.#open.closeAll(), this.folder.settled()]);
  }

  async #load(): Promise<void> {
    const names = await this.folder.names();
    this.catalog = (await this.folder.readMetadata(CATALOG_FILE, DATA_BLOB_CATALOG)) ?? NO_CATALOG;
    for (const id of names.flatMap((name) => idOfFile(name) ?? [])) {
      const bytes = await this.folder.sizeOf(blobFileName(id));
      if (bytes === null) continue;
      const blocks = (bytes - FRAMING_BYTES) / pieceBytesOf(1);
      const isSound =
        Number.isInteger(blocks) && (typeof id === 'string' || (blocks > 0 && blocks <= blocksIn(MAX_DATA_BLOB_BYTES)));
      this.#copies.set(id, Object.assign(new Copy(isSound ? blocks : 0), { isDamaged: !isSound }));
    }
    const beside = (await unlessAbsent(readdir(this.folder.directory))) ?? [];
    // Earlier builds kept data blobs in a folder of this name.
    if (beside.includes('packs'))
      throw new ScriptoriumError(
        'UNSUPPORTED_FORMAT',
        `an earlier build has written ${this.folder.directory}/packs; start that build on it`,
      );
    const isDead = deadBy(this.catalog);
    await this.kept.load([...names, ...beside], (run) => !isDead(run.dataBlob) && this.#takes(run));
  }

  #takes(run: Run): boolean {
    const copy = this.#copies.get(run.dataBlob) ?? new Copy(0);
    if (run.block + run.blocks <= copy.ownBlocks || copy.runAt(run.block) !== undefined) return false;
    copy.runs.splice(copy.runs.findLastIndex(({ block }) => block < run.block) + 1, 0, run);
    this.#copies.set(run.dataBlob, copy);
    return true;
  }

  async #readRange({ id, block, blocks }: BlockRange, piece: Piece): Promise<void> {
    for (let done = 0; done < blocks; ) {
      const count = await this.#notingDamage(id, (copy) =>
        this.#readSome(id, copy, block + done, partOf(piece, done, blocks)),
      );
      if (count === 0)
        throw new ScriptoriumError('CORRUPT', `this copy of ${describeBlob(id)} has no block ${block + done}`);
      done += count;
    }
  }

  /** Resolves with the number of blocks that it has filled in: as many as lie together. */
  async #readSome(id: BlobId, copy: Copy, block: number, rest: Piece): Promise<number> {
    const run =
      block < copy.ownBlocks ? { block: 0, blocks: copy.ownBlocks, position: 0, segment: null } : copy.runAt(block);
    if (run === undefined) return 0;
    const start = block - run.block;
    const tableStart = start - (start % TABLE_BLOCKS);
    const tableEnd = Math.min(tableStart + TABLE_BLOCKS, run.blocks);
    const piece = partOf(rest, 0, tableEnd - start);
    await this.#open.use(run.segment === null ? [this.#pathOf(id)] : this.kept.pathsOf(run.segment), async (file) => {
      const tableAt = run.position + run.blocks * BLOB_BLOCK_BYTES + tableStart * SUM_BYTES;
      const [table] = await allEnded([
        file.remembered(tableAt, (tableEnd - tableStart) * SUM_BYTES),
        file.read(run.position + start * BLOB_BLOCK_BYTES, piece.data),
      ]);
      piece.sums.set(table!.subarray((start - tableStart) * SUM_BYTES).subarray(0, piece.sums.length));
      toggleSalt(piece.sums, id, block, run.segment === null ? this.folder.clusterId : undefined);
      checked(piece, 'it');
    });
    return blocksIn(piece.data.length);
  }

  /** A read that fails because the copy was replaced meanwhile is made again. */
  async #notingDamage<T>(id: BlobId, read: (copy: Copy) => Promise<T>): Promise<T> {
    const copy = this.#copyOf(id);
    try {
      return await read(copy);
    } catch (cause) {
      await this.#renaming.get(id);
      if (copy !== this.#copyOf(id)) return await this.#notingDamage(id, read);
      if (!DAMAGE.includes(codeOf(cause))) throw cannotRead(describeBlob(id), cause);
      const why = `${describeBlob(id)} is damaged: ${(cause as Error).message}`;
      const isFirst = !copy.isDamaged;
      copy.isDamaged = true;
      if (isFirst) this.onDamage(id, why);
      throw new ScriptoriumError('CORRUPT', why, { cause });
    }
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
