/** Shows in shared memory how much memory the state needs and how many sessions it has, for the host to read at any time. */
import { getHeapStatistics } from 'node:v8';
import { systemClock } from '../../base/clock.ts';
import type { MemoryUse } from '../../core/types.ts';

const FIELDS = 6;
/** The host's heap and the process are looked at no more often, so that a write does not pay for it. */
export const POLL_MILLIS = 5;

export class MemoryGauge {
  readonly memory: SharedArrayBuffer;
  readonly #fields: Float64Array;
  #toldAt = Number.NEGATIVE_INFINITY;

  constructor(memory = new SharedArrayBuffer(FIELDS * Float64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    this.#fields = new Float64Array(memory);
  }

  show({ share, limitBytes }: MemoryUse): void {
    this.#fields[1] = limitBytes;
    this.#fields[0] = share;
  }

  /** True while the thread collects garbage because it was told to. This may take long, but always ends. */
  get isCollecting(): boolean {
    return this.#fields[2] === 1;
  }

  set isCollecting(value: boolean) {
    this.#fields[2] = value ? 1 : 0;
  }

  /** Number of clients' sessions in the state. */
  get sessions(): number {
    return this.#fields[3]!;
  }

  set sessions(count: number) {
    this.#fields[3] = count;
  }

  /** The host calls this before each task, to tell the thread which memory of the process is not its state. */
  tell(hasCopy: boolean): void {
    this.#fields[4] = hasCopy ? 1 : 0;
    const now = systemClock.now();
    if (now - this.#toldAt < POLL_MILLIS) return;
    this.#toldAt = now;
    const { total_heap_size: pages, external_memory: outside } = getHeapStatistics();
    this.#fields[5] = pages + outside;
  }

  get told(): { readonly hasCopy: boolean; readonly hostBytes: number } {
    return { hasCopy: this.#fields[4] === 1, hostBytes: this.#fields[5]! };
  }

  /** Null before the first measurement. */
  get now(): MemoryUse | null {
    const share = this.#fields[0]!;
    return share === 0 ? null : { share, limitBytes: this.#fields[1]! };
  }
}
