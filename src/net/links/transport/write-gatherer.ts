/**
 * Combines small writes on one link, for the WebSocket transports. The first frame in a tick of the event loop is
 * written immediately, to keep latency low. Small frames that follow wait until the tick ends, and then share one
 * system call and one TLS record.
 */
import { systemClock } from '../../../base/clock.ts';
import { assert } from '../../../core/assert.ts';

/** Up to this size, copying a frame is cheaper than writing it separately. */
export const MAX_COPIED_BYTES = 2048;
/** Once the waiting frames reach this size, a full TLS record, they are written early so the peer can start on them. */
const FULL_BYTES = 16 * 1024;

export class WriteGatherer {
  /** The total size of the frames that wait to be written. */
  bytes = 0;
  readonly #write: (frames: readonly Uint8Array[]) => void;
  #frames: Uint8Array[] = [];
  #isInTick = false;

  constructor(write: (frames: readonly Uint8Array[]) => void) {
    this.#write = write;
  }

  /**
   * Returns true if a copy of `frame` was queued, to be written with other frames. Returns false if the caller must
   * write the frame itself now. In that case, all earlier frames have already been written.
   */
  gather(frame: Uint8Array): boolean {
    if (frame.length > MAX_COPIED_BYTES) {
      this.flush();
      return false;
    }
    if (!this.#isInTick) {
      assert(this.#frames.length === 0, 'no gathered frame waits when a frame is written directly');
      this.#isInTick = true;
      systemClock.afterThis(this.#tickEnded);
      return false;
    }
    this.#frames.push(Buffer.from(frame));
    this.bytes += frame.length;
    if (this.bytes >= FULL_BYTES) this.flush();
    return true;
  }

  /** Writes the waiting frames now. */
  flush(): void {
    const frames = this.#frames;
    if (frames.length === 0) return;
    assert(this.bytes < FULL_BYTES + MAX_COPIED_BYTES, 'gathered frames are written as soon as they fill a TLS record');
    this.#frames = [];
    this.bytes = 0;
    this.#write(frames);
  }

  readonly #tickEnded = (): void => {
    this.#isInTick = false;
    this.flush();
  };
}
