/** Pending timers in the order in which they fire: by due time, then in the order in which they were set. */
import { latin1Of } from '../values/text.ts';

export interface Timer {
  /** Null for a timer that cannot be cancelled. */
  readonly id: string | null;
  readonly dueMillis: number;
  /** How many timers were set before it. */
  readonly sequence: number;
  readonly command: string;
  /** An encoded value. */
  readonly input: Uint8Array;
  /** Null unless it has thrown. */
  readonly failure: Failure | null;
}

interface Failure {
  readonly attempts: number;
  /** It is in no queue, and waits for an operator. */
  readonly isGivenUp: boolean;
  /** Snapshots keep it, but no digest or result may depend on it: versions of Node.js word their errors differently. */
  readonly error: string;
}

export class QueuedTimer implements Timer {
  readonly id: string | null;
  readonly dueMillis: number;
  readonly sequence: number;
  readonly command: string;
  readonly failure: Timer['failure'];
  /** The input in Latin-1: a short string needs a fraction of the memory of a Uint8Array. */
  readonly inputText: string;
  /** In the heap, so that a cancelled timer leaves at once and takes no memory. */
  position = 0;

  constructor(timer: Timer, dueMillis = timer.dueMillis, failure = timer.failure) {
    this.id = timer.id;
    this.dueMillis = dueMillis;
    this.sequence = timer.sequence;
    this.command = timer.command;
    this.failure = failure;
    this.inputText = latin1Of(timer.input);
  }

  get input(): Uint8Array {
    return Buffer.from(this.inputText, 'latin1');
  }
}

const isBefore = (one: Timer, other: Timer): boolean =>
  one.dueMillis < other.dueMillis || (one.dueMillis === other.dueMillis && one.sequence < other.sequence);

/** A binary heap. */
export class TimerQueue {
  readonly #heap: QueuedTimer[] = [];

  get size(): number {
    return this.#heap.length;
  }

  get first(): QueuedTimer | undefined {
    return this.#heap[0];
  }

  /** The heap's own order depends on its history, which copies of the state do not share. */
  sorted(): Timer[] {
    return this.#heap.toSorted((one, other) => (isBefore(one, other) ? -1 : 1));
  }

  countDue(nowMillis: number): number {
    return this.#heap.filter(({ dueMillis }) => dueMillis <= nowMillis).length;
  }

  add(timer: QueuedTimer): void {
    this.#settle(timer, this.#heap.length);
  }

  remove(timer: QueuedTimer): void {
    const last = this.#heap.pop() as QueuedTimer;
    if (last !== timer) this.#settle(last, timer.position);
  }

  /** Moves the gap at `start` to where `timer` belongs, and fills it. */
  #settle(timer: QueuedTimer, start: number): void {
    const heap = this.#heap;
    let gap = start;
    while (gap > 0 && isBefore(timer, heap[(gap - 1) >>> 1]!)) gap = this.#move((gap - 1) >>> 1, gap);
    for (let child = 2 * gap + 1; child < heap.length; child = 2 * gap + 1) {
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++;
      if (!isBefore(heap[child]!, timer)) break;
      gap = this.#move(child, gap);
    }
    heap[gap] = timer;
    timer.position = gap;
  }

  #move(from: number, to: number): number {
    const timer = this.#heap[from]!;
    this.#heap[to] = timer;
    timer.position = to;
    return from;
  }
}
