/** Lets the heaps of a `scriptorium` process grow further between two full garbage collections. */
import { setFlagsFromString } from 'node:v8';

/**
 * The heap may grow by this percentage between full collections. It is the largest growth that V8 itself would choose.
 */
const GROWTH_PERCENT = 300;

/**
 * Makes full garbage collections rarer in a process that allocates many buffers.
 *
 * V8 counts new buffers towards the next full collection, but ignores buffers when it chooses how far the heap may
 * grow. A worker has few objects and many buffers, so it would collect after every 8 MiB of log entries
 * (docs/decisions, number 0058). V8 still limits each growth to half of the room that is left below the heap's limit.
 *
 * The flag affects the whole process. Therefore only the command line sets it, and never the library.
 */
export function allowHeapGrowth(): void {
  setFlagsFromString(`--heap-growing-percent=${GROWTH_PERCENT}`);
}
