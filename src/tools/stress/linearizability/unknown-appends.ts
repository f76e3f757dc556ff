/**
 * Keeps the search fast when many appends to one key have lost their answers, as they do in a long outage. The search
 * would try every order of those appends, and ten of them have millions of orders.
 *
 * The load appends each number only once (load.ts), so the values that were read say where each append belongs. The
 * checker Elle uses lists in the same way.
 * - If a read shows the number, the append can only have taken effect on the value that precedes the number there.
 * - If no read shows the number, only its length can matter. So all such appends of one length are interchangeable.
 */
import type { Action, Operation } from './history.ts';

/** Matches a value such as `7,12,`, and the text of one append. */
const LIST = /^(\d+,)+$/;
const ONE_ITEM = /^\d+,$/;
/** Stands for each character of an item that nobody has read. No list contains it. */
const UNREAD = '?';

const valuesRead = (operations: readonly Operation[]): string[] =>
  operations.flatMap(({ ending }) =>
    ending.kind === 'answered' && typeof ending.result === 'string' ? [ending.result] : [],
  );

/** Returns whether the key only ever holds a list, whose items are each appended by a single operation. */
function isListOfUniqueItems(operations: readonly Operation[]): boolean {
  const items = operations.flatMap(({ action }) => (action.kind === 'append' ? [action.text] : []));
  return (
    operations.every(({ action }) => ['append', 'get', 'take'].includes(action.kind)) &&
    items.every((item) => ONE_ITEM.test(item)) &&
    new Set(items).size === items.length &&
    valuesRead(operations).every((value) => LIST.test(value))
  );
}

/**
 * Returns a function that gives, for the action of an unknown operation, the action that the search tries in its place.
 * The replacement does not change whether the history is linearizable. A key that is no such list keeps its actions.
 * @param operations - The whole history of one key.
 */
export function narrowUnknownAppends(operations: readonly Operation[]): (action: Action) => Action {
  if (!isListOfUniqueItems(operations)) return (action) => action;
  const valueBefore = new Map<string, string>();
  for (const value of valuesRead(operations))
    for (const { 0: item, index } of value.matchAll(/\d+,/g)) valueBefore.set(item, value.slice(0, index));

  return (action) => {
    if (action.kind !== 'append') return action;
    const before = valueBefore.get(action.text);
    if (before === undefined) return { kind: 'append', text: UNREAD.repeat(action.text.length) };
    return { kind: 'compareAndSet', expected: before === '' ? undefined : before, value: before + action.text };
  };
}
