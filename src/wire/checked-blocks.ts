/**
 * Computes and verifies the digest of an object, which is a snapshot or a bundle (objects.ts). The content is hashed in
 * blocks of 256 KiB (SNAPSHOT_BLOCK_BYTES), and the digest is the SHA-256 of the SHA-256s of these blocks. Do not
 * confuse these blocks with the 4 KiB blocks in which scribes store a blob (blob.ts).
 */
import { createHash } from 'node:crypto';
import { ScriptoriumError } from '../base/errors.ts';
import { encodePieces, type Piece } from './blob.ts';
import { isSameContent, MAX_BLOCKS, sha256, type Totals } from './objects.ts';
import { SNAPSHOT_BLOCK_BYTES, type Snapshot } from './snapshot.ts';

/** Accumulates the number, the total size and the digest of an object's blocks. */
export class BlockSums {
  readonly #digest = createHash('sha256');
  #blocks = 0;
  #bytes = 0;

  /** Adds the next block. Throws TOO_LARGE if the block is too large, or if there are too many blocks. */
  add(block: Uint8Array): void {
    if (block.length > SNAPSHOT_BLOCK_BYTES || this.#blocks >= MAX_BLOCKS)
      throw new ScriptoriumError(
        'TOO_LARGE',
        `a snapshot or bundle must have at most ${MAX_BLOCKS} blocks of at most ${SNAPSHOT_BLOCK_BYTES} bytes each`,
      );
    this.#digest.update(sha256(block));
    this.#blocks++;
    this.#bytes += block.length;
  }

  get totals(): Totals {
    return { blocks: this.#blocks, bytes: this.#bytes, digest: this.#digest.copy().digest('hex') };
  }
}

export type Blocks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/**
 * Regroups `parts` into blocks of SNAPSHOT_BLOCK_BYTES, and adds each block to `sums`. Yields each block as one piece
 * of a blob, which is the form in which scribes store it (blob.ts).
 */
export async function* encodeObject(parts: Blocks, sums: BlockSums): AsyncGenerator<Uint8Array, void> {
  const partial = Buffer.allocUnsafe(SNAPSHOT_BLOCK_BYTES);
  let filled = 0;
  const encode = (block: Uint8Array): Iterable<Uint8Array> => {
    sums.add(block);
    return encodePieces([block]);
  };
  for await (const part of parts)
    for (let done = 0; done < part.length; ) {
      const taken = part.subarray(done, done + partial.length - filled);
      if (taken.length < partial.length) partial.set(taken, filled);
      done += taken.length;
      filled = (filled + taken.length) % partial.length;
      if (filled === 0) yield* encode(taken.length < partial.length ? partial : taken);
    }
  if (filled > 0) yield* encode(partial.subarray(0, filled));
}

/**
 * A readable snapshot. Each call of `blocks` starts from the beginning. The iteration throws BAD_SNAPSHOT or CORRUPT if
 * the blocks do not match the manifest. For a chunked snapshot, they are the blocks of the content, not of the index.
 */
export interface SnapshotSource {
  readonly snapshot: Snapshot;
  blocks(): AsyncGenerator<Uint8Array, void>;
}

/**
 * Passes `blocks` through, and throws BAD_SNAPSHOT at the end if they do not match `expected`. So do not trust the
 * blocks until the generator has finished. `source` names their origin in the error message.
 */
export async function* checkedBlocks(
  expected: Totals,
  source: string,
  blocks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void> {
  const sums = new BlockSums();
  for await (const block of blocks) {
    sums.add(block);
    yield block;
  }
  if (isSameContent(sums.totals, expected)) return;
  throw new ScriptoriumError('BAD_SNAPSHOT', `the blocks of ${source} do not match its manifest`);
}

/** The error for an object whose content does not match its digest. */
export class WrongHash extends ScriptoriumError {
  constructor(what = 'it') {
    super('CORRUPT', `${what} does not match its hash`);
  }
}

/**
 * Like `checkedBlocks`, but for the pieces in which a scribe stores an object (blob.ts). Every piece except the last
 * must end at a multiple of SNAPSHOT_BLOCK_BYTES. A piece's own checksums detect damage, but only the digest shows
 * that the piece belongs to this object. On a mismatch, throws CORRUPT instead of yielding the last piece, so that no
 * consumer gets a complete but wrong object.
 */
export async function* checkedPieces(expected: Totals, pieces: AsyncIterable<Piece>): AsyncGenerator<Piece, void> {
  const sums = new BlockSums();
  let left = expected.bytes;
  for await (const piece of pieces) {
    const data = piece.data.subarray(0, left);
    for (let at = 0; at < data.length; at += SNAPSHOT_BLOCK_BYTES)
      sums.add(data.subarray(at, at + SNAPSHOT_BLOCK_BYTES));
    left -= data.length;
    if (left === 0 && !isSameContent(sums.totals, expected)) throw new WrongHash();
    yield piece;
  }
}
