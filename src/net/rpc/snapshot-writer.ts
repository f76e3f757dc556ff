/**
 * Stores a snapshot that is given piece by piece, and writes only the pieces that the scribes do not have yet. The
 * writer chooses between two ways to store a snapshot, which readers cannot tell apart:
 * - In chunks, which later snapshots share (chunk-writer.ts).
 * - As one blob. That is the way for a small state, for which chunks would only cost files and fsyncs.
 */
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { assert } from '../../core/assert.ts';
import { idOfSnapshot } from '../../wire/objects.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import { BlockEncoder, encodedSizeOf } from '../../wire/snapshot-format.ts';
import { packHashes, type SnapshotPiece } from '../../wire/snapshot-index.ts';
import type { Access } from '../security.ts';
import {
  bytesOf,
  ChunkWriter,
  type Inheritance,
  inheritFrom,
  MIN_CHUNK_BYTES,
  matching,
  nothingInherited,
  type WriterCounts,
} from './chunk-writer.ts';
import { blocksOf } from './objects.ts';
import { type Peer, Peers } from './peers.ts';
import { type Described, type ListedSnapshot, listSnapshotsOn, storeSnapshotOn } from './snapshots.ts';

interface Target {
  readonly peers: Peers;
  readonly links: readonly Peer[];
  readonly quorum: number;
  readonly signal: AbortSignal | undefined;
}

/**
 * Stores one snapshot. Call `add` for all pieces, then `finish`, then `verify`, one call at a time. Always call `close`
 * in the end, also to abandon the snapshot. The snapshot has no effect until it is marked as verified (snapshots.ts).
 *
 * The methods reject with SNAPSHOT_REFUSED, TOO_LARGE, or the scribes' errors, such as NO_SPACE or UNREACHABLE. The
 * writer is then of no further use. Aborting the signal makes them reject with the signal's reason.
 */
export class SnapshotWriter {
  /** The newest verified snapshot; null if there is none, or if too few scribes have answered to tell. */
  readonly previous: ListedSnapshot | null;
  /** The hashes of the pieces that `add` accepts without their bytes, for `unpackHashes`. */
  readonly reusable: Uint8Array<ArrayBuffer>;
  readonly counts: WriterCounts = { pieces: 0, reusedPieces: 0, writtenBytes: 0, reusedBytes: 0, chunks: 0 };
  readonly #target: Target;
  /** Null until the way to store the snapshot is chosen. */
  #writer: ChunkWriter | BlobWriter | null = null;
  /** The first pieces, which wait until it is known whether the state is small. */
  readonly #held: SnapshotPiece[] = [];
  #heldBytes = 0;
  #stored: Snapshot | null = null;

  private constructor(target: Target, listed: readonly ListedSnapshot[], inherited: Inheritance | null) {
    const [newest = null] = listed;
    this.#target = target;
    this.previous = newest && { ...newest, isWhole: newest.isWhole && inherited?.isWhole !== false };
    this.reusable = packHashes([...(inherited?.places.keys() ?? [])]);
    if (inherited !== null) this.#writer = new ChunkWriter(target.links, target.quorum, inherited, this.counts);
  }

  /**
   * Begins a snapshot that `quorum` of `scribes` must store. If the previous snapshot cannot be found or read, nothing
   * is reusable. So a damaged snapshot never prevents the next one.
   */
  static async open(
    access: Access,
    scribes: readonly string[],
    quorum: number,
    signal?: AbortSignal,
  ): Promise<SnapshotWriter> {
    const peers = new Peers(access, signal);
    const orElse =
      <T>(instead: T) =>
      (error: unknown): T => {
        signal?.throwIfAborted();
        if (isScriptoriumError(error)) return instead;
        throw error;
      };
    try {
      const target = { peers, links: peers.at(scribes), quorum, signal };
      const listed = await listSnapshotsOn(target.links).catch(orElse([]));
      const previous = listed[0]?.snapshot;
      const inherited = previous?.chunked?.chunks.length
        ? await inheritFrom(target.links, quorum, previous).catch(orElse(nothingInherited()))
        : null;
      return new SnapshotWriter(target, listed, inherited);
    } catch (error) {
      peers.close();
      throw error;
    }
  }

  /** Adds the next pieces. Resolves when the writer is ready for more. The caller may then reuse their memory. */
  add(pieces: Iterable<SnapshotPiece>): Promise<void> {
    const added = [...pieces];
    return this.#unlessAborted(async () => {
      if (this.#writer !== null) return await this.#writer.add(added);
      for (const piece of added) this.#heldBytes += bytesOf(piece).length;
      if (encodedSizeOf(this.#held.length + added.length, this.#heldBytes).bytes < MIN_CHUNK_BYTES) {
        for (const piece of added) this.#held.push({ hash: piece.hash, bytes: Buffer.from(bytesOf(piece)) });
        return;
      }
      const { links, quorum } = this.#target;
      this.#writer = new ChunkWriter(links, quorum, nothingInherited(), this.counts);
      await this.#writer.add(this.#held.splice(0).concat(added));
    });
  }

  /** Resolves with the manifest when a quorum of scribes has the snapshot and all its chunks durably. */
  finish(described: Described): Promise<Snapshot> {
    return this.#unlessAborted(async () => {
      if (this.#writer === null) {
        this.#writer = new BlobWriter(this.#target, this.counts);
        await this.#writer.add(this.#held.splice(0));
      }
      this.#stored = await this.#writer.finish(described);
      return this.#stored;
    });
  }

  /**
   * Reads back all that this writer has stored, in a stream. Resolves if the stored pieces have the hashes that were
   * given to `add`. Rejects with CORRUPT or SNAPSHOT_REFUSED otherwise.
   */
  verify(): Promise<void> {
    const writer = this.#writer;
    const stored = this.#stored;
    assert(writer !== null && stored !== null, 'a snapshot is verified after it was stored');
    return this.#unlessAborted(() => writer.verify(stored));
  }

  /** Closes the links. The scribes then delete the chunks of a snapshot that was not finished. */
  close(): void {
    if (this.#writer instanceof BlobWriter) this.#writer.abandon();
    this.#target.peers.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async #unlessAborted<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      this.#target.signal?.throwIfAborted();
      throw error;
    }
  }
}

/** Implements the methods of `SnapshotWriter` for a snapshot in one blob, which is uploaded as the pieces come. */
class BlobWriter {
  readonly #links: readonly Peer[];
  readonly #counts: WriterCounts;
  readonly #stored: Promise<Snapshot>;
  /** The pieces that wait for the upload, and the function to call when it has taken them. */
  #waiting: { readonly pieces: readonly SnapshotPiece[]; readonly taken: () => void } | null = null;
  #described: Described | null = null;
  #isAbandoned = false;
  #wake = (): void => {};

  constructor({ links, quorum }: Target, counts: WriterCounts) {
    this.#links = links;
    this.#counts = counts;
    this.#stored = storeSnapshotOn(links, quorum, this.#blocks(), () => this.#described!);
    this.#stored.catch(() => {}); // The next call of `add` or `finish` throws the error.
  }

  async add(pieces: readonly SnapshotPiece[]): Promise<void> {
    const taken = new Promise<void>((resolve) => (this.#waiting = { pieces, taken: resolve }));
    this.#wake();
    await Promise.race([taken, this.#stored]);
  }

  async finish(described: Described): Promise<Snapshot> {
    this.#described = described;
    this.#wake();
    const snapshot = await this.#stored;
    this.#counts.writtenBytes = snapshot.bytes;
    return snapshot;
  }

  /** The pieces were compared with their hashes as they were encoded, so the digest of the blob vouches for them. */
  async verify(snapshot: Snapshot): Promise<void> {
    for await (const _ of blocksOf(this.#links, idOfSnapshot(snapshot), snapshot));
  }

  abandon(): void {
    this.#isAbandoned = true;
    this.#wake();
  }

  async *#blocks(): AsyncGenerator<Uint8Array, void> {
    const encoder = new BlockEncoder();
    while (this.#described === null) {
      if (this.#isAbandoned) throw new ScriptoriumError('CLOSED', 'the snapshot was abandoned');
      const waiting = this.#waiting;
      if (waiting === null) {
        await new Promise<void>((resolve) => (this.#wake = resolve));
        continue;
      }
      for (const piece of waiting.pieces)
        for (const block of encoder.add(matching(piece.hash, bytesOf(piece)))) yield block;
      this.#counts.pieces += waiting.pieces.length;
      this.#waiting = null;
      waiting.taken();
    }
    yield* encoder.end();
  }
}
