/**
 * Serves the clients that come with a ticket. The disk fills the memory from which the reply is sent. All of them together
 * get a bounded share of disk and memory, so that the log never waits behind many readers.
 */
import { BufferPool } from '../../../base/buffer-pool.ts';
import { systemClock } from '../../../base/clock.ts';
import { Semaphore } from '../../../base/concurrency.ts';
import { ALIGNMENT, alignedIn } from '../../../storage/packs/open-packs.ts';
import type { PackFiles } from '../../../storage/packs/pack-files.ts';
import { PIECE_HEADROOM_BYTES } from '../../../wire/object-protocol.ts';
import { blocksTouchedBy, type PackRange, replyBytesOf } from '../../../wire/ticket.ts';
import { TicketKeys } from './ticket-keys.ts';

/** 2 MiB. */
const MAX_READING_BLOCKS = 128;
/** A small read counts as this much, which bounds the open files. */
const MIN_READ_BLOCKS = MAX_READING_BLOCKS / 4;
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
  readonly keys = new TicketKeys(systemClock);
  readonly #files: PackFiles;
  readonly #reading = new Semaphore(MAX_READING_BLOCKS);
  readonly #pool = new BufferPool(MAX_IDLE_BYTES);

  constructor(files: PackFiles) {
    this.#files = files;
  }

  /** Does not use `mac` after it has returned. Rejects with FORBIDDEN, RANGE_GONE, CORRUPT, IO_ERROR, or the receiver's error. */
  async serve(ranges: readonly PackRange[], mac: Uint8Array, receiver: RangeReceiver): Promise<void> {
    this.keys.check(ranges, mac);
    const read = async (): Promise<void> => {
      receiver.checkReady();
      const length = replyBytesOf(ranges);
      const memory = this.#pool.take(PIECE_HEADROOM_BYTES + ALIGNMENT + length);
      const reply = alignedIn(memory.subarray(PIECE_HEADROOM_BYTES), length);
      await this.#files.readRanges(ranges, reply);
      if (receiver.send(reply)) this.#pool.give(memory);
    };
    await this.#reading.run(Math.max(MIN_READ_BLOCKS, blocksTouchedBy(ranges)), read, receiver.closed);
  }
}
