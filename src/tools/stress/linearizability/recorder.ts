/**
 * Records a history for the linearizability checker, in the order in which this process sees calls start and end. The
 * start is recorded before the request is sent, and the end after the answer has arrived. So a call may appear to last
 * longer than it really did, but never shorter. This can hide a violation, but never causes a false alarm.
 */
import type { Action, Operation, Result } from './history.ts';

type Pending<Call> = Omit<Operation<Call>, 'ending'>;

export class Recorder<Call = Action, Answer = Result> {
  readonly #ended: Operation<Call, Answer>[] = [];
  readonly #pending = new Set<Pending<Call>>();
  #position = 0;

  start(client: string, key: string, action: Call): Pending<Call> {
    this.#position += 1;
    const pending = { client, key, action, startedAt: this.#position };
    this.#pending.add(pending);
    return pending;
  }

  answered(pending: Pending<Call>, result: Answer): void {
    this.#position += 1;
    this.#end(pending, { kind: 'answered', at: this.#position, result });
  }

  /** Records that a call has failed. `kind` is the `outcome` of its error. */
  failed(pending: Pending<Call>, kind: 'unknown' | 'not-executed'): void {
    this.#end(pending, { kind });
  }

  /** Returns all calls so far. Calls that are still pending have an unknown outcome. */
  history(): Operation<Call, Answer>[] {
    return [
      ...this.#ended,
      ...[...this.#pending].map((pending) => ({ ...pending, ending: { kind: 'unknown' } as const })),
    ];
  }

  #end(pending: Pending<Call>, ending: Operation<Call, Answer>['ending']): void {
    if (!this.#pending.delete(pending)) throw new Error('an operation ended twice');
    this.#ended.push({ ...pending, ending });
  }
}
