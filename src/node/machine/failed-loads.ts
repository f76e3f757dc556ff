/**
 * Tells a shortage from code that only fails like one. A worker loads code again and again until a shortage has passed
 * (S28). But a state machine's module can throw an error such as EMFILE for a reason of its own, and no wait helps then.
 *
 * The error cannot decide this, so the process tries to get descriptors and memory right after the failure. One such
 * probe cannot decide it either, because a shortage may have ended just before. So the code is blamed only when several
 * loads in a row have failed although nothing was short. Threads need no probe, because the code ran in a new thread.
 */
import { isShortage, isShortOfResources, NO_SHORTAGE } from '../../base/shortage.ts';
import type { MachineCode } from '../../core/types.ts';

const MAX_UNEXPLAINED_FAILURES = 8;

/** By the hash of the code. The counts outlive the hosts and their library, because each attempt has new ones. */
const unexplainedFailures = new Map<string, number>();

/**
 * Records that a running thread could not load `code`. Returns `reason`, and adds NO_SHORTAGE to it if the code is to
 * blame for an error that reads like a shortage.
 */
export function judgeFailedLoad({ hash }: MachineCode, reason: string): string {
  if (!isShortage(reason)) return reason;
  const failures = isShortOfResources() ? 0 : (unexplainedFailures.get(hash) ?? 0) + 1;
  unexplainedFailures.set(hash, failures);
  return failures < MAX_UNEXPLAINED_FAILURES ? reason : `${reason}; ${NO_SHORTAGE}`;
}

/** Call this when `code` has been loaded. */
export function forgetFailedLoads({ hash }: MachineCode): void {
  unexplainedFailures.delete(hash);
}
