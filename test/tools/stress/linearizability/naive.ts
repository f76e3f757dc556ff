/**
 * A brute-force linearizability checker, as an oracle for the real checker. It tries every subset of the operations
 * with unknown outcome, in every order. It is too slow for more than a few operations, but simple enough to trust.
 */
import type { Operation } from '../../../../src/tools/stress/linearizability/history.ts';
import { perform, type Value } from '../../../../src/tools/stress/linearizability/model.ts';

const endOf = (operation: Operation): number =>
  operation.ending.kind === 'answered' ? operation.ending.at : Number.POSITIVE_INFINITY;

/** Whether some order of `rest`, starting from `value`, respects real time and explains every answer. */
function canOrder(rest: readonly Operation[], value: Value): boolean {
  if (rest.length === 0) return true;
  return rest.some((operation, position) => {
    const others = rest.toSpliced(position, 1);
    if (others.some((other) => endOf(other) < operation.startedAt)) return false;
    const step = perform(value, operation.action);
    if (operation.ending.kind === 'answered' && operation.ending.result !== step.result) return false;
    return canOrder(others, step.value);
  });
}

/** Whether the operations (all on one key) are linearizable. */
export function isLinearizable(operations: readonly Operation[]): boolean {
  const answered = operations.filter((operation) => operation.ending.kind === 'answered');
  const unknown = operations.filter((operation) => operation.ending.kind === 'unknown');
  for (let choice = 0; choice < 2 ** unknown.length; choice += 1) {
    const happened = unknown.filter((_, position) => ((choice >> position) & 1) === 1);
    if (canOrder([...answered, ...happened], undefined)) return true;
  }
  return false;
}
