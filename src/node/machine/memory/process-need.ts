/**
 * Works out how much memory the process needs at its peak: what it has now, and the state once more, because a snapshot or a
 * deploy makes a second copy. The state is what its thread holds, plus what no JavaScript accounts for, such as a database
 * in a native library.
 */

export interface ProcessReading {
  readonly residentBytes: number;
  /** Heap and buffers of the state machine's thread. */
  readonly threadBytes: number;
  /** Heap and buffers of the thread that runs the worker. */
  readonly hostBytes: number;
  /** True while a second copy of the state exists. */
  readonly hasCopy: boolean;
}

export class ProcessNeed {
  /** Native memory before there was any state. */
  readonly #baseBytes: number;
  /** These two do not grow while a copy exists, whose memory cannot be told from the rest. They shrink if they held garbage. */
  #otherBytes: number;
  #nativeBytes = 0;

  constructor({ residentBytes, threadBytes, hostBytes }: ProcessReading) {
    this.#otherBytes = residentBytes - threadBytes;
    this.#baseBytes = this.#otherBytes - hostBytes;
  }

  /** `isCopied`: whether second copies are ever made of this state. */
  bytesAt({ residentBytes, threadBytes, hostBytes, hasCopy }: ProcessReading, isCopied: boolean): number {
    const otherBytes = residentBytes - threadBytes;
    const nativeBytes = Math.max(0, otherBytes - hostBytes - this.#baseBytes);
    this.#otherBytes = hasCopy ? Math.min(this.#otherBytes, otherBytes) : otherBytes;
    this.#nativeBytes = hasCopy ? Math.min(this.#nativeBytes, nativeBytes) : nativeBytes;
    if (!isCopied) return residentBytes;
    return Math.max(residentBytes, this.#otherBytes + threadBytes + (threadBytes + this.#nativeBytes));
  }
}
