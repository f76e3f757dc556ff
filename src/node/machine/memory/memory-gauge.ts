/** Shows in shared memory how much memory the state needs and how many sessions it has, for the host to read at any time. */
import { getHeapStatistics } from 'node:v8';
import { systemClock } from '../../../base/clock.ts';
import type { MemoryUse } from '../../../core/types.ts';
import { collectGarbage } from './collect-garbage.ts';

const FIELDS = 7;
/** Bounds of the time between two looks at the process. With cold caches a look takes 0.4 ms, as long as a write. */
const POLL_MILLIS = { min: 5, max: 250 };
/** How fast the need of a process can grow: it gets about 2 GiB of new pages a second, and the state counts twice. */
const MAX_BYTES_PER_MILLI = 4 * 1024 * 1024;
/** V8 lets about so many bytes of dead buffers pile up. With less to spare, they would make the process seem full. */
const GARBAGE_BYTES = 64 * 1024 * 1024;

/** The least that the host's thread has held since it collected its garbage last. All its gauges share this. */
let lowestHostBytes = Number.POSITIVE_INFINITY;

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

  /** The time after which the process and the host's heap are to be looked at again. */
  get pollMillis(): number {
    return Math.min(POLL_MILLIS.max, Math.max(POLL_MILLIS.min, this.#fields[6]! / MAX_BYTES_PER_MILLI));
  }

  /** The process is full when it needs so many more bytes. It is looked at again before it can have taken them. */
  set headroomBytes(bytes: number) {
    this.#fields[6] = bytes;
  }

  /** The host calls this before each task, to tell the thread which memory of the process is not its state. */
  tell(hasCopy: boolean): void {
    this.#fields[4] = hasCopy ? 1 : 0;
    const now = systemClock.now();
    if (now - this.#toldAt < this.pollMillis) return;
    this.#toldAt = now;
    let bytes = hostBytes();
    lowestHostBytes = Math.min(lowestHostBytes, bytes);
    if (this.now !== null && this.#fields[6]! < GARBAGE_BYTES && bytes > lowestHostBytes + GARBAGE_BYTES / 3) {
      collectGarbage();
      bytes = hostBytes();
      lowestHostBytes = bytes;
    }
    this.#fields[5] = bytes;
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

function hostBytes(): number {
  const { total_heap_size: pages, external_memory: outside } = getHeapStatistics();
  return pages + outside;
}
