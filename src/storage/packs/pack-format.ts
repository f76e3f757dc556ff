/** The bytes of the files in a scribe's folder `packs`. docs/internals/disk-format.md describes them. */
import { crc32c } from '../../base/addon/addon.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { ByteReader, u32At } from '../../wire/byte-reader.ts';
import { ByteWriter } from '../../wire/byte-writer.ts';
import {
  blocksIn,
  PACK_BLOCK_BYTES,
  type PackCatalog,
  type PackName,
  readCatalog,
  SUM_BYTES,
  writeCatalog,
} from '../../wire/packs/pack.ts';

const VERSION = 1;
const PACK_MAGIC = Buffer.from('SCRIPACK');
const CATALOG_MAGIC = Buffer.from('SCATALOG');
/** Magic, version and cluster. */
const START_BYTES = 28;
const TRAILER_BYTES = START_BYTES + 16;

export const CATALOG_FILE = 'CATALOG';
export const packFileName = (id: number): string => `${String(id).padStart(16, '0')}.pack`;
export const idOfFile = (name: string): number | null =>
  /^\d{16}\.pack$/.test(name) ? Number.parseInt(name, 10) : null;

/** A file has the bytes of its pack first, so that its blocks are aligned; then their checksums; then the trailer. */
export const sumOffset = (size: number, block: number): number => size + SUM_BYTES * block;
export const trailerOffset = (size: number): number => sumOffset(size, blocksIn(size));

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

export const encodeTrailer = ({ clusterId, id }: PackName, size: number): Uint8Array =>
  framed(PACK_MAGIC, clusterId, (writer) => {
    writer.u64(id);
    writer.u32(size);
  });

export const encodeCatalogFile = (clusterId: string, catalog: PackCatalog): Uint8Array =>
  framed(CATALOG_MAGIC, clusterId, (writer) => writeCatalog(writer, catalog));

/** Null if the file is damaged or another cluster's. Throws UNSUPPORTED_FORMAT. */
export function decodeCatalogFile(clusterId: string, bytes: Uint8Array): PackCatalog | null {
  const end = bytes.length - 4;
  if (end < START_BYTES || crc32c(bytes, 0, end) !== u32At(bytes, end)) return null;
  const reader = new ByteReader(bytes, 0, end);
  if (!CATALOG_MAGIC.equals(reader.raw(CATALOG_MAGIC.length))) return null;
  const version = reader.u32();
  if (version !== VERSION)
    throw new ScriptoriumError('UNSUPPORTED_FORMAT', `the packs have format ${version}; this program reads ${VERSION}`);
  return reader.hex128() === clusterId ? readCatalog(reader) : null;
}
