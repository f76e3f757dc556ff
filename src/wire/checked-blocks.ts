/** Adds up the blocks of an object, and checks that those of a snapshot are the ones that its manifest describes. */
import { createHash } from 'node:crypto';
import { ScriptoriumError } from '../base/errors.ts';
import { encodePieces, type Piece } from './blob.ts';
import { isSameContent, MAX_BLOCKS, sha256, type Totals } from './objects.ts';
import { SNAPSHOT_BLOCK_BYTES, type Snapshot } from './snapshot.ts';

export class BlockSums {
  readonly #digest = createHash('sha256');
  #blocks = 0;
  #bytes = 0;

  /** Throws TOO_LARGE for a block, or a number of blocks, beyond the limit. */
  add(block: Uint8Array): void {
    if (block.length > SNAPSHOT_BLOCK_BYTES || this.#blocks >= MAX_BLOCKS)
      throw new ScriptoriumError('TOO_LARGE', `the limit is ${MAX_BLOCKS} blocks of ${SNAPSHOT_BLOCK_BYTES} bytes`);
    this.#digest.update(sha256(block));
    this.#blocks++;
    this.#bytes += block.length;
  }

  get totals(): Totals {
    return { blocks: this.#blocks, bytes: this.#bytes, digest: this.#digest.copy().digest('hex') };
  }
}

export type Blocks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/** Cuts bytes anew into blocks of SNAPSHOT_BLOCK_BYTES, adds these up, and yields each as an encoded piece. */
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

/** A snapshot that can be read. `blocks` may be called again, and throws BAD_SNAPSHOT unless they are all of it. */
export interface SnapshotSource {
  readonly snapshot: Snapshot;
  blocks(): AsyncGenerator<Uint8Array, void>;
}

/**
 * Yields the blocks as they come. Do not use them before the generator has ended: it throws BAD_SNAPSHOT at the end, or
 * before, if they are not the whole snapshot. `source` names where they come from.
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
  throw new ScriptoriumError('BAD_SNAPSHOT', `${source} has other blocks than its manifest describes`);
}

export class WrongHash extends ScriptoriumError {
  constructor(what = 'it') {
    super('CORRUPT', `${what} does not match its hash`);
  }
}

/**
 * Like `checkedBlocks`, for the pieces of a stored object, which must end where blocks do. Their checksums show damage, but only the hash shows
 * that they are this object. Throws CORRUPT in place of the last piece, so nobody takes wrong bytes for complete.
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
