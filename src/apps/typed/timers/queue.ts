/**
 * The priority queue of a typed machine's pending timers, which table.ts uses. Timers fire in order of due time. Timers
 * with the same due time fire in the order in which they were set.
 */
import { latin1Of } from '../values/text.ts';

export interface Timer {
  /** The id under which the timer was set. Null for a timer without an id, which cannot be cancelled. */
  readonly id: string | null;
  readonly dueMillis: number;
  /** The number of the timer, which is how many timers were set before it. */
  readonly sequence: number;
  /** The name of the handler to run. */
  readonly command: string;
  /** The handler's input, encoded in the value format. */
  readonly input: Uint8Array;
  /** Null unless the timer's handler has thrown. */
  readonly failure: Failure | null;
}

interface Failure {
  readonly attempts: number;
  /** Whether automatic retries have ended. The timer is then in no queue, and waits for an operator. */
  readonly isGivenUp: boolean;
  /**
   * The text of the last error. Snapshots keep it, but state hashes and results must not depend on it, because the text
   * can differ between versions of Node.js.
   */
  readonly error: string;
}

export class QueuedTimer implements Timer {
  readonly id: string | null;
  readonly dueMillis: number;
  readonly sequence: number;
  readonly command: string;
  readonly failure: Timer['failure'];
  /** The input as a Latin-1 string, which needs far less memory than a short Uint8Array. */
  readonly inputText: string;
  /** The timer's index in the heap, so that a cancelled timer can be removed immediately and without a search. */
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

  /**
   * Returns the timers in firing order, which is the same on every worker. The order of the heap's array can differ
   * between workers, because it depends on the history of insertions and removals.
   */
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

  /** Places `timer` in the heap, sifting up or down from the vacant position `start`. */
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
