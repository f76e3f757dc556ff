/**
 * A heap of keys by expiry time, and by name where the time is equal: all workers must remove keys in the same order.
 * Entries of deleted or changed keys stay for a while; `isCurrent` detects them.
 */
interface Place {
  readonly at: number;
  readonly key: string;
}

const SLACK = 1024;

export class ExpiryQueue {
  readonly #isCurrent: (key: string, at: number) => boolean;
  #heap: Place[] = [];

  constructor(isCurrent: (key: string, at: number) => boolean) {
    this.#isCurrent = isCurrent;
  }

  /** `current`: how many keys have an expiry time. If the heap has far more entries, the outdated ones are removed. */
  add(key: string, at: number, current: number): void {
    if (this.#heap.length > 2 * current + SLACK) this.#dropStale();
    this.#heap.push({ at, key });
    this.#rise(this.#heap.length - 1);
  }

  first(): Place | undefined {
    for (let top = this.#heap[0]; top !== undefined; top = this.#heap[0]) {
      if (this.#isCurrent(top.key, top.at)) return top;
      this.#removeFirst();
    }
    return undefined;
  }

  clear(): void {
    this.#heap = [];
  }

  #removeFirst(): void {
    const last = this.#heap.pop();
    if (last === undefined || this.#heap.length === 0) return;
    this.#heap[0] = last;
    this.#sink(0);
  }

  #dropStale(): void {
    const kept = new Set<string>(); // a key that was deleted and set again with the same time is in the heap twice
    this.#heap = this.#heap.filter(({ key, at }) => this.#isCurrent(key, at) && kept.size < kept.add(key).size);
    for (let position = (this.#heap.length >>> 1) - 1; position >= 0; position--) this.#sink(position);
  }

  #rise(start: number): void {
    const heap = this.#heap;
    let position = start;
    const place = heap[position] as Place;
    while (position > 0) {
      const parent = (position - 1) >>> 1;
      if (!isBefore(place, heap[parent] as Place)) break;
      heap[position] = heap[parent] as Place;
      position = parent;
    }
    heap[position] = place;
  }

  #sink(start: number): void {
    const heap = this.#heap;
    let position = start;
    const place = heap[position] as Place;
    for (;;) {
      let child = 2 * position + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isBefore(heap[child + 1] as Place, heap[child] as Place)) child++;
      if (!isBefore(heap[child] as Place, place)) break;
      heap[position] = heap[child] as Place;
      position = child;
    }
    heap[position] = place;
  }
}

const isBefore = (one: Place, other: Place): boolean =>
  one.at < other.at || (one.at === other.at && one.key < other.key);
