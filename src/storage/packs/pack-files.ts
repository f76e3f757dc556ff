/** The packs on one disk: a file for each in the folder `packs` beside the journal, whose lock covers them too. */
import { mkdir, readdir, readFile, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { crc32c } from '../../base/addon/addon.ts';
import { allEnded } from '../../base/concurrency.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { ByteReader, u32At } from '../../wire/byte-reader.ts';
import { ByteWriter, putU32 } from '../../wire/byte-writer.ts';
import { type ListedPack, PIECE_HEADROOM_BYTES } from '../../wire/object-protocol.ts';
import {
  blankPiece,
  blocksIn,
  checkPiece,
  deadBy,
  MAX_PACK_BYTES,
  MAX_PIECE_BLOCKS,
  NO_CATALOG,
  PACK_BLOCK_BYTES,
  PACK_CATALOG,
  type PackCatalog,
  type PackName,
  type Piece,
  SUM_BYTES,
} from '../../wire/pack.ts';
import { beyondEnd, checkedBytesOf, type PackRange, type RangeSlot, slotsOf } from '../../wire/ticket.ts';
import { cannotMake } from '../file-errors.ts';
import { NewFile, syncFolder, UNFINISHED } from './new-file.ts';
import { ALIGNMENT, alignedIn, OpenPacks, type PackLayout } from './open-packs.ts';

const PACKS_FOLDER = 'packs';
/** Node.js has four threads for files, and each range may need a descriptor. */
const RANGES_AT_ONCE = 4;

interface Stored extends ListedPack {
  isDamaged: boolean;
}

// The bytes of the files in a scribe's folder `packs`. docs/internals/disk-format.md describes them.

const VERSION = 1;
const PACK_MAGIC = Buffer.from('SCRIPACK');
const CATALOG_MAGIC = Buffer.from('SCATALOG');
/** Magic, version and cluster. */
const START_BYTES = 28;
const TRAILER_BYTES = START_BYTES + 16;

const CATALOG_FILE = 'CATALOG';
export const packFileName = (id: number): string => `${String(id).padStart(16, '0')}.pack`;
export const idOfFile = (name: string): number | null =>
  /^\d{16}\.pack$/.test(name) ? Number.parseInt(name, 10) : null;

/** A file has the bytes of its pack first, so that its blocks are aligned; then their checksums; then the trailer. */
export const trailerOffset = (size: number): number => size + SUM_BYTES * blocksIn(size);

/** The size of a pack follows from that of its file, so no block depends on the trailer. */
export function sizeInFile(fileBytes: number): number {
  const bytes = Math.max(0, fileBytes - TRAILER_BYTES);
  return Math.max(0, bytes - SUM_BYTES * Math.ceil(bytes / (PACK_BLOCK_BYTES + SUM_BYTES)));
}

function framed(magic: Uint8Array, clusterId: string, write: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter(TRAILER_BYTES);
  writer.raw(magic);
  writer.u32(VERSION);
  writer.hex128(clusterId);
  write(writer);
  writer.u32(writer.checksum(0));
  return writer.written();
}

const encodeTrailer = ({ clusterId, id }: PackName, size: number): Uint8Array =>
  framed(PACK_MAGIC, clusterId, (writer) => {
    writer.u64(id);
    writer.u32(size);
  });

const encodeCatalogFile = (clusterId: string, catalog: PackCatalog): Uint8Array =>
  framed(CATALOG_MAGIC, clusterId, (writer) => PACK_CATALOG.write(writer, catalog));

/** Null if the file is damaged or another cluster's. Throws UNSUPPORTED_FORMAT. */
export function decodeCatalogFile(clusterId: string, bytes: Uint8Array): PackCatalog | null {
  const end = bytes.length - 4;
  if (end < START_BYTES || crc32c(bytes, 0, end) !== u32At(bytes, end)) return null;
  const reader = new ByteReader(bytes, 0, end);
  if (!CATALOG_MAGIC.equals(reader.raw(CATALOG_MAGIC.length))) return null;
  const version = reader.u32();
  if (version !== VERSION)
    throw new ScriptoriumError('UNSUPPORTED_FORMAT', `the packs have format ${version}; this program reads ${VERSION}`);
  return reader.hex128() === clusterId ? PACK_CATALOG.read(reader) : null;
}

export class PackFiles {
  readonly clusterId: string;
  /** Called when a pack is first found damaged. */
  onDamage: (id: number, why: string) => void = () => {};
  readonly #folder: string;
  readonly #packs = new Map<number, Stored>();
  readonly #open = new OpenPacks();
  #catalog = NO_CATALOG;
  #hasFolder = false;

  private constructor(directory: string, clusterId: string) {
    this.#folder = join(directory, PACKS_FOLDER);
    this.clusterId = clusterId;
  }

  /** Changes nothing on the disk. Rejects with UNSUPPORTED_FORMAT or IO_ERROR. */
  static async open(directory: string, clusterId: string): Promise<PackFiles> {
    const files = new PackFiles(directory, clusterId);
    await files.#load().catch((cause: unknown) => Promise.reject(cannotRead(files.#folder, cause)));
    return files;
  }

  /** The newest catalog by which packs were deleted here. */
  get catalog(): PackCatalog {
    return this.#catalog;
  }

  get all(): readonly Readonly<Stored>[] {
    return [...this.#packs.values()];
  }

  get count(): number {
    return this.#packs.size;
  }

  find(id: number): Readonly<Stored> | undefined {
    return this.#packs.get(id);
  }

  /** Removes what a crash has left unfinished, and makes durable what it has left in place. Call it before the first write. */
  async recover(): Promise<void> {
    const names = await this.#names();
    for (const name of names) if (name.endsWith(UNFINISHED)) await rm(join(this.#folder, name), { force: true });
    if (names.length > 0) await this.#makeFolder().then(() => syncFolder(this.#folder));
  }

  /**
   * Stores a pack from its checked pieces, in place of any earlier copy. Rejects with the error of `pieces`, or with
   * NO_SPACE, READ_ONLY, IO_ERROR or another error of the file system.
   */
  async store(id: number, pieces: AsyncIterable<Piece> | Iterable<Piece>): Promise<void> {
    await this.#makeFolder();
    const file = new NewFile(this.#pathOf(id));
    const table: Uint8Array[] = [];
    let written = 0;
    try {
      for await (const { size, offset, sums, data } of pieces) {
        if (offset !== written) break;
        await file.write(data);
        table.push(Buffer.from(sums));
        written += data.length;
        if (written < size) continue;
        await file.write(Buffer.concat([...table, encodeTrailer({ clusterId: this.clusterId, id }, size)]));
        await file.finish();
        this.#packs.set(id, { id, size, isDamaged: false });
        await this.#open.close(this.#pathOf(id));
        return;
      }
      throw new ScriptoriumError('CORRUPT', `pack ${id} lacks the piece at byte ${written}`);
    } finally {
      await file.close();
    }
  }

  /** Resolves with a checked piece that has headroom. Rejects with RANGE_GONE, CORRUPT, or IO_ERROR if it may pass. */
  read(id: number, block: number, blocks: number): Promise<Uint8Array> {
    const known = this.#packs.get(id);
    if (known?.isDamaged === false && known.size > 0 && block >= blocksIn(known.size))
      return Promise.reject(new ScriptoriumError('CORRUPT', `pack ${id} ends before block ${block}`));
    return this.#reading(id, async (layout) => {
      if (block >= blocksIn(layout.size)) throw cutShort(id);
      const piece = blankPiece(layout.size, block, blocks, withAlignedData);
      await this.#open.read(layout, piece);
      checkPiece({ clusterId: this.clusterId, id }, piece.bytes);
      return piece.bytes;
    });
  }

  /**
   * Fills the aligned memory of the reply to a ticket, and resolves with the checked bytes of each range in it. Rejects with
   * RANGE_GONE, CORRUPT, or IO_ERROR if it may pass.
   */
  async readRanges(ranges: readonly PackRange[], reply: Uint8Array): Promise<Uint8Array[]> {
    const slots = slotsOf(ranges, reply).entries();
    const found: Uint8Array[] = [];
    const work = async (): Promise<void> => {
      for (const [position, slot] of slots) found[position] = await this.#readRange(slot);
    };
    await allEnded(ranges.slice(0, RANGES_AT_ONCE).map(work));
    return found;
  }

  /** Without this, files that were read stay open for another second. */
  close(): Promise<void> {
    return this.#open.closeAll();
  }

  #readRange(slot: RangeSlot): Promise<Uint8Array> {
    const { pack: id, offset, length } = slot.range;
    // A wrong range is no damage of this copy.
    if (offset + length > (this.#packs.get(id)?.size ?? MAX_PACK_BYTES)) throw beyondEnd(id, offset + length);
    return this.#reading(id, async (layout) => {
      const start = slot.firstBlock * PACK_BLOCK_BYTES;
      const data = slot.blocks.subarray(0, layout.size - start);
      await this.#open.read(layout, { offset: start, sums: slot.sums, data });
      slot.blocks.subarray(data.length).fill(0); // the memory has held replies to others
      putU32(slot.size, 0, layout.size);
      return checkedBytesOf(this.clusterId, slot);
    });
  }

  /** Reads every byte of a pack's file, and calls `read` after each piece. Rejects with RANGE_GONE, CORRUPT or IO_ERROR. */
  async verify(id: number, read: (bytes: number) => Promise<void> | void = () => {}): Promise<void> {
    const blocks = await this.#reading(id, async (layout) => {
      const expected = encodeTrailer({ clusterId: this.clusterId, id }, layout.size);
      const found = (await this.#open.readEnd(layout)).subarray(-TRAILER_BYTES);
      if (Buffer.compare(found, expected) !== 0)
        throw new ScriptoriumError('CORRUPT', `the trailer of pack ${id} is damaged`);
      return blocksIn(layout.size);
    });
    for (let block = 0; block < blocks; block += MAX_PIECE_BLOCKS)
      await read((await this.read(id, block, MAX_PIECE_BLOCKS)).length);
  }

  /** Notes the catalog, and deletes the packs that are dead by it. On a full disk it deletes first. */
  async retain(catalog: PackCatalog): Promise<void> {
    const isNew = catalog !== this.#catalog;
    const isNoted =
      !isNew ||
      (await this.#note(catalog).then(
        () => true,
        () => false,
      ));
    this.#catalog = catalog;
    await this.#delete(deadBy(catalog));
    if (!isNoted) await this.#note(catalog);
  }

  /** Deletes the packs up to `through`, as far as the catalog knows of them: whoever lists the packs here can tell what is absent. */
  evict(through: number): Promise<void> {
    return this.#delete((id) => id <= Math.min(through, this.#catalog.through));
  }

  async #delete(goes: (id: number) => boolean): Promise<void> {
    for (const id of [...this.#packs.keys()].filter(goes)) {
      this.#packs.delete(id);
      await this.#open.close(this.#pathOf(id));
      await rm(this.#pathOf(id), { force: true });
    }
  }

  async #load(): Promise<void> {
    for (const name of await this.#names()) {
      const id = idOfFile(name);
      const path = join(this.#folder, name);
      if (id !== null) {
        // A scribe that runs may delete it while another process looks.
        const found = await stat(path).catch((error: unknown) =>
          codeOf(error) === 'ENOENT' ? null : Promise.reject(error),
        );
        if (found === null) continue;
        const size = Math.min(MAX_PACK_BYTES, sizeInFile(found.size));
        this.#packs.set(id, { id, size, isDamaged: size === 0 });
      } else if (name === CATALOG_FILE)
        this.#catalog = decodeCatalogFile(this.clusterId, await readFile(path)) ?? NO_CATALOG;
    }
  }

  #names(): Promise<string[]> {
    return readdir(this.#folder).catch((error: unknown) => (codeOf(error) === 'ENOENT' ? [] : Promise.reject(error)));
  }

  async #note(catalog: PackCatalog): Promise<void> {
    await this.#makeFolder();
    const file = new NewFile(join(this.#folder, CATALOG_FILE));
    try {
      await file.write(encodeCatalogFile(this.clusterId, catalog));
      await file.finish();
    } finally {
      await file.close();
    }
  }

  async #makeFolder(): Promise<void> {
    try {
      const made = await mkdir(this.#folder, { recursive: true, mode: 0o700 });
      if (made !== undefined) this.#hasFolder = false;
      if (!this.#hasFolder) await syncFolder(dirname(this.#folder));
      this.#hasFolder = true;
    } catch (cause) {
      throw cannotMake(this.#folder, cause);
    }
  }

  async #reading<T>(id: number, read: (layout: PackLayout) => Promise<T>): Promise<T> {
    const pack = this.#packs.get(id);
    if (pack === undefined) throw gone(id);
    try {
      return await read({
        path: this.#pathOf(id),
        size: pack.size,
        fileBytes: trailerOffset(pack.size) + TRAILER_BYTES,
      });
    } catch (cause) {
      if (!this.#packs.has(id)) throw gone(id);
      if (!DAMAGE.includes(codeOf(cause))) throw cannotRead(this.#pathOf(id), cause);
      const { message } = cause as Error;
      if (!pack.isDamaged && pack === this.#packs.get(id)) {
        pack.isDamaged = true;
        this.onDamage(id, message);
      }
      throw new ScriptoriumError('CORRUPT', message, { cause });
    }
  }

  #pathOf(id: number): string {
    return join(this.#folder, packFileName(id));
  }
}

/** Errors that a new copy of the file mends. */
const DAMAGE: readonly unknown[] = ['CORRUPT', 'ENOENT', 'EIO', 'EBADMSG', 'EACCES'];
const codeOf = (error: unknown): unknown => (error as NodeJS.ErrnoException).code;

/** Memory for a piece that direct I/O can fill, with headroom. */
function withAlignedData(length: number, dataStart: number): Uint8Array {
  const memory = Buffer.allocUnsafe(PIECE_HEADROOM_BYTES + length + 2 * ALIGNMENT);
  const data = alignedIn(memory.subarray(PIECE_HEADROOM_BYTES + dataStart), length - dataStart);
  return Buffer.from(data.buffer, data.byteOffset - dataStart, length);
}

const gone = (id: number): ScriptoriumError => new ScriptoriumError('RANGE_GONE', `this scribe has no pack ${id}`);
const cutShort = (id: number): ScriptoriumError => new ScriptoriumError('CORRUPT', `pack ${id} is cut short`);
const cannotRead = (path: string, cause: unknown): ScriptoriumError =>
  isScriptoriumError(cause)
    ? cause
    : new ScriptoriumError('IO_ERROR', `cannot read ${path}: ${(cause as Error).message}`, { cause });
