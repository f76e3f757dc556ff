/** The versions of the typed runtime. ../runtime/bundle.ts explains how all workers switch to a new one together. */
import { newerData, olderData } from '../../../base/releases.ts';

/**
 * The version of the behaviour of src/apps/typed, including the named logs of typed machines. Increment it with any
 * change that could make the same log entries produce different results, a different digest or a different snapshot.
 * The recorded history in test/golden/machines helps to detect such changes.
 */
export const RUNTIME_VERSION = 7;
/**
 * The oldest runtime version whose bundles this package can run. It must not exceed the runtime version of the last
 * release, or clusters of that release could not be upgraded.
 *
 * Old bundles must behave as they always did. So code that changes behaviour must check the machine's version, which
 * is the field `runtime` in ../runtime/parts.ts, against a row of RUNTIME_WITH.
 */
export const OLDEST_RUNTIME_VERSION = 5;

/**
 * The first version of the typed runtime that has each feature. A machine that runs with an older
 * version must behave as that version did.
 */
export const RUNTIME_WITH = {
  /** Version 7 of the named logs, in which readers hold their logs. */
  logsVersion7: 6,
  /** The commands `place` and `evictKeys` (../../placement/format.ts). */
  placement: 6,
  /** The command `deliverTraced` (../deliveries/format.ts). */
  tracedDeliveries: 6,
  /** Version 8 of the named logs, whose records arrive in the bodies of batches. */
  logsVersion8: 7,
} as const;

/** Throws UNSUPPORTED_FORMAT unless this package supports `version` of the runtime. `what` begins the error's message. */
export function checkRuntime(version: number, what: string): void {
  if (version >= OLDEST_RUNTIME_VERSION && version <= RUNTIME_VERSION) return;
  throw (version > RUNTIME_VERSION ? newerData : olderData)(`${what} version ${version} of the typed runtime`);
}
