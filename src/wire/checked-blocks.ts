/** Adds up the blocks of an object, and checks that those of a snapshot are the ones that its manifest describes. */
import { ScriptoriumError } from '../base/errors.ts';
import { CHECKSUM_BYTES, isSameContent, MAX_BLOCKS, sha256, type Totals } from './objects.ts';
import { SNAPSHOT_BLOCK_BYTES, type Snapshot } from './snapshot.ts';

export class BlockSums {
  #table = Buffer.alloc(CHECKSUM_BYTES);
  #blocks = 0;
  #bytes = 0;

  /** Throws TOO_LARGE for a block, or a number of blocks, beyond the limit. */
  add(block: Uint8Array): void {
    if (block.length > SNAPSHOT_BLOCK_BYTES || this.#blocks >= MAX_BLOCKS)
      throw new ScriptoriumError('TOO_LARGE', `the limit is ${MAX_BLOCKS} blocks of ${SNAPSHOT_BLOCK_BYTES} bytes`);
    const end = this.#blocks++ * CHECKSUM_BYTES;
    if (end === this.#table.length) this.#table = Buffer.concat([this.#table], 2 * end);
    this.#table.set(sha256(block), end);
    this.#bytes += block.length;
  }

  get blocks(): number {
    return this.#blocks;
  }

  /** The checksums of all blocks so far. */
  get table(): Uint8Array {
    return this.#table.subarray(0, this.#blocks * CHECKSUM_BYTES);
  }

  get totals(): Totals {
    return { blocks: this.#blocks, bytes: this.#bytes, digest: sha256(this.table).toString('hex') };
  }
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
