/** Decides how a worker goes on after its state machine has died, or after the log that it needs was dropped. */

import { type ErrorCode, isScriptoriumError } from '../../base/errors.ts';
import type { Index } from '../../core/types.ts';
import type { CrashHistory } from '../machine/crash-history.ts';
import type { PoisonEntries } from './apply/poison-entries.ts';

/** Errors that come again at every start. */
const FINAL: readonly ErrorCode[] = ['SNAPSHOT_REFUSED', 'CODE_MISSING'];

/** The worker starts again from a snapshot that covers `needs`, or it gives up. */
export type RestartDecision = { readonly needs: Index } | { readonly whyNot: string };

/**
 * `needs`: scribes have dropped the log up to this index. If the state machine has died over one log entry again and again, the
 * worker stops before it from now on.
 */
export function decideRestart(
  cause: unknown,
  needs: Index,
  crashes: CrashHistory,
  poison: PoisonEntries,
): RestartDecision {
  if (isScriptoriumError(cause) && FINAL.includes(cause.code)) return { whyNot: 'the state machine cannot be started' };
  if (!crashes.areInVain) return { needs };
  const index = crashes.lastAt;
  if (index === null) return { whyNot: 'the state machine dies again and again without a command' };
  crashes.forgive();
  poison.stopBefore(index, cause instanceof Error ? cause.message : String(cause));
  return { needs: index }; // a snapshot of another worker may have come past it
}
