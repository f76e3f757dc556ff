/**
 * Writes a snapshot as chunks and an index (wire/snapshot-index.ts), for snapshot-writer.ts. A piece that the previous
 * snapshot has is not written again: the new index refers to the chunk in which the piece already lies.
 *
 * Two rules keep a long series of snapshots healthy:
 * - A chunk is reused only while at least half of it is live, so that the chunks of a snapshot take at most about twice
 *   the size of the state. The live pieces of other chunks are written anew, and those chunks end with their snapshot.
 * - A chunk is reused only if a quorum of scribes has an undamaged copy. So the next snapshot replaces a lost chunk.
 *
 * A scribe deletes a chunk that no snapshot names. Until the new snapshot is stored, its chunks are therefore *pinned*
 * for the writer's link. If the link breaks, the pins are gone, and that is safe too: a scribe accepts a snapshot only
 * if it has all the chunks at that moment.
 */
import { BufferPool } from '../../base/buffer-pool.ts';
import { nextTurn } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { encodePieces } from '../../wire/blob.ts';
import { ByteWriter } from '../../wire/byte-writer.ts';
import { BlockSums } from '../../wire/checked-blocks.ts';
import { SLICE } from '../../wire/chunked-snapshot.ts';
import type { Totals } from '../../wire/objects.ts';
import { type Chunk, MANIFEST, MAX_CHUNKS, SNAPSHOT_BLOCK_BYTES, type Snapshot } from '../../wire/snapshot.ts';
import { checkPiece, encodedSizeOf } from '../../wire/snapshot-format.ts';
import {
  beginIndex,
  entriesOf,
  hashOfPiece,
  type IndexEntry,
  type PieceHash,
  type PiecePlace,
  type SnapshotPiece,
  writeEntry,
} from '../../wire/snapshot-index.ts';
import { type BlobHolder, writeBlob } from './blobs.ts';
import { checkPieces, loadIndex } from './chunks.ts';
import { writeObjectTo } from './objects.ts';
import { ask, askQuorum } from './peers.ts';
import { type Described, manifestFor } from './snapshots.ts';

/** Fewer new bytes than this are not worth a file. They lie in the index, and the next snapshot writes them again. */
export const MIN_CHUNK_BYTES = 1024 * 1024;
/**
 * A chunk is closed when it reaches `1 / shareOfState` of the state, within the bounds `minBytes` and `maxBytes`.
 * Chunks grow with a very large state, so that the manifest can list them all.
 */
const FULL_CHUNK = { minBytes: 4 * 1024 * 1024, maxBytes: 1024 * 1024 * 1024, shareOfState: 128 };
/** The most chunks that a snapshot takes over from the previous one. Those with the fewest live bytes are given up. */
const MAX_REUSED_CHUNKS = 512;
/** A smaller piece lies in the index. Referring to it would save little, and could cost a reader a request. */
const MIN_PIECE_BYTES = 256;
/** While one chunk is being fsynced, the next can already be sent. */
const UPLOADS_AT_ONCE = 2;
/** How much memory a writer keeps for reuse. It is enough for the open chunk and the uploads, at the least size. */
const MAX_IDLE_BYTES = (UPLOADS_AT_ONCE + 2) * FULL_CHUNK.minBytes;

/** What a writer has done so far. `writtenBytes` is what each scribe has to store for this snapshot. */
export interface WriterCounts {
  pieces: number;
  reusedPieces: number;
  writtenBytes: number;
  reusedBytes: number;
  /** The chunks that the finished snapshot names, whether new or reused. */
  chunks: number;
}

/** What a new snapshot can take over from the previous snapshot. */
export interface Inheritance {
  /** All chunks of the previous snapshot. */
  readonly chunks: readonly Chunk[];
  /** The pieces that lie in reusable chunks. */
  readonly places: Map<PieceHash, PiecePlace>;
  /** The size of the previous state. */
  readonly stateBytes: number;
  /** True if some scribe has all chunks of the previous snapshot. */
  readonly isWhole: boolean;
  /** True if this scribe is known to lack a reusable chunk. It would refuse the new snapshot, and fetches it later. */
  lacksSome(scribe: BlobHolder): boolean;
}

export const nothingInherited = (): Inheritance => ({
  chunks: [],
  places: new Map(),
  stateBytes: 0,
  isWhole: false,
  lacksSome: () => false,
});

/**
 * Reads the index of a chunked snapshot, pins its chunks for `links`, and chooses the chunks to reuse. Rejects if the
 * index cannot be read.
 */
export async function inheritFrom(
  links: readonly BlobHolder[],
  quorum: number,
  previous: Snapshot,
): Promise<Inheritance> {
  const chunks = previous.chunked?.chunks ?? [];
  const held = new Map<BlobHolder, readonly boolean[]>();
  const pinning = askQuorum(links, quorum, async (link) => {
    held.set(link, (await ask(link, { kind: 'pinChunks', chunks }, 'pinnedChunks')).areWhole);
  });
  const places = new Map<PieceHash, PiecePlace>();
  const liveBytes = chunks.map(() => 0);
  let count = 0;
  for (const entry of entriesOf(await loadIndex(links, previous), chunks)) {
    if (++count % SLICE.entries === 0) await nextTurn();
    if (!('hash' in entry) || places.has(entry.hash)) continue;
    places.set(entry.hash, entry);
    liveBytes[entry.chunk]! += entry.length;
  }
  await pinning;
  const reused = chooseChunks(chunks, liveBytes, [...held.values()], quorum);
  if (reused.size < chunks.length)
    for (const { hash, chunk } of places.values()) if (!reused.has(chunk)) places.delete(hash);
  return {
    chunks,
    places,
    stateBytes: previous.bytes,
    isWhole: [...held.values()].some((areWhole) => !areWhole.includes(false)),
    lacksSome: (scribe) => held.has(scribe) && [...reused].some((chunk) => held.get(scribe)![chunk] !== true),
  };
}

/**
 * Returns the positions of the chunks to reuse. It is not enough that each chunk has a quorum of its own, because a
 * scribe counts for a snapshot only if it has every chunk. So one quorum is chosen: the scribes that have the most.
 * @param held For each scribe that has answered, whether it has each chunk undamaged.
 */
export function chooseChunks(
  chunks: readonly Pick<Chunk, 'bytes'>[],
  liveBytes: readonly number[],
  held: readonly (readonly boolean[])[],
  quorum: number,
): ReadonlySet<number> {
  if (held.length < quorum) return new Set();
  const mostlyLive = [...chunks.keys()].filter((chunk) => 2 * liveBytes[chunk]! >= chunks[chunk]!.bytes);
  const bytesOn = (areWhole: readonly boolean[]): number =>
    mostlyLive.reduce((sum, chunk) => sum + (areWhole[chunk] ? liveBytes[chunk]! : 0), 0);
  const best = held.toSorted((one, other) => bytesOn(other) - bytesOn(one)).slice(0, quorum);
  const safe = mostlyLive.filter((chunk) => best.every((areWhole) => areWhole[chunk]));
  return new Set(safe.sort((one, other) => liveBytes[other]! - liveBytes[one]!).slice(0, MAX_REUSED_CHUNKS));
}

/** Throws SNAPSHOT_REFUSED unless a piece has its bytes. */
export function bytesOf({ bytes }: SnapshotPiece): Uint8Array {
  if (bytes === null) throw refused('it refers to a piece that the scribes do not have');
  checkPiece(bytes);
  return bytes;
}

/** Returns `bytes` if they have this hash. Call it for a piece whose hash is not stored, and so is never read back. */
export function matching(hash: PieceHash, bytes: Uint8Array): Uint8Array {
  if (hashOfPiece(bytes) !== hash) throw refused('a piece has changed since its hash was computed');
  return bytes;
}

const refused = (why: string): ScriptoriumError =>
  new ScriptoriumError('SNAPSHOT_REFUSED', `the snapshot was abandoned, because ${why}`);

/** The chunk that is being filled. Its digest is computed block by block, so that closing it takes no time. */
class OpenChunk {
  bytes = 0;
  readonly #memory: BufferPool;
  readonly #blocks: Uint8Array[] = [];
  readonly #sums = new BlockSums();

  constructor(memory: BufferPool) {
    this.#memory = memory;
  }

  append(bytes: Uint8Array): void {
    for (let done = 0; done < bytes.length; ) {
      const filled = this.bytes % SNAPSHOT_BLOCK_BYTES;
      if (filled === 0) this.#blocks.push(this.#memory.take(SNAPSHOT_BLOCK_BYTES));
      const block = this.#blocks.at(-1)!;
      const part = bytes.subarray(done, done + block.length - filled);
      block.set(part, filled);
      done += part.length;
      this.bytes += part.length;
      if (filled + part.length === block.length) this.#sums.add(block);
    }
  }

  close(): { readonly chunk: Chunk; readonly blocks: readonly Uint8Array[] } {
    const rest = this.bytes % SNAPSHOT_BLOCK_BYTES;
    if (rest > 0) {
      const last = this.#blocks.pop()!.subarray(0, rest);
      this.#blocks.push(last);
      this.#sums.add(last);
    }
    return { chunk: { digest: this.#sums.totals.digest, bytes: this.bytes }, blocks: this.#blocks };
  }
}

/** Yields the blocks of a chunk as encoded pieces in buffers from `memory`, and gives each block's buffer back. */
function* encodeBlocks(blocks: readonly Uint8Array[], memory: BufferPool): Generator<Uint8Array, void> {
  for (const block of blocks) {
    const [piece] = encodePieces([block], SNAPSHOT_BLOCK_BYTES, (bytes) => memory.take(bytes).subarray(0, bytes));
    memory.give(bufferAround(block));
    yield piece!;
  }
}

/** Returns the pooled buffer that begins with `view`. Blocks and pieces are too large for Node's own shared pool. */
const bufferAround = (view: Uint8Array): Buffer => Buffer.from(view.buffer);

/** Implements the methods of `SnapshotWriter` for a snapshot in chunks. */
export class ChunkWriter {
  readonly #links: readonly BlobHolder[];
  readonly #quorum: number;
  readonly #inherited: Inheritance;
  readonly #counts: WriterCounts;
  /** The chunks of the previous snapshot, and then the new chunks. Places and `#draft` refer to this list. */
  readonly #chunks: Chunk[];
  /** The place of each piece that need not be written again. The open chunk has the position `#chunks.length`. */
  readonly #places: Map<PieceHash, PiecePlace>;
  /** The positions of the chunks in which a piece of this snapshot lies. */
  readonly #used = new Set<number>();
  /** The index so far. The final index differs, because the manifest lists only the chunks that are used. */
  readonly #draft = new ByteWriter(SNAPSHOT_BLOCK_BYTES);
  readonly #uploads: Promise<unknown>[] = [];
  /** The scribes that have missed a new chunk. They get nothing more, so that they cannot crowd out the others. */
  readonly #failed = new Set<BlobHolder>();
  /** The buffers of blocks and pieces. New buffers for each chunk would cause full garbage collections. */
  readonly #memory = new BufferPool(MAX_IDLE_BYTES);
  #open = new OpenChunk(this.#memory);
  #pieceBytes = 0;

  constructor(links: readonly BlobHolder[], quorum: number, inherited: Inheritance, counts: WriterCounts) {
    this.#links = links;
    this.#quorum = quorum;
    this.#inherited = inherited;
    this.#counts = counts;
    this.#chunks = [...inherited.chunks];
    this.#places = inherited.places;
    beginIndex(this.#draft);
  }

  async add(pieces: readonly SnapshotPiece[]): Promise<void> {
    for (const piece of pieces) {
      const { hash } = piece;
      const known = this.#places.get(hash);
      if (known !== undefined) {
        this.#note(known);
        continue;
      }
      const bytes = bytesOf(piece);
      if (bytes.length < MIN_PIECE_BYTES) {
        this.#note(matching(hash, bytes));
        continue;
      }
      const place = { hash, chunk: this.#chunks.length, offset: this.#open.bytes, length: bytes.length };
      this.#places.set(hash, place);
      this.#note(place);
      for (let at = 0; at < bytes.length; at += SLICE.bytes) {
        if (at > 0) await nextTurn();
        this.#open.append(bytes.subarray(at, at + SLICE.bytes));
      }
      if (this.#open.bytes >= this.#fullBytes) await this.#upload();
    }
  }

  async finish(described: Described): Promise<Snapshot> {
    if (this.#open.bytes >= MIN_CHUNK_BYTES) await this.#upload();
    await Promise.all(this.#uploads);
    const used = [...this.#used].filter((chunk) => chunk < this.#chunks.length);
    if (used.length > MAX_CHUNKS)
      throw new ScriptoriumError('TOO_LARGE', `the snapshot needs ${used.length} chunks; the limit is ${MAX_CHUNKS}`);
    const chunks = used.map((chunk) => this.#chunks[chunk]!);
    const size = encodedSizeOf(this.#counts.pieces, this.#pieceBytes);
    let snapshot!: Snapshot;
    const manifest = ({ bytes: indexBytes, digest }: Totals): Uint8Array => {
      snapshot = { ...manifestFor(described, { ...size, digest }), chunked: { indexBytes, chunks } };
      this.#counts.writtenBytes += indexBytes;
      return MANIFEST.encode(snapshot);
    };
    await writeObjectTo(this.#targets, this.#quorum, 'snapshot', this.#finalIndex(used), manifest);
    this.#counts.chunks = chunks.length;
    return snapshot;
  }

  /**
   * Reads the index and the new pieces back. A reused piece was compared with its hash when it was written, and each
   * scribe reads it again before it records the verification. Here it is enough that the index names the same place.
   */
  async verify(snapshot: Snapshot): Promise<void> {
    const chunks = snapshot.chunked?.chunks ?? [];
    const targets = this.#targets;
    const index = await loadIndex(targets, snapshot);
    const isReused = (place: PiecePlace): boolean => {
      const known = this.#places.get(place.hash);
      return (
        known !== undefined &&
        this.#inherited.chunks[known.chunk]?.digest === chunks[place.chunk]!.digest &&
        known.offset === place.offset &&
        known.length === place.length
      );
    };
    const unread: PiecePlace[] = [];
    let count = 0;
    let bytes = 0;
    for (const entry of entriesOf(index, chunks)) {
      if (++count % SLICE.entries === 0) await nextTurn();
      bytes += entry.length;
      if ('hash' in entry && !isReused(entry)) unread.push(entry);
    }
    if (count !== this.#counts.pieces || bytes !== this.#pieceBytes)
      throw refused('its stored index lacks some pieces');
    await checkPieces(targets, chunks, unread);
  }

  get #fullBytes(): number {
    const stateBytes = Math.max(this.#inherited.stateBytes, this.#pieceBytes);
    return Math.min(Math.max(FULL_CHUNK.minBytes, stateBytes / FULL_CHUNK.shareOfState), FULL_CHUNK.maxBytes);
  }

  /** The scribes that can still have every chunk of this snapshot. */
  get #targets(): readonly BlobHolder[] {
    return this.#links.filter((link) => !this.#failed.has(link) && !this.#inherited.lacksSome(link));
  }

  #note(entry: IndexEntry): void {
    writeEntry(this.#draft, entry);
    this.#counts.pieces++;
    this.#pieceBytes += entry.length;
    if (!('hash' in entry)) return;
    this.#used.add(entry.chunk);
    if (entry.chunk >= this.#inherited.chunks.length) return;
    this.#counts.reusedPieces++;
    this.#counts.reusedBytes += entry.length;
  }

  /** Closes the open chunk, and begins its upload. Rejects if an earlier upload has failed. */
  async #upload(): Promise<void> {
    const { chunk, blocks } = this.#open.close();
    this.#open = new OpenChunk(this.#memory);
    this.#chunks.push(chunk);
    this.#counts.writtenBytes += chunk.bytes;
    if (this.#uploads.length >= UPLOADS_AT_ONCE) await this.#uploads.shift();
    const pieces = encodeBlocks(blocks, this.#memory);
    const sent = (piece: Uint8Array): void => this.#memory.give(bufferAround(piece));
    const failed = (link: BlobHolder): void => void this.#failed.add(link);
    const upload = writeBlob(this.#targets, this.#quorum, { kind: 'chunk', ...chunk }, pieces, undefined, failed, sent);
    upload.catch(() => {}); // The error is thrown when the upload is awaited.
    this.#uploads.push(upload);
  }

  /**
   * Yields the index in parts. The pieces of the chunk that is still open go into the index.
   * @param used The chunks of the manifest, as positions in `#chunks`.
   */
  async *#finalIndex(used: readonly number[]): AsyncGenerator<Uint8Array, void> {
    const positions = new Map(used.map((chunk, position) => [chunk, position]));
    const open = Buffer.concat(this.#open.close().blocks);
    const finalOf = (entry: IndexEntry): IndexEntry => {
      if (!('hash' in entry)) return entry;
      const { hash, offset, length } = entry;
      const chunk = positions.get(entry.chunk);
      return chunk === undefined
        ? matching(hash, open.subarray(offset, offset + length))
        : { hash, chunk, offset, length };
    };
    let part = new ByteWriter(SNAPSHOT_BLOCK_BYTES);
    beginIndex(part);
    for (const entry of entriesOf(this.#draft.written(), [...this.#chunks, { bytes: open.length }])) {
      writeEntry(part, finalOf(entry));
      if (part.length < SNAPSHOT_BLOCK_BYTES / 2) continue;
      yield part.written();
      part = new ByteWriter(SNAPSHOT_BLOCK_BYTES);
      await nextTurn();
    }
    yield part.written();
  }
}
