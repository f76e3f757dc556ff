/** Lets the heaps of a `scriptorium` process grow further between two full garbage collections. */
import { setFlagsFromString } from 'node:v8';

/** The most that V8 chooses by itself: four times what the last collection has left. */
const GROWTH_PERCENT = 300;

/**
 * V8 counts new buffers towards the next full collection, but leaves them out when it chooses how far the heap may grow. A
 * worker has few objects and many buffers, so it would collect after each 8 MiB of log entries (decision 0058). A heap still
 * grows by no more than half of the room that is left in it. The flag holds for all threads, so the library does not set it.
 */
export function allowHeapGrowth(): void {
  setFlagsFromString(`--heap-growing-percent=${GROWTH_PERCENT}`);
}
