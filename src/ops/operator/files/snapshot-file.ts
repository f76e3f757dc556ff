/**
 * A snapshot in a file of its own: a backup, from which a new cluster can begin. docs/internals/disk-format.md describes the bytes. Whoever
 * reads a file has first checked all of it.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { MAX_BUNDLE_BYTES, type StoredBundle } from '../../../node/machine/programs/stored-bundle.ts';
import {
  BLOB_BLOCK_BYTES,
  blocksIn,
  checked,
  encodePiece,
  MAX_PIECE_BLOCKS,
  type Piece,
  pieceBytesOf,
  pieceIn,
  toggleSalt,
} from '../../../wire/blob.ts';
import { ByteReader, u32At } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import { checkedBlocks, type SnapshotSource } from '../../../wire/checked-blocks.ts';
import { MAX_META_BYTES } from '../../../wire/objects.ts';
import { MAX_PACKS, type PackProgress, type PackSource, withProgress } from '../../../wire/pack.ts';
import { MANIFEST, SNAPSHOT_BLOCK_BYTES } from '../../../wire/snapshot.ts';
import { createFile } from './directories.ts';

const MAGIC = Buffer.from('SSNAPSHT');
/** A file without packs is written as it was before there were any. */
const VERSION = 2;
const VERSION_WITH_PACKS = 4;
const LISTED_PACK_BYTES = 12;
const HEAD_BYTES = 32;
const MAX_MANIFEST_BYTES = 64 * 1024;

export interface Backup extends SnapshotSource {
  /** The code that has made the snapshot. A state machine of this package has none. */
  readonly bundle?: StoredBundle | undefined;
  /** The packs that the snapshot names, and perhaps a few more. */
  readonly packs?: readonly PackSource[];
}

export interface SnapshotFile extends Backup {
  /** Id of the cluster whose state this is. */
  readonly clusterId: string;
}

/**
 * Writes a snapshot of a cluster to a new file. Rejects with NOT_EMPTY if the file exists, and with the errors of `source`.
 * After any error, there is no such file.
 */
export const writeSnapshotFile = (
  path: string,
  clusterId: string,
  source: Backup,
  progress?: PackProgress,
): Promise<void> => createFile(path, encode(clusterId, source, progress));

async function* encode(
  clusterId: string,
  { snapshot, blocks, bundle, packs = [] }: Backup,
  progress?: PackProgress,
): AsyncGenerator<Uint8Array, void> {
  const manifest = MANIFEST.encode(snapshot);
  const head = Buffer.alloc(HEAD_BYTES);
  MAGIC.copy(head);
  head.writeUInt32LE(packs.length === 0 ? VERSION : VERSION_WITH_PACKS, 8);
  head.writeUInt32LE(manifest.length, 12);
  head.write(clusterId, 16, 'hex');
  const parts = [bundle?.meta, bundle?.bytes, ...(packs.length === 0 ? [] : [encodeList(packs)])];
  const described = Buffer.concat([head, manifest, ...parts.flatMap(withLength)]);
  yield described;
  yield u32(crc32(described));
  for await (const block of blocks()) {
    yield u32(block.length);
    yield block;
  }
  for (const pack of withProgress(packs, progress)) {
    let block = 0;
    for await (const piece of pack.pieces()) {
      const bytes = encodePiece(piece);
      toggleSalt(pieceIn(bytes).sums, pack.id, block);
      block += blocksIn(piece.data.length);
      yield* withLength(bytes);
    }
  }
}

function encodeList(packs: readonly PackSource[]): Uint8Array {
  const writer = new ByteWriter(LISTED_PACK_BYTES * packs.length);
  for (const { id, size } of packs) {
    writer.u64(id);
    writer.u32(size);
  }
  return writer.written();
}

function decodeList(bytes: Uint8Array): { id: number; size: number }[] {
  const reader = new ByteReader(bytes);
  return Array.from({ length: bytes.length / LISTED_PACK_BYTES }, () => ({ id: reader.u64(), size: reader.u32() }));
}

const withLength = (bytes: Uint8Array = new Uint8Array(0)): Uint8Array[] => [u32(bytes.length), bytes];

function u32(value: number): Uint8Array {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
}

/**
 * Reads a file to its end and checks it. Rejects with BAD_OPTION if it cannot be opened or is no snapshot, with UNSUPPORTED_FORMAT, and
 * with BAD_SNAPSHOT if it is damaged or incomplete.
 */
export async function readSnapshotFile(path: string, progress?: PackProgress): Promise<SnapshotFile> {
  await using file = await Cursor.open(path, 0);
  const { listed, ...head } = await readHead(file);
  const { snapshot } = head;
  /** Reads a part of the file to check it, and returns how to read it again. */
  const readOnce = async <T>(read: (from: Cursor) => AsyncIterable<T>): Promise<() => AsyncGenerator<T, void>> => {
    const { position } = file;
    for await (const _ of read(file));
    return async function* () {
      await using again = await Cursor.open(path, position);
      yield* read(again);
    };
  };
  const blocks = await readOnce((from) => checkedBlocks(snapshot, path, readBlocks(from, snapshot.blocks)));
  const packs: PackSource[] = [];
  for (const { id, size } of withProgress(listed, progress))
    packs.push({ id, size, pieces: await readOnce((from) => readPieces(from, id, size)) });
  if (!(await file.isAtEnd())) throw damaged(path, 'bytes follow its end');
  return { ...head, blocks, packs };
}

async function* readBlocks(file: Cursor, blocks: number): AsyncGenerator<Uint8Array, void> {
  for (let block = 0; block < blocks; block++) yield await file.takeWithLength(SNAPSHOT_BLOCK_BYTES, `block ${block}`);
}

async function* readPieces(file: Cursor, id: number, size: number): AsyncGenerator<Piece, void> {
  for (let offset = 0; offset < size; ) {
    const bytes = await file.takeWithLength(
      pieceBytesOf(Math.min(MAX_PIECE_BLOCKS, blocksIn(size - offset))),
      `a piece of pack ${id}`,
    );
    let piece: Piece;
    try {
      piece = pieceIn(bytes);
      toggleSalt(piece.sums, id, offset / BLOB_BLOCK_BYTES);
      checked(piece, `pack ${id}`);
    } catch (error) {
      throw damaged(file.path, (error as Error).message);
    }
    if (bytes.length === 0) throw damaged(file.path, `pack ${id} has an empty piece`);
    yield piece;
    offset += piece.data.length;
  }
}

/** Reads everything before the blocks. */
async function readHead(file: Cursor) {
  const { path } = file;
  const head = await file.take(HEAD_BYTES);
  if (!head.subarray(0, MAGIC.length).equals(MAGIC)) throw new ScriptoriumError('BAD_OPTION', `${path} is no snapshot`);
  const version = u32At(head, 8);
  if (version !== VERSION && version !== VERSION_WITH_PACKS)
    throw unsupported(path, `has format ${version}; this program reads ${VERSION} and ${VERSION_WITH_PACKS}`);
  const length = u32At(head, 12);
  if (length > MAX_MANIFEST_BYTES) throw damaged(path, 'its manifest is too long');
  const manifest = await file.take(length);
  const meta = await file.takeWithLength(MAX_META_BYTES, 'its bundle');
  const bytes = await file.takeWithLength(MAX_BUNDLE_BYTES, 'its bundle');
  const bundle = bytes.length === 0 ? undefined : { meta, bytes };
  const lists =
    version === VERSION ? [] : [await file.takeWithLength(LISTED_PACK_BYTES * MAX_PACKS, 'its list of packs')];
  const described = Buffer.concat([head, manifest, ...[meta, bytes, ...lists].flatMap(withLength)]);
  const checksum = u32At(await file.take(4), 0);
  if (crc32(described) !== checksum) throw damaged(path, 'a checksum does not match');
  try {
    const clusterId = head.toString('hex', 16, HEAD_BYTES);
    return { clusterId, snapshot: MANIFEST.decode(manifest), bundle, listed: lists.flatMap(decodeList) };
  } catch (cause) {
    if (!isScriptoriumError(cause)) throw cause;
    throw unsupported(path, 'was written by another version', cause); // the checksum has shown that it is undamaged
  }
}

/** An open file, and how far it has been read. */
class Cursor {
  readonly path: string;
  position: number;
  readonly #file: FileHandle;

  private constructor(file: FileHandle, path: string, position: number) {
    this.#file = file;
    this.path = path;
    this.position = position;
  }

  static async open(path: string, position: number): Promise<Cursor> {
    const file = await open(path).catch((cause) => {
      throw cannotRead('BAD_OPTION', path, cause);
    });
    return new Cursor(file, path, position);
  }

  async take(length: number): Promise<Buffer> {
    const bytes = Buffer.alloc(length);
    for (let end = 0; end < length; ) {
      const count = await this.#read(bytes, end);
      if (count === 0) throw damaged(this.path, 'it ends too early');
      end += count;
    }
    return bytes;
  }

  async takeWithLength(maxBytes: number, what: string): Promise<Buffer> {
    const length = u32At(await this.take(4), 0);
    if (length > maxBytes) throw damaged(this.path, `${what} is too long`);
    return await this.take(length);
  }

  async isAtEnd(): Promise<boolean> {
    return (await this.#read(Buffer.alloc(1), 0)) === 0;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#file.close();
  }

  async #read(into: Buffer, offset: number): Promise<number> {
    const { bytesRead } = await this.#file.read(into, offset, into.length - offset, this.position).catch((cause) => {
      throw cannotRead('IO_ERROR', this.path, cause);
    });
    this.position += bytesRead;
    return bytesRead;
  }
}

const cannotRead = (code: ErrorCode, path: string, cause: Error): ScriptoriumError =>
  new ScriptoriumError(code, `cannot read the snapshot ${path}: ${cause.message}`, { cause });

const damaged = (path: string, why: string): ScriptoriumError =>
  new ScriptoriumError('BAD_SNAPSHOT', `${path} is damaged: ${why}`);

const unsupported = (path: string, why: string, cause?: unknown): ScriptoriumError =>
  new ScriptoriumError('UNSUPPORTED_FORMAT', `${path} ${why}`, { cause });
