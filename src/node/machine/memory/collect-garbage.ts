/** Collects the garbage of the calling thread, and gives what the allocator has kept back to the system. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { releaseFreedMemorySync } from '../../../base/addon/addon.ts';

/**
 * Node gives the function for this only to contexts that are made while the flag is set. The flag stays set, because other
 * threads of this process may be about to make such a context too.
 */
export function collectGarbage(): void {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as (options?: { type: 'minor' }) => void;
  collect();
  collect({ type: 'minor' }); // buffers that the first collection has found dead are freed in the background; the next one waits for that
  releaseFreedMemorySync();
}
