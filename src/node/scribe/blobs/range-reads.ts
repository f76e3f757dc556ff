/**
 * Serves those who read blobs. The addon fills the memory from which the reply is sent. All of them together
 * get a bounded share of disk and memory, so that the log never waits behind many readers.
 */
import { BufferPool } from '../../../base/buffer-pool.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import { ALIGNMENT, alignedIn } from '../../../storage/blobs/open-files.ts';
import { type BlockRange, blocksOfAll, pieceBytesOf } from '../../../wire/blob.ts';
import { PIECE_HEADROOM_BYTES } from '../../../wire/blob-protocol.ts';
import type { BulkScanner } from './bulk-scanner.ts';

/** 2 MiB. */
const MAX_READING_BLOCKS = 512;
const MAX_IDLE_BYTES = 16 * 1024 * 1024;

/** The link of one reader. */
export interface RangeReceiver {
  readonly closed: AbortSignal;
  /** Throws if the reader has left too much unread. */
  checkReady(): void;
  /** `reply` has headroom. Returns true if the link has no more use for its memory. */
  send(reply: Uint8Array): boolean;
}

export class RangeReads {
  readonly #files: BlobFiles;
  readonly #scanner: BulkScanner;
  readonly #reading = new Semaphore(MAX_READING_BLOCKS);
  readonly #pool = new BufferPool(MAX_IDLE_BYTES);

  constructor(files: BlobFiles, scanner: BulkScanner) {
    this.#files = files;
    this.#scanner = scanner;
  }

  /** Rejects with RANGE_GONE, CORRUPT, IO_ERROR, UNREACHABLE, or the receiver's error. */
  async serve(ranges: readonly BlockRange[], receiver: RangeReceiver): Promise<null> {
    await this.#awaitOutOfLineValues(ranges);
    const blocks = blocksOfAll(ranges);
    const read = async (): Promise<void> => {
      receiver.checkReady();
      const memory = this.#pool.take(PIECE_HEADROOM_BYTES + ALIGNMENT + pieceBytesOf(blocks));
      const reply = alignedIn(memory.subarray(PIECE_HEADROOM_BYTES), pieceBytesOf(blocks));
      if (receiver.send(await this.#files.read(ranges, reply))) this.#pool.give(memory);
    };
    await this.#reading.run(blocks, read, receiver.closed);
    return null;
  }

  /** A reader may hear that an out-of-line value is committed before this scribe does. It must not be told then that the value is not here. */
  async #awaitOutOfLineValues(ranges: readonly BlockRange[]): Promise<void> {
    const scanner = this.#scanner;
    const mayCome = ({ id, block, blocks }: BlockRange): boolean =>
      typeof id === 'number' && (this.#files.find(id)?.blocks ?? 0) < block + blocks && scanner.mayBring(id);
    if (ranges.some(mayCome) && !(await scanner.until(() => !ranges.some(mayCome))))
      throw new ScriptoriumError('UNREACHABLE', 'this scribe has not heard yet that these bytes are committed; retry');
  }
}
