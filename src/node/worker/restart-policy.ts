/**
 * Decides whether and when a worker restarts. A restart is needed after the state machine has crashed, or after the
 * scribes have dropped log entries that the worker still needs.
 */

import type { Alarms } from '../../base/alarms/alarms.ts';
import { CRASH_LOOP, RECURRING_MILLIS } from '../../base/alarms/kinds.ts';
import type { Clock } from '../../base/clock.ts';
import { type ErrorCode, isScriptoriumError } from '../../base/errors.ts';
import type { Index } from '../../core/types.ts';
import type { CrashHistory } from '../machine/crash-history.ts';
import type { PoisonEntries } from './apply/poison-entries.ts';

/** Errors that would recur at every restart, so the worker gives up. */
const FINAL: readonly ErrorCode[] = ['SNAPSHOT_REFUSED', 'CODE_MISSING'];

/** Either a restart, with the log index that its snapshot must cover, or the reason why the worker gives up. */
export type RestartDecision = { readonly needs: Index } | { readonly whyNot: string };

/**
 * Decides whether the worker restarts. If the state machine keeps crashing at the same log entry (a poison entry), this
 * function also notes in `poison` that the restarted worker must stop before that entry.
 * @param needs - The log index that the snapshot for the restart must cover, or 0 if there is no such requirement.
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
  if (index === null) return { whyNot: 'the state machine keeps crashing while it is not applying a command' };
  crashes.forgive();
  poison.stopBefore(index, cause instanceof Error ? cause.message : String(cause));
  return { needs: index }; // another worker may have got past the entry and stored a snapshot
}

/**
 * A second crash within this time raises an alarm. A single crash does not, because it can be routine: an engine, such
 * as a Redis server, must restart whenever its worker is deposed as leader.
 */
const LOOP_MILLIS = 10 * 60_000;
/**
 * An engine's worker waits for BACKOFF_MILLIS after this many quick crashes in a row. A crash is quick if it comes
 * within QUICK_MILLIS of the restart.
 *
 * This limit is higher than the crash limit in crash-history.ts, so that a poison entry is detected without any wait.
 */
const MAX_QUICK_CRASHES = 8;
const QUICK_MILLIS = 2000;
const BACKOFF_MILLIS = 3000;

/**
 * Raises an alarm when a worker loses its state repeatedly, and slows down a tight crash loop. The worker's port is
 * closed during each restart, so in such a loop nobody could ask for the worker's status. The worker therefore backs
 * off: it waits with its port open before it rebuilds the state.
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

  /**
   * Records a crash. `mayBackOff` is true only for an engine. A state machine needs no back-off, because
   * `decideRestart` already ends its crash loops.
   */
  crashed(cause: unknown, mayBackOff: boolean): void {
    const now = this.#clock.now();
    const ranMillis = now - this.#resumesAt;
    this.#crashes = ranMillis < LOOP_MILLIS ? this.#crashes + 1 : 1;
    this.#quickCrashes = ranMillis < QUICK_MILLIS ? this.#quickCrashes + 1 : 1;
    this.#resumesAt = now + (mayBackOff && this.#quickCrashes >= MAX_QUICK_CRASHES ? BACKOFF_MILLIS : 0);
    if (this.#crashes > 1)
      this.#alarms.raise(CRASH_LOOP, `the worker has lost its state ${this.#crashes} times in a row`, {
        cause,
        forMillis: RECURRING_MILLIS,
      });
  }
}
