/** Decides how a worker goes on after its state machine has died, or after the log that it needs was dropped. */
import type { Index } from '../core/types.ts';
import { type ErrorCode, isScriptoriumError } from '../errors.ts';
import type { CrashHistory } from '../machine/crash-history.ts';
import type { DeadlyEntries } from './apply/poison-entries.ts';

/** Errors that come again at every start. */
const FINAL: readonly ErrorCode[] = ['SNAPSHOT_REFUSED', 'CODE_MISSING'];

/** The worker starts again from a snapshot that covers `needs`, or it gives up. */
export type NextLife = { readonly needs: Index } | { readonly whyNot: string };

/**
 * `needs`: scribes have dropped the log up to this index. If the state machine has died over one log entry again and again, the
 * worker stops before it from now on.
 */
export function nextLife(cause: unknown, needs: Index, deaths: CrashHistory, deadly: DeadlyEntries): NextLife {
  if (isScriptoriumError(cause) && FINAL.includes(cause.code)) return { whyNot: 'the state machine cannot be started' };
  if (!deaths.areInVain) return { needs };
  const index = deaths.lastAt;
  if (index === null) return { whyNot: 'the state machine dies again and again without a command' };
  deaths.forgive();
  deadly.stopBefore(index, cause instanceof Error ? cause.message : String(cause));
  return { needs: index }; // a snapshot of another worker may have come past it
}
