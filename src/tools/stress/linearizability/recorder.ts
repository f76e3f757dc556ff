/**
 * Records what clients of one process do, in the order in which this process saw it happen. A call is recorded as started
 * before its bytes are handed on and as answered after its answer is read, so a recorded span is never narrower than the
 * true one: a checker may miss a violation through that, it cannot invent one.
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

  /** `kind` as the error's outcome class says it. */
  failed(pending: Pending<Call>, kind: 'unknown' | 'not-executed'): void {
    this.#end(pending, { kind });
  }

  /** Everything so far; what is still pending counts as unknown. */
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
