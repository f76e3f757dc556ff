/**
 * Finds out how large the state may grow in this thread's heap.
 *
 * V8 reports one limit, which is the sum of the limits of the young and the old generation. A state lives in the old
 * generation, and the thread dies when that is full. The thread's `resourceLimits` do not tell how the sum is split,
 * because V8's flags override them, and a flag can be set in ways that a program cannot see.
 *
 * But V8 lets a native program lower the limit of the old generation, and ignores a request to raise it. So this file
 * requests ever smaller limits. The first request that changes the reported sum reveals the old generation's limit.
 */
import { getHeapStatistics } from 'node:v8';
import { resourceLimits } from 'node:worker_threads';
import { addon } from '../../../base/addon/addon.ts';

const MEBIBYTE = 1024 * 1024;
/** The distance between two requests, which is the most that the search takes away from the heap. */
const STEP_BYTES = MEBIBYTE / 4;

let found: number | undefined;

/** Returns the limit of this thread's old generation, in bytes. */
export function oldGenerationBytes(): number {
  found ??= search();
  return found;
}

function search(): number {
  const sum = getHeapStatistics().heap_size_limit;
  for (let requested = sum - STEP_BYTES; requested > 0 && addon().limitOldGeneration(requested); ) {
    const lowered = sum - getHeapStatistics().heap_size_limit;
    if (lowered > 0) return requested + lowered;
    requested -= STEP_BYTES;
  }
  // This build of Node.js hides V8's functions, so assume that no flag has changed the young generation.
  return sum - (resourceLimits.maxYoungGenerationSizeMb ?? 0) * MEBIBYTE;
}
