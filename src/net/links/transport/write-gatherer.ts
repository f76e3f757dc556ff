/**
 * Gathered writes. The first frame of a tick leaves at once. Small ones that follow it wait until the tick ends, and then
 * share a system call and a TLS record (decision 0062).
 */
import { systemClock } from '../../../base/clock.ts';

/** Up to this size, to copy a frame is cheaper than to write it apart. */
export const MAX_COPIED_BYTES = 2048;
/** One TLS record. Its frames leave early, so that the peer works on them while this side makes more. */
const FULL_BYTES = 16 * 1024;

export class WriteGatherer {
  /** Size of the frames that wait. */
  bytes = 0;
  readonly #write: (frames: readonly Uint8Array[]) => void;
  #frames: Uint8Array[] = [];
  #isInTick = false;

  constructor(write: (frames: readonly Uint8Array[]) => void) {
    this.#write = write;
  }

  /** Returns true if it keeps a copy of `frame`. Otherwise all earlier frames are written, and the caller writes this one. */
  gather(frame: Uint8Array): boolean {
    if (frame.length > MAX_COPIED_BYTES) {
      this.flush();
      return false;
    }
    if (!this.#isInTick) {
      this.#isInTick = true;
      systemClock.afterThis(this.#tickEnded);
      return false;
    }
    this.#frames.push(Buffer.from(frame));
    this.bytes += frame.length;
    if (this.bytes >= FULL_BYTES) this.flush();
    return true;
  }

  flush(): void {
    const frames = this.#frames;
    if (frames.length === 0) return;
    this.#frames = [];
    this.bytes = 0;
    this.#write(frames);
  }

  readonly #tickEnded = (): void => {
    this.#isInTick = false;
    this.flush();
  };
}
