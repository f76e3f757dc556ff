/**
 * Checks whether a history of calls to the key-value store is linearizable: whether each call can be given one instant
 * between its start and its end, such that executing the calls in that order gives the answers that clients received.
 *
 * In this folder, recorder.ts records a history (history.ts), model.ts defines the correct answers, and search.ts looks
 * for an order. This file runs the search and explains a failure. Each key is searched separately, because a history is
 * linearizable if and only if the history of every single key is linearizable (Herlihy and Wing).
 *
 * A state of the search is called a "configuration". The search has a budget of configurations that it may visit. When
 * the budget is used up, the verdict is `undecided`, which never counts as a pass. There is no time limit, so a history
 * gets the same verdict on every computer.
 */
import { type Action, type Operation, REFUSED, type Result } from './history.ts';
import { perform, type Value } from './model.ts';
import { type SearchResult, searchOrder } from './search.ts';

/** The number of configurations to visit per key before giving up. Each takes a few hundred bytes of memory. */
const DEFAULT_BUDGET = 2_000_000;

export interface Verdict {
  readonly verdict: SearchResult['verdict'];
  /** The number of keys in the history. */
  readonly keys: number;
  readonly operations: number;
  /** The number of configurations visited, summed over all keys. */
  readonly configurations: number;
  /** Explains the first invalid key, or else the first undecided key. Empty if the history is valid. */
  readonly report: string;
}

function byKey(operations: readonly Operation[]): Map<string, Operation[]> {
  const keys = new Map<string, Operation[]>();
  for (const operation of operations) {
    const ofKey = keys.get(operation.key);
    if (ofKey === undefined) keys.set(operation.key, [operation]);
    else ofKey.push(operation);
  }
  return keys;
}

/** The most operations that a report shows in each of its lists. */
const SHOWN = 12;

const quote = (text: string): string =>
  text.length <= 40 ? JSON.stringify(text) : `${JSON.stringify(text.slice(0, 40))}…`;

function describeAction(action: Action): string {
  switch (action.kind) {
    case 'set':
      return `set ${quote(action.value)}`;
    case 'increment':
      return `increment ${action.by}`;
    case 'append':
      return `append ${quote(action.text)}`;
    case 'compareAndSet':
      return `set ${quote(action.value)} if ${action.expected === undefined ? 'absent' : quote(action.expected)}`;
    default:
      return action.kind;
  }
}

function describeResult(result: Result): string {
  if (result === REFUSED) return 'refused';
  return typeof result === 'string' ? quote(result) : String(result);
}

/** Formats an operation as one line: its time span, client, action and answer. */
function describe(operation: Operation): string {
  const { ending } = operation;
  const span = `[${operation.startedAt}, ${ending.kind === 'answered' ? ending.at : '∞'}]`;
  const answer = ending.kind === 'answered' ? describeResult(ending.result) : ending.kind;
  return `${span.padEnd(16)} ${operation.client.padEnd(8)} ${describeAction(operation.action)} → ${answer}`;
}

/**
 * Returns the history as it was at the time `position`, which is a value of the event counter (history.ts). Calls that
 * were answered later have an unknown outcome.
 */
function until(operations: readonly Operation[], position: number): Operation[] {
  return operations
    .filter((operation) => operation.startedAt <= position)
    .map((operation) =>
      operation.ending.kind === 'answered' && operation.ending.at > position
        ? { ...operation, ending: { kind: 'unknown' } }
        : operation,
    );
}

/**
 * Finds the shortest prefix of the history that is not linearizable, and the answer that ends it. A binary search
 * works, because every prefix of a linearizable history is linearizable.
 */
function shortestInvalid(
  operations: readonly Operation[],
  budget: number,
): { last: Operation; beginning: Operation[] } {
  const ended = operations
    .flatMap((operation) => (operation.ending.kind === 'answered' ? [{ operation, at: operation.ending.at }] : []))
    .toSorted((left, right) => left.at - right.at);
  let low = 0;
  let high = ended.length - 1;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (searchOrder(until(operations, ended[middle]!.at), budget).verdict === 'invalid') high = middle;
    else low = middle + 1;
  }
  return { last: ended[high]!.operation, beginning: until(operations, ended[high]!.at) };
}

/**
 * Returns the report on a key whose history is not linearizable. The report covers the history up to the first
 * impossible answer. It shows that answer, the longest valid order of operations that the search has found, and the
 * operations that are left over.
 */
function explain(key: string, operations: readonly Operation[], budget: number): string {
  const { last, beginning } = shortestInvalid(operations, budget);
  const { longest } = searchOrder(beginning, budget);
  const value = longest.reduce<Value>((before, { action }) => perform(before, action).value, undefined);
  const placed = new Set(longest);
  const unplaced = beginning.filter((operation) => !placed.has(operation) && operation.ending.kind !== 'not-executed');
  const lines = [
    `key ${key}: not linearizable; the first impossible answer is`,
    `  ${describe(last)}`,
    `the longest order that explains ${longest.length} of ${beginning.length} operations ends with`,
    ...longest.slice(-SHOWN).map((operation) => `  ${describe(operation)}`),
    `which leaves the value ${value === undefined ? 'absent' : quote(value)}; after that`,
    ...unplaced
      .toSorted((left, right) => left.startedAt - right.startedAt)
      .slice(0, SHOWN)
      .map(
        (operation) =>
          `  ${describe(operation)}  (would answer ${describeResult(perform(value, operation.action).result)})`,
      ),
  ];
  const forbidden = beginning.filter((operation) => operation.ending.kind === 'not-executed');
  if (forbidden.length > 0) {
    lines.push('promised not to have been executed:');
    lines.push(...forbidden.slice(-SHOWN).map((operation) => `  ${describe(operation)}`));
  }
  return lines.join('\n');
}

/** Checks a history. `operations` need not be sorted. `budget` limits the configurations visited per key. */
export function checkHistory(operations: readonly Operation[], budget: number = DEFAULT_BUDGET): Verdict {
  const keys = byKey(operations);
  let verdict: Verdict['verdict'] = 'valid';
  let configurations = 0;
  let report = '';
  for (const [key, ofKey] of keys) {
    const found = searchOrder(ofKey, budget);
    configurations += found.configurations;
    if (found.verdict === 'valid' || verdict === 'invalid') continue;
    if (found.verdict === 'undecided' && verdict === 'undecided') continue;
    verdict = found.verdict;
    report =
      found.verdict === 'invalid'
        ? explain(key, ofKey, budget)
        : `key ${key}: undecided after ${found.configurations} configurations of ${ofKey.length} operations`;
  }
  return { verdict, keys: keys.size, operations: operations.length, configurations, report };
}
