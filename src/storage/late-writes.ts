/**
 * A killed process may leave unfinished disk writes in the Linux kernel. These late writes could overwrite data that
 * the next process writes (native/recovery/late_writes.h). So the native code refuses to open the journal's directory
 * while such writes exist, with the error STILL_WRITTEN. This module retries until the writes have finished.
 */
import { ScriptoriumError } from '../base/errors.ts';

/** The native code waits 0.1 s before it fails an attempt. So retries need no pause, and ten take a second. */
const ATTEMPTS_IN_A_SECOND = 10;
const TIMEOUT_SECONDS = 120;
const SECONDS_BETWEEN_MESSAGES = 10;

/** Calls `attempt` until it no longer fails with STILL_WRITTEN. Throws LOCKED after 2 minutes. */
export async function afterLateWrites<T>(
  attempt: () => Promise<T>,
  onWaiting: (reason: string) => void = () => {},
): Promise<T> {
  for (let failed = 0; ; failed += 1) {
    try {
      return await attempt();
    } catch (error) {
      const { code, message } = error as Error & { code?: string };
      if (code !== 'STILL_WRITTEN') throw error;
      if (failed >= TIMEOUT_SECONDS * ATTEMPTS_IN_A_SECOND) {
        throw new ScriptoriumError('LOCKED', `${message}, after ${TIMEOUT_SECONDS} s; check that the disk responds`);
      }
      if (failed % (SECONDS_BETWEEN_MESSAGES * ATTEMPTS_IN_A_SECOND) === 0) onWaiting(message);
    }
  }
}
