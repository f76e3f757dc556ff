/**
 * Serves the requests to read ranges of blobs that the addon does not answer itself (native-reads.ts): those on links
 * that are not native, those for small bodies, snapshots and bundles, and those whose blocks are absent or damaged. It also
 * serves the worker in the scribe's own thread. The disk fills the buffer from which a reply is sent. All readers share one limit on the blocks that are being read, so that many
 * readers cannot delay the writes of the log.
 */
import { BufferPool } from '../../../base/buffer-pool.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import type { DataBlobRange } from '../../../core/types.ts';
import type { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import { ALIGNMENT, alignedIn } from '../../../storage/blobs/open-files.ts';
import { type BlockRange, blocksOfAll, pieceBytesOf } from '../../../wire/blob.ts';
import { PIECE_HEADROOM_BYTES } from '../../../wire/blob-protocol.ts';
import { blocksTouchedBy } from '../../../wire/data-blob.ts';
import type { BulkScanner } from './bulk-scanner.ts';

/** Further reads wait while this many blocks (2 MiB) are being read. */
const MAX_READING_BLOCKS = 512;
/** How much memory for replies is kept for reuse. */
const MAX_IDLE_BYTES = 16 * 1024 * 1024;

/** The link on which the reply to one read is sent. */
export interface RangeReceiver {
  readonly closed: AbortSignal;
  /** Throws if too many earlier replies still wait to be sent to this reader. */
  checkReady(): void;
  /**
   * Sends `reply`. The PIECE_HEADROOM_BYTES in front of `reply` may be overwritten with the frame's header. Returns
   * true if the memory of `reply` can be reused immediately.
   */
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

  /**
   * Reads `ranges` and sends them. Rejects with RANGE_GONE, CORRUPT, IO_ERROR, UNREACHABLE, or the receiver's error.
   */
  async serve(ranges: readonly BlockRange[], receiver: RangeReceiver): Promise<null> {
    await this.#awaitOutOfLineValues(ranges);
    const blocks = blocksOfAll(ranges);
    const read = async (): Promise<void> => {
      receiver.checkReady();
      const memory = this.#pool.take(PIECE_HEADROOM_BYTES + ALIGNMENT + pieceBytesOf(blocks));
      const reply = alignedIn(memory.subarray(PIECE_HEADROOM_BYTES), pieceBytesOf(blocks));
      assert(reply.length === pieceBytesOf(blocks), 'the buffer of a reply has room for all requested blocks');
      if (receiver.send(await this.#files.read(ranges, reply))) this.#pool.give(memory);
    };
    await this.#reading.run(blocks, read, receiver.closed);
    return null;
  }

  /** Fills `into` with the bytes of `ranges`, for the worker in this thread. Rejects like `serve`. */
  async read(ranges: readonly DataBlobRange[], into: Buffer): Promise<void> {
    const touched = ranges.map(blocksTouchedBy);
    await this.#awaitOutOfLineValues(touched);
    await this.#reading.run(blocksOfAll(touched), () => this.#files.readExactly(ranges, into));
  }

  /**
   * Waits until the out-of-line values in `ranges` are readable. Such a value becomes readable only when `BulkScanner`,
   * which follows this scribe's committed log, has reached it. A reader may learn of the commit earlier, and ask for
   * the value. Without the wait, that reader would be told that the value does not exist.
   */
  async #awaitOutOfLineValues(ranges: readonly BlockRange[]): Promise<void> {
    if (ranges.some((range) => this.#scanner.mayBring(range)) && !(await this.#scanner.bring(ranges)))
      throw new ScriptoriumError('UNREACHABLE', 'this scribe does not know yet that the data is committed; try again');
  }
}
