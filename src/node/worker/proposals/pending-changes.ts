/** Changes of the members that this worker, as leader, was asked for, and that have no answer yet. */

import { ScriptoriumError } from '../../../base/errors.ts';
import type { ChangeAnswer } from '../../../core/effects.ts';

interface Caller {
  resolve(): void;
  reject(error: ScriptoriumError): void;
}

export class PendingChanges {
  readonly #callers = new Map<number, Caller>();
  #next = 1;

  /** Returns the number of the request. */
  add(caller: Caller): number {
    this.#callers.set(this.#next, caller);
    return this.#next++;
  }

  answer({ request, outcome, reason }: ChangeAnswer, notLeader: () => ScriptoriumError): void {
    const caller = this.#callers.get(request);
    this.#callers.delete(request);
    if (outcome === 'done') caller?.resolve();
    else if (outcome === 'not-leader') caller?.reject(notLeader());
    else caller?.reject(new ScriptoriumError(outcome === 'refused' ? 'CHANGE_REFUSED' : 'LEADERSHIP_LOST', reason));
  }

  fail(error: () => ScriptoriumError): void {
    for (const { reject } of this.#callers.values()) reject(error());
    this.#callers.clear();
  }
}
