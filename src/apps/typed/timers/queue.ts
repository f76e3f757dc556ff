/**
 * The priority queue of a typed machine's pending timers, which table.ts uses. Timers fire in order of due time. Timers
 * with the same due time fire in the order in which they were set.
 */
import { Heap, type HeapEntry } from '../../../base/heap.ts';
import type { Member, Partition } from '../../../node/machine/freezing/partitions.ts';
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

export class QueuedTimer implements Timer, Member, HeapEntry {
  readonly id: string | null;
  readonly dueMillis: number;
  readonly sequence: number;
  readonly command: string;
  readonly failure: Timer['failure'];
  /** The input as a Latin-1 string, which needs far less memory than a short Uint8Array. */
  readonly inputText: string;
  /** The timer's index in the heap, so that a cancelled timer can be removed immediately and without a search. */
  position = -1;
  partition: Partition | null = null;
  slot = 0;
  freezes = 0;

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

export class TimerQueue {
  readonly #heap = new Heap<QueuedTimer>(isBefore);

  get size(): number {
    return this.#heap.entries.length;
  }

  get first(): QueuedTimer | undefined {
    return this.#heap.first;
  }

  /**
   * Returns the timers in firing order, which is the same on every worker. The order of the heap's array can differ
   * between workers, because it depends on the history of insertions and removals.
   */
  sorted(): Timer[] {
    return this.#heap.entries.toSorted((one, other) => (isBefore(one, other) ? -1 : 1));
  }

  countDue(nowMillis: number): number {
    return this.#heap.entries.filter(({ dueMillis }) => dueMillis <= nowMillis).length;
  }

  add(timer: QueuedTimer): void {
    this.#heap.update(timer, true);
  }

  remove(timer: QueuedTimer): void {
    this.#heap.update(timer, false);
  }
}
