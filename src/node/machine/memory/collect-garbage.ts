/** Forces a garbage collection, so that a measurement of memory counts only live data. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { releaseFreedMemorySync } from '../../../base/addon/addon.ts';

/** Collects the garbage of the calling thread, and returns the allocator's free memory to the system. */
export function collectGarbage(): void {
  collectInThread();
  releaseFreedMemorySync();
}

/**
 * Collects the garbage of the calling thread. V8 exposes `gc` only in contexts that are created while the flag
 * `--expose-gc` is set. The flag stays set, because another thread of this process may be about to create such a
 * context too.
 */
export function collectInThread(): void {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as (options?: { type: 'minor' }) => void;
  collect();
  // Dead buffers are freed in the background after a collection. A second, minor collection waits for that to finish.
  collect({ type: 'minor' });
}
