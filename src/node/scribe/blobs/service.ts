/**
 * Answers the requests about blobs that arrive on one link to a scribe (wire/blob-protocol.ts): reads, lists, uploads,
 * and the leader's instructions on what to keep. Each link has its own `BlobService`, which passes the work to the
 * shared blob store (store.ts). When the link closes, the service abandons the link's unfinished uploads, and releases
 * the blobs that were protected from deletion for that link.
 */
import { BufferPool } from '../../../base/buffer-pool.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import { type BlobId, blocksIn, checked, type Piece, pieceIn } from '../../../wire/blob.ts';
import type { BlobAnswer, BlobCall, ListedObject, NewBlob } from '../../../wire/blob-protocol.ts';
import { blocksTouchedBy } from '../../../wire/data-blob.ts';
import {
  codeHashOf,
  type Descriptor,
  type Label,
  MAX_BLOCKS,
  type ObjectId,
  type Verification,
} from '../../../wire/objects.ts';
import { SNAPSHOT_BLOCK_BYTES } from '../../../wire/snapshot.ts';
import { IncomingChunks } from './incoming-chunks.ts';
import type { RangeReceiver } from './range-reads.ts';
import type { BlobStore } from './store.ts';

/**
 * An upload is abandoned if nothing arrives for this long, even if its link stays open. Snapshots get the most time,
 * because a state machine may be slow to produce the next block.
 */
const ABANDONED_MILLIS = { dataBlob: 10_000, bundle: 60_000, chunk: 60_000, snapshot: 300_000 };
const MAX_UPLOADS = 16;
/** The buffers in which uploaded pieces wait for the disk. */
const waitingPieces = new BufferPool(4 * 1024 * 1024);

/** Queues the pieces of one uploaded blob as they arrive on the link, until the disk has written them. */
class Upload {
  /** Settles when the blob is durable, or has failed. */
  readonly stored: Promise<void>;
  readonly #blob: NewBlob;
  /** The declared size of a data blob or a chunk. Null for an object, whose size is known only at its end. */
  readonly #size: number | null;
  /** The pieces that wait to be written. Null marks the end of the blob. */
  readonly #queue: ({ readonly piece: Piece; readonly written: () => void } | null)[] = [];
  #blocks = 0;
  #descriptor: Descriptor | null = null;
  #wake = (): void => {};
  #isAbandoned = false;

  constructor({ keeper }: BlobStore, chunks: IncomingChunks, blob: NewBlob, isCompacted: boolean) {
    this.#blob = blob;
    this.#size = blob.kind === 'dataBlob' ? blob.size : blob.kind === 'chunk' ? blob.bytes : null;
    const labelOf = (): Label => {
      assert(this.#descriptor !== null, 'an uploaded object is labelled only after `complete` has described it');
      return { descriptor: this.#descriptor, verification: null };
    };
    if (blob.kind === 'dataBlob') this.stored = keeper.store({ ...blob, isCompacted }, this.#pieces());
    else if (blob.kind === 'chunk') this.stored = chunks.store(blob, this.#pieces());
    else if (blob.kind === 'bundle') this.stored = keeper.store({ ...blob, labelOf }, this.#pieces());
    else {
      // A worker goes on when a quorum has a chunk. So on a slower scribe, the snapshot can overtake its last chunks.
      const pieces = this.#pieces(() => chunks.settled());
      this.stored = keeper.store({ ...blob, labelOf }, pieces).finally(() => chunks.release());
    }
  }

  /**
   * Queues the piece that begins at `block`. Resolves when the piece is written. Throws CORRUPT if it is out of order.
   */
  add(block: number, piece: Piece): Promise<void> {
    const end = block + blocksIn(piece.data.length);
    this.#expect(block === this.#blocks && end <= blocksIn(this.#size ?? MAX_BLOCKS * SNAPSHOT_BLOCK_BYTES));
    this.#blocks = end;
    const written = new Promise<void>((resolve) => this.#queue.push({ piece, written: resolve }));
    this.#wake();
    return Promise.race([written, this.stored]);
  }

  /** Marks the end of the blob, and resolves when the blob is durable. Only an object has a `descriptor`. */
  complete(descriptor: Descriptor | null): Promise<void> {
    this.#expect(this.#size === null ? descriptor?.kind === this.#blob.kind : this.#blocks === blocksIn(this.#size));
    this.#descriptor = descriptor;
    this.#queue.push(null);
    this.#wake();
    return this.stored;
  }

  /** Makes the upload fail once its queue is empty. If `complete` was already called, the blob is still stored. */
  abandon(): void {
    this.#isAbandoned = true;
    this.#wake();
  }

  #expect(isInOrder: boolean): void {
    if (isInOrder && !this.#queue.includes(null)) return;
    this.abandon();
    throw new ScriptoriumError('CORRUPT', 'the pieces of an upload are out of order or do not match the declared blob');
  }

  /** @param beforeEnd Is awaited after the last piece. */
  async *#pieces(beforeEnd?: () => Promise<void>): AsyncGenerator<Piece, void> {
    for (let next = this.#queue.shift(); next !== null; next = this.#queue.shift()) {
      if (next !== undefined) {
        yield next.piece;
        next.written();
        continue;
      }
      if (this.#isAbandoned) throw new ScriptoriumError('UNREACHABLE', 'the upload was abandoned');
      const cancel = systemClock.setTimer(ABANDONED_MILLIS[this.#blob.kind], () => this.abandon());
      await new Promise<void>((resolve) => (this.#wake = resolve)).finally(cancel);
    }
    await beforeEnd?.();
  }
}

export class BlobService {
  readonly #store: BlobStore;
  readonly #uploads = new Map<number, Upload>();
  /** The error of the last failed upload. A request for an unknown or ended upload is refused with this error. */
  #failure: unknown = new ScriptoriumError('UNREACHABLE', 'there is no such upload on this link');
  /** The data blob that this link last announced as the output of compaction. */
  #compacted: number | null = null;
  readonly #chunks: IncomingChunks;
  /** The last entry of the snapshot that this link has read most recently; null if it has read none. */
  #heldIndex: number | null = null;
  readonly #isScribe: boolean;

  /** @param isScribe - Whether the link is that of another scribe. */
  constructor(store: BlobStore, isScribe: boolean) {
    this.#isScribe = isScribe;
    this.#store = store;
    this.#chunks = new IncomingChunks(store.labels, store.keeper);
  }

  /**
   * Handles one request, and resolves with the answer. A read sends its answer through `receiver`, and resolves with
   * null. The bytes in `call` are copied before this function returns, so the caller may reuse their buffer.
   */
  async call(call: BlobCall, receiver: RangeReceiver): Promise<BlobAnswer | null> {
    const { files, labels, keeper, scanner, reads, keys } = this.#store;
    switch (call.kind) {
      case 'readBlob':
        this.#hold(call.id);
        return await reads.serve([call], receiver);
      case 'readRanges':
        keys.check(call.ranges, call.mac);
        return await reads.serve(call.ranges.map(blocksTouchedBy), receiver);
      case 'askReadTokenKey':
        return { kind: 'readTokenKey', key: keys.current() };
      case 'listObjects':
        return { kind: 'objectList', objects: this.#listObjects() };
      case 'describeObject': {
        const object = labels.find(call.id);
        if (object === undefined) throw new ScriptoriumError('RANGE_GONE', 'this scribe has no such object');
        this.#hold(call.id);
        return { kind: 'objectDescription', descriptor: object.descriptor };
      }
      case 'pinChunks':
        return { kind: 'pinnedChunks', areWhole: await this.#chunks.pin(call.chunks) };
      case 'listDataBlobs':
        await scanner.scan();
        return { kind: 'dataBlobList', catalog: files.catalog, dataBlobs: files.dataBlobs };
      case 'askSpace':
        return { kind: 'space', bytes: await keeper.spaceForOutOfLineValues(call.bytes) };
      default:
        await this.#change(call);
        return { kind: 'noted' };
    }
  }

  close(): void {
    for (const upload of this.#uploads.values()) upload.abandon();
    // An upload that was completed is still stored, and needs its pins until then.
    void Promise.allSettled([...this.#uploads.values()].map(({ stored }) => stored)).then(() => this.#chunks.release());
    this.#store.dataBlobs.release(this);
    this.#store.options.holds.left(this);
  }

  /** Handles the requests whose only answer is an acknowledgement. */
  async #change(call: BlobCall): Promise<void> {
    const { files, labels, dataBlobs, scanner, options, missed } = this.#store;
    switch (call.kind) {
      case 'beginBlob':
        return this.#begin(call.upload, call.blob);
      case 'useReserve':
        this.#compacted = call.dataBlob;
        return;
      case 'writeBlob':
        return await this.#write(this.#uploadOf(call), call.block, call.piece);
      case 'completeBlob':
        return await this.#uploadOf(call).complete(call.descriptor);
      case 'markObjectVerified':
        return await this.#markVerified(call.id, call.verification);
      case 'discardObject':
        return labels.unverified.some(({ id }) => id === call.id) ? labels.drop(call.id) : undefined;
      case 'keepOutOfLineValues':
        return await scanner.reach(call.through).then(() => scanner.keep());
      case 'retainDataBlobs': {
        if (!dataBlobs.hear(call.catalog)) return;
        // The new catalog may list a data blob that this scribe should already have, but lacks. In that case, call
        // `missed` to start a repair, which fetches the data blob from the other scribes.
        const isAbsent = (id: number): boolean =>
          id <= scanner.scanned && dataBlobs.wants(id) && files.find(id) === undefined;
        return call.catalog.live.some(isAbsent) ? missed() : undefined;
      }
      case 'archived':
        return options.archive.hear(call.report);
      case 'holdDataBlobs':
        return dataBlobs.hold(this);
      case 'releaseDataBlobs':
        await scanner.until(() => call.ids.every((id) => id <= options.loggedColdThrough()));
        return await dataBlobs.evict(call.ids);
    }
  }

  async #write(upload: Upload, block: number, piece: Uint8Array): Promise<void> {
    const memory = waitingPieces.take(piece.length);
    memory.set(piece);
    await upload.add(block, checked(pieceIn(memory.subarray(0, piece.length)), 'the upload'));
    // After a failure, the piece may still be in the queue, so its buffer is left to the garbage collector.
    waitingPieces.give(memory);
  }

  #begin(number: number, blob: NewBlob): void {
    if (this.#uploads.size >= MAX_UPLOADS || this.#uploads.has(number))
      throw new ScriptoriumError('OVERLOADED', 'too many blob uploads are in progress on this link');
    const upload = new Upload(this.#store, this.#chunks, blob, blob.kind === 'dataBlob' && blob.id === this.#compacted);
    this.#uploads.set(number, upload);
    const failed = (error: unknown): void => {
      this.#failure = error;
      this.#store.missed();
    };
    void upload.stored.catch(failed).then(() => this.#uploads.delete(number));
  }

  #uploadOf(call: { readonly upload: number }): Upload {
    const upload = this.#uploads.get(call.upload);
    if (upload === undefined) throw this.#failure;
    return upload;
  }

  /**
   * If `id` is a snapshot, keeps the snapshot and the log after it from being dropped while this link reads. A chunk
   * may belong to several snapshots, so reading a chunk renews the hold on the snapshot that the link has read last.
   */
  #hold(id: BlobId): void {
    if (typeof id !== 'string') return;
    this.#heldIndex = this.#store.labels.find(id)?.snapshot?.id.index ?? this.#heldIndex;
    if (this.#heldIndex !== null) this.#store.options.holds.reads(this, this.#heldIndex, { isScribe: this.#isScribe });
  }

  /**
   * A verification lets this scribe drop the log and older snapshots. But the worker has read each piece from only one
   * scribe, and has not read the chunks that it has reused. So this scribe first reads all of its own copy.
   */
  async #markVerified(id: ObjectId, verification: Verification): Promise<void> {
    const object = this.#store.labels.find(id);
    if (object === undefined) this.#store.missed();
    else await this.#store.labels.readBack(object);
    // Of two verifications, the later one wins. The new one must win even if the worker's clock is behind, so give it a
    // time after that of the stored verification.
    const verifiedMillis = Math.max(verification.verifiedMillis, (object?.verification?.verifiedMillis ?? -1) + 1);
    await this.#store.keeper.markVerified(id, { ...verification, verifiedMillis });
  }

  /** Lists all bundles and all verified snapshots. Unverified snapshots are left out. */
  #listObjects(): ListedObject[] {
    const { labels } = this.#store;
    return labels.all.flatMap((object) => {
      const { id, snapshot, verification, descriptor } = object;
      const verified = snapshot === null || verification === null ? null : { snapshot, verification };
      return snapshot !== null && verified === null
        ? []
        : { id, isWhole: labels.isWhole(object), codeHash: codeHashOf(descriptor), verified };
    });
  }
}
