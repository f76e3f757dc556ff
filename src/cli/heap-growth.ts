/** Lets the heaps of a `scriptorium` process grow further between two full garbage collections. */
import { setFlagsFromString } from 'node:v8';

/**
 * The heap may grow by this percentage between full collections. It is the largest growth that V8 itself would choose.
 */
const GROWTH_PERCENT = 300;

/**
 * Makes full garbage collections rarer in a process that allocates many buffers.
 *
 * V8 starts a full collection when the heap has grown by a certain allowance. New buffers use up that allowance, but
 * V8 computes the allowance from the size of the JavaScript objects alone. A worker has few objects and many buffers,
 * so by default it would collect after every 8 MiB of log entries. The flag `--heap-growing-percent`
 * raises the allowance, although V8 still limits it to half of the room that is left below the heap's limit.
 *
 * The flag affects the whole process. Therefore only the command line sets it, and never the library.
 */
export function allowHeapGrowth(): void {
  setFlagsFromString(`--heap-growing-percent=${GROWTH_PERCENT}`);
}
