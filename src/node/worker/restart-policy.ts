/** Decides how a worker goes on after its state machine has died, or after the log that it needs was dropped. */

import type { Alarms } from '../../base/alarms/alarms.ts';
import { CRASH_LOOP, RECURRING_MILLIS } from '../../base/alarms/kinds.ts';
import type { Clock } from '../../base/clock.ts';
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

/** One crash raises no alarm: the engine of a deposed leader must end. A second one within this time does. */
const LOOP_MILLIS = 10 * 60_000;
/** More crashes in quick succession than it takes to find an entry that is to blame. */
const MAX_QUICK_CRASHES = 8;
const QUICK_MILLIS = 2000;
const BACKOFF_MILLIS = 3000;

/**
 * Reports a state that is lost again and again. A worker has no port between two incarnations, so in a tight loop nobody could
 * ask it why. It then waits, with its port open, before it builds the next state.
 */
export class CrashLoop {
  readonly #alarms: Alarms;
  readonly #clock: Pick<Clock, 'now'>;
  #crashes = 0;
  #quickCrashes = 0;
  #resumesAt = Number.NEGATIVE_INFINITY;

  constructor(alarms: Alarms, clock: Pick<Clock, 'now'>) {
    this.#alarms = alarms;
    this.#clock = clock;
  }

  get isBackingOff(): boolean {
    return this.#clock.now() < this.#resumesAt;
  }

  /** `mayBackOff`: false for a state machine, of whose crashes `CrashHistory` ends every loop. */
  crashed(cause: unknown, mayBackOff: boolean): void {
    const now = this.#clock.now();
    const ranMillis = now - this.#resumesAt;
    this.#crashes = ranMillis < LOOP_MILLIS ? this.#crashes + 1 : 1;
    this.#quickCrashes = ranMillis < QUICK_MILLIS ? this.#quickCrashes + 1 : 1;
    this.#resumesAt = now + (mayBackOff && this.#quickCrashes >= MAX_QUICK_CRASHES ? BACKOFF_MILLIS : 0);
    if (this.#crashes > 1)
      this.#alarms.raise(CRASH_LOOP, `it has lost its state ${this.#crashes} times in a row`, {
        cause,
        forMillis: RECURRING_MILLIS,
      });
  }
}
