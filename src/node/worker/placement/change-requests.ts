/**
 * Carries out the decisions of a leader that changes its members by itself: requests each change, logs what the leader
 * waits for, and raises the alarm `open-change` if that takes long. In shard 0 the decisions come from the reconciler
 * (reconciler-driver.ts), and in every other shard from the follower (follower-driver.ts).
 */

import { OPEN_CHANGE } from '../../../base/alarms/kinds.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Decision } from '../../../core/worker/reconciler.ts';
import type { RunningWorker } from '../running-worker.ts';

/** The alarm `open-change` is raised when the leader has not been at rest for this long. */
const ALARM_MILLIS = 15_000;
/** A change that was refused is not requested again for this long. */
const RETRY_MILLIS = 1000;

type Step = Extract<Decision, { change: unknown }>;

export class ChangeRequests {
  readonly #worker: RunningWorker;
  readonly #completed: () => void;
  #decision: Decision = { kind: 'none' };
  /** When the leader began to wait or to ask for changes; null while it is at rest. */
  #busySince: number | null = null;
  /** True while the checks that precede a requested change are running. */
  #isChecking = false;
  /** The last change that was refused, and the reason. */
  #refused: { readonly what: string; readonly why: string; readonly at: number } | null = null;
  #last: { readonly what: string; readonly at: number } | null = null;

  /** `completed` is called whenever a requested change is complete. */
  constructor(worker: RunningWorker, completed: () => void) {
    this.#worker = worker;
    this.#completed = completed;
  }

  get decision(): Decision {
    return this.#decision;
  }

  get isAtRest(): boolean {
    return this.#busySince === null;
  }

  /** True if the leader has been busy for so long that the alarm is due. */
  get isOverdue(): boolean {
    return this.#busySince !== null && systemClock.now() - this.#busySince >= ALARM_MILLIS;
  }

  /** The description and time of the last change that this worker requested; null if there was none. */
  get last(): { readonly what: string; readonly at: number } | null {
    return this.#last;
  }

  /** Why the change of the present decision was refused; null if it was not. */
  get refusal(): string | null {
    const refused = this.#refused;
    const isCurrent = 'what' in this.#decision && this.#decision.what === refused?.what;
    return isCurrent ? `the change "${refused.what}" was refused: ${refused.why}` : null;
  }

  carryOut(decision: Decision): void {
    const { alarms, options } = this.#worker;
    const before = this.#decision;
    this.#decision = decision;
    if (decision.kind === 'wait' && (before.kind !== 'wait' || before.why !== decision.why))
      options.log[decision.isForSpare ? 'warn' : 'info']({}, decision.why);
    // The health checker has an alarm of its own for a wait that concerns a spare.
    const isAtRest = decision.kind === 'none' || (decision.kind === 'wait' && decision.isForSpare === true);
    this.#busySince = isAtRest ? null : (this.#busySince ?? systemClock.now());
    const why = decision.kind === 'wait' ? decision.why : this.refusal;
    if (isAtRest) alarms.clear(OPEN_CHANGE);
    else if (why !== null && this.isOverdue) alarms.raise(OPEN_CHANGE, why);
    if ('change' in decision) this.#request(decision);
  }

  /**
   * Requests a change without waiting for it. The polls must continue, to notice if a scribe fails while it joins.
   *
   * The change goes through the same checks as an operator's change, and those checks may take seconds. So the change
   * is dropped if the decision has changed by then. A cancellation needs no checks.
   */
  #request({ kind, change, what }: Step): void {
    const { members, driver, options, changeMembers } = this.#worker;
    const refusedAt = this.#refused?.what === what ? this.#refused.at : null;
    if (this.#isChecking || (refusedAt !== null && systemClock.now() - refusedAt < RETRY_MILLIS)) return;
    const decidedIn = driver.core.configuration;
    let hasBegun = false;
    const begin = (): void => {
      const isWanted = 'what' in this.#decision && this.#decision.what === what;
      if (!isWanted || driver.core.configuration !== decidedIn)
        throw new ScriptoriumError('CHANGE_REFUSED', 'the members or the lists of peers have changed meanwhile');
      hasBegun = true;
      this.#isChecking = false;
      if (refusedAt !== null) return; // the first attempt was logged
      options.log.warn({ change }, what);
      options.metrics.history.note('fault', { detail: what });
      this.#last = { what, at: systemClock.now() };
    };
    this.#isChecking = true;
    if (kind === 'undo') begin();
    (kind === 'undo' ? members.change(change) : changeMembers(change, begin)).then(
      () => {
        this.#refused = null;
        options.log.info({ change }, 'the membership change is complete');
        this.#completed();
      },
      ({ message }: Error) => {
        if (!hasBegun) this.#isChecking = false;
        if (this.#refused?.why !== message)
          options.log.warn({ change, error: message }, 'this leader could not complete the change');
        this.#refused = { what, why: message, at: systemClock.now() };
      },
    );
  }
}
