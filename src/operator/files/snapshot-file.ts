/**
 * A snapshot in a file of its own: a backup, from which a new cluster can begin. docs/internals/disk-format.md describes the bytes. Whoever
 * reads a file has first checked all of it.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../errors.ts';
import { MAX_BUNDLE_BYTES, type StoredBundle } from '../../machine/programs/stored-bundle.ts';
import { u32At } from '../../wire/byte-reader.ts';
import { checkedBlocks, type SnapshotSource } from '../../wire/checked-blocks.ts';
import { MAX_META_BYTES } from '../../wire/objects.ts';
import { decodeSnapshot, encodeSnapshot, SNAPSHOT_BLOCK_BYTES } from '../../wire/snapshot.ts';
import { createFile } from './directories.ts';

const MAGIC = Buffer.from('SSNAPSHT');
const VERSION = 2;
const HEAD_BYTES = 32;
const MAX_MANIFEST_BYTES = 64 * 1024;

export interface Backup extends SnapshotSource {
  /** The code that has made the snapshot. A state machine of this package has none. */
  readonly bundle?: StoredBundle | undefined;
}

export interface SnapshotFile extends Backup {
  /** Id of the cluster whose state this is. */
  readonly clusterId: string;
}

/**
 * Writes a snapshot of a cluster to a new file. Rejects with NOT_EMPTY if the file exists, and with the errors of `source`.
 * After any error, there is no such file.
 */
export const writeSnapshotFile = (path: string, clusterId: string, source: Backup): Promise<void> =>
  createFile(path, encode(clusterId, source));

async function* encode(clusterId: string, { snapshot, blocks, bundle }: Backup): AsyncGenerator<Uint8Array, void> {
  const manifest = encodeSnapshot(snapshot);
  const head = Buffer.alloc(HEAD_BYTES);
  MAGIC.copy(head);
  head.writeUInt32LE(VERSION, 8);
  head.writeUInt32LE(manifest.length, 12);
  head.write(clusterId, 16, 'hex');
  const described = Buffer.concat([head, manifest, ...[bundle?.meta, bundle?.bytes].flatMap(withLength)]);
  yield described;
  yield u32(crc32(described));
  for await (const block of blocks()) {
    yield u32(block.length);
    yield block;
  }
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
export async function readSnapshotFile(path: string): Promise<SnapshotFile> {
  const file = await openFile(path);
  const { clusterId, snapshot, bundle } = await readHead(file, path).finally(() => file.close());
  const blocks = () => checkedBlocks(snapshot, path, readBlocks(path, snapshot.blocks));
  for await (const _ of blocks());
  return { clusterId, snapshot, bundle, blocks };
}

async function* readBlocks(path: string, blocks: number): AsyncGenerator<Uint8Array, void> {
  const file = await openFile(path);
  try {
    await readHead(file, path);
    for (let block = 0; block < blocks; block++) {
      const length = u32At(await take(file, 4, path), 0);
      if (length > SNAPSHOT_BLOCK_BYTES) throw damaged(path, `block ${block} is too long`);
      yield await take(file, length, path);
    }
    if ((await file.read(Buffer.alloc(1))).bytesRead > 0) throw damaged(path, 'bytes follow its end');
  } finally {
    await file.close();
  }
}

/** Reads everything before the blocks. */
async function readHead(file: FileHandle, path: string): Promise<Omit<SnapshotFile, 'blocks'>> {
  const head = await take(file, HEAD_BYTES, path);
  if (!head.subarray(0, MAGIC.length).equals(MAGIC)) throw new ScriptoriumError('BAD_OPTION', `${path} is no snapshot`);
  const version = u32At(head, 8);
  if (version !== VERSION) throw unsupported(path, `has format ${version}; this program reads ${VERSION}`);
  const length = u32At(head, 12);
  if (length > MAX_MANIFEST_BYTES) throw damaged(path, 'its manifest is too long');
  const manifest = await take(file, length, path);
  const meta = await takeWithLength(file, MAX_META_BYTES, path);
  const bytes = await takeWithLength(file, MAX_BUNDLE_BYTES, path);
  const bundle = bytes.length === 0 ? undefined : { meta, bytes };
  const described = Buffer.concat([head, manifest, ...[meta, bytes].flatMap(withLength)]);
  const checksum = u32At(await take(file, 4, path), 0);
  if (crc32(described) !== checksum) throw damaged(path, 'a checksum does not match');
  try {
    return { clusterId: head.toString('hex', 16, HEAD_BYTES), snapshot: decodeSnapshot(manifest), bundle };
  } catch (cause) {
    if (!isScriptoriumError(cause)) throw cause;
    throw unsupported(path, 'was written by another version', cause); // the checksum has shown that it is undamaged
  }
}

async function takeWithLength(file: FileHandle, maxBytes: number, path: string): Promise<Buffer> {
  const length = u32At(await take(file, 4, path), 0);
  if (length > maxBytes) throw damaged(path, 'its bundle is too long');
  return await take(file, length, path);
}

async function take(file: FileHandle, length: number, path: string): Promise<Buffer> {
  const bytes = Buffer.alloc(length);
  for (let end = 0; end < length; ) {
    const { bytesRead } = await file.read(bytes, end, length - end).catch((cause) => {
      throw cannotRead('IO_ERROR', path, cause);
    });
    if (bytesRead === 0) throw damaged(path, 'it ends too early');
    end += bytesRead;
  }
  return bytes;
}

const openFile = (path: string): Promise<FileHandle> =>
  open(path).catch((cause) => {
    throw cannotRead('BAD_OPTION', path, cause);
  });

const cannotRead = (code: ErrorCode, path: string, cause: Error): ScriptoriumError =>
  new ScriptoriumError(code, `cannot read the snapshot ${path}: ${cause.message}`, { cause });

const damaged = (path: string, why: string): ScriptoriumError =>
  new ScriptoriumError('BAD_SNAPSHOT', `${path} is damaged: ${why}`);

const unsupported = (path: string, why: string, cause?: unknown): ScriptoriumError =>
  new ScriptoriumError('UNSUPPORTED_FORMAT', `${path} ${why}`, { cause });
